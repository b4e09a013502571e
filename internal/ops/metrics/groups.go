package metrics

// MaxGroups is the number of shared subscription groups that have metrics.
const MaxGroups = 100

// Group is a shared subscription group. Its labels leave out the topic filter, because the port has
// no authentication.
type Group struct {
	ShareName string // valid UTF-8
	ID        string // unique
	Connected int64
	Lag       int64 // negative if this node does not count it
}

func sharedGroups() []family {
	labels := []string{"group", "id"}
	return []family{
		{
			name: "group_connected_members", kind: gauge, labels: labels,
			values: func(s *Sources, p put) {
				for _, g := range s.Groups {
					p(g.Connected, g.ShareName, g.ID)
				}
			},
			help: "Members of a shared subscription group that are connected to any node. SHARE is its share name, and ID is its id " +
				"in rocketmqtt groups --json. At most 100 groups are exported: first those with a lag and no connected member, " +
				"then those with the largest lag.",
		},
		{
			name: "group_lag_messages", kind: gauge, labels: labels,
			values: func(s *Sources, p put) {
				for _, g := range s.Groups {
					if g.Lag >= 0 {
						p(g.Lag, g.ShareName, g.ID)
					}
				}
			},
			help: "Messages that wait for the group on all nodes together, updated every 10 s. " +
				"It is too low while the node is still counting, as after a restart. " +
				"While a group has connected members, only their nodes export it.",
		},
	}
}
