package admin

import (
	"cmp"
	"slices"
)

// Group is a shared subscription group.
type Group struct {
	Name    string   `json:"name" doc:"$share/name/filter"`
	Members []string `json:"members" doc:"The client IDs of up to 100 members that are connected to a covered node or have a persistent session. Those with the most unacknowledged messages are always included."`
	Count   int      `json:"count" doc:"The number of such members. It omits members without a persistent session on the nodes that are not covered."`
	Pending int      `json:"pending" doc:"Messages that members on the covered nodes have not acknowledged yet."`
	Ordered bool     `json:"ordered,omitempty" doc:"The group is ordered."`

	Connected     int    `json:"connected" doc:"The number of members that are connected to any node, covered or not. Those of a crashed node count until it is declared dead."`
	Lag           int64  `json:"lag" doc:"The messages that wait for the group on all nodes, whether or not a member is connected: the unsent ones that have not expired, and the unacknowledged ones. In a cluster, it includes those that were acknowledged in the last second or so."`
	LagIncomplete bool   `json:"lagIncomplete,omitempty" doc:"More messages may be waiting, because the node is still counting them or cannot read a part of the log."`
	ID            string `json:"id" doc:"A hash of the name, which is the label id of the group's metrics."`

	Unacknowledged map[string]int `json:"unacknowledged,omitempty" doc:"The unacknowledged messages of each listed member that is connected to a covered node, by client ID."`
	Nodes          []GroupNode    `json:"nodes,omitempty" doc:"In a cluster, the covered nodes that have members."`
}

// GroupNode is one node's part of a Group.
type GroupNode struct {
	NodeRef
	Members []string `json:"members" doc:"The listed members that are connected to the node."`
	Count   int      `json:"count" doc:"The number of all members that are connected to the node."`
	Pending int      `json:"pending" doc:"Messages that they have not acknowledged yet."`
	Lag     int64    `json:"lag" doc:"How far the node's part of the group is behind the end of the log, in records, including those of other topics."`
}

const maxMembers = 100

// storedMembers returns the sorted IDs of the members with a persistent session, by group.
func (a *Admin) storedMembers() (map[string][]string, error) {
	stored, err := a.opts.Store.Groups()
	if err != nil {
		return nil, storeError(err)
	}
	members := make(map[string][]string, len(stored))
	for i := range stored {
		members[stored[i].Filter] = slices.Sorted(slices.Values(stored[i].Members))
	}
	return members, nil
}

// groupParts is what only one node knows about the groups.
type groupParts struct {
	Parts      []groupPart `json:"parts"`
	MaxMembers int         `json:"maxMembers"` // the limit on the members that each part lists
}

type groupPart struct {
	Name     string        `json:"name"`
	Members  []groupMember `json:"members"` // beginning with the most unacknowledged messages
	Count    int           `json:"count"`
	Unstored int           `json:"unstored"` // the members that are neither listed nor in the store
	Pending  int           `json:"pending"`
	Lag      int64         `json:"lag"`
	Ordered  bool          `json:"ordered"`
}

type groupMember struct {
	ID             string `json:"id"`
	Unacknowledged int    `json:"unacknowledged,omitempty"`
}

func (a *Admin) groupParts(stored map[string][]string) (all groupParts) {
	for _, s := range a.opts.Sessions.GroupStates() {
		part := groupPart{Name: s.Name, Count: len(s.Unacknowledged), Pending: s.Pending, Lag: s.Lag, Ordered: s.Ordered}
		g := Group{Members: s.Members, Unacknowledged: s.Unacknowledged}
		for _, id := range slices.Compact(g.MembersByLoad()) {
			part.Members = append(part.Members, groupMember{id, s.Unacknowledged[id]})
		}
		all.Parts = append(all.Parts, part)
	}

	slices.SortFunc(all.Parts, func(a, b groupPart) int { return cmp.Compare(a.Name, b.Name) })
	all.Parts = all.Parts[:min(len(all.Parts), MaxPageSize)]
	all.limitMembers(maxMembers, stored)
	return all
}

func (all *groupParts) limitMembers(limit int, stored map[string][]string) {
	all.MaxMembers = limit
	for i := range all.Parts {
		p := &all.Parts[i]
		kept := min(len(p.Members), limit)
		for _, m := range p.Members[kept:] {
			if _, isStored := slices.BinarySearch(stored[p.Name], m.ID); !isStored {
				p.Unstored++
			}
		}
		p.Members = p.Members[:kept]
	}
}

func mergeGroups(stored map[string][]string, answers []answer[groupParts]) []Group {
	byName := map[string]*Group{}
	for name, members := range stored {
		byName[name] = &Group{Name: name, Members: slices.Clone(members)}
	}

	limit := maxMembers
	for _, a := range answers {
		// A member that its node has left out would look offline.
		limit = min(limit, max(a.value.MaxMembers, 0))
		for _, part := range a.value.Parts {
			if byName[part.Name] == nil {
				byName[part.Name] = &Group{Name: part.Name}
			}
			byName[part.Name].addPart(a.node.NodeRef, &part)
		}
	}

	all := make([]Group, 0, len(byName))
	for _, g := range byName {
		g.limitMembers(limit)
		all = append(all, *g)
	}
	slices.SortFunc(all, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return all[:min(len(all), MaxPageSize)]
}

func (g *Group) addPart(node NodeRef, part *groupPart) {
	g.Count += part.Unstored
	g.Pending += part.Pending
	g.Connected += part.Count
	g.Ordered = g.Ordered || part.Ordered
	if g.Unacknowledged == nil {
		g.Unacknowledged = map[string]int{}
	}

	ids := []string{}
	for _, m := range part.Members {
		ids = append(ids, m.ID)
		g.Unacknowledged[m.ID] += m.Unacknowledged
	}
	g.Members = append(g.Members, ids...)
	if node.ID != "" {
		g.Nodes = append(g.Nodes, GroupNode{NodeRef: node, Members: ids, Count: part.Count, Pending: part.Pending, Lag: part.Lag})
	}
}

// MembersByLoad returns Members, beginning with those that have the most unacknowledged messages.
func (g *Group) MembersByLoad() []string {
	load := func(id string) int {
		if n, connected := g.Unacknowledged[id]; connected {
			return n
		}
		return -1
	}
	return slices.SortedFunc(slices.Values(g.Members), func(a, b string) int { return cmp.Or(load(b)-load(a), cmp.Compare(a, b)) })
}

// limitMembers removes duplicates, and keeps the members that are most likely to hold the group up.
func (g *Group) limitMembers(limit int) {
	all := slices.Compact(g.MembersByLoad())
	g.Count += len(all)
	g.Members = append([]string{}, all[:min(len(all), limit)]...)
	slices.Sort(g.Members)

	for _, id := range all[len(g.Members):] {
		delete(g.Unacknowledged, id)
	}
	for i, n := range g.Nodes {
		g.Nodes[i].Members = slices.DeleteFunc(n.Members, func(id string) bool {
			_, isListed := g.Unacknowledged[id]
			return !isListed
		})
	}
}
