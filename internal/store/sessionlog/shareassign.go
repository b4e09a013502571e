package sessionlog

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Each node works out for itself which units of a group it should hold. The result never affects
// whether a record is accepted, but a unit would be left without a holder if two nodes assigned it
// to each other. It therefore depends only on the state of the group's queue, and any change to it
// needs a new store.Feature.

// unitStep is the distance between the units that a node takes in a row: 0, 5, 10, 15, 4 and so on.
// With adjacent units, a short burst of messages would go to a single node. The step is odd, so it
// reaches every unit, and alternates between even and odd offsets.
const unitStep = 5

// assignedUnits returns the units that a node should keep or take. supported says whether all
// nodes have store.FeatureQuotas. Without it, the assignment is the same as in version 0.5.
func (s *share) assignedUnits(me uint64, filter string, supported bool) store.Units {
	switch {
	case supported:
		return s.balancedUnits(me, s.rankedNodes(filter), unitStep)
	case s.order.active:
		return s.balancedUnits(me, s.nodes, 1)
	default:
		return s.hashedUnits(me, filter)
	}
}

// rankedNodes returns the group's nodes, starting with the one that has the most members. A hash
// breaks ties, so that different groups give their leftover units to different nodes.
func (s *share) rankedNodes(filter string) []shareNode {
	return slices.SortedStableFunc(slices.Values(s.nodes), func(a, b shareNode) int {
		if a.members != b.members {
			return cmp.Compare(b.members, a.members)
		}
		return cmp.Compare(rendezvousWeight(filter, b.id), rendezvousWeight(filter, a.id))
	})
}

// unitQuotas returns the number of units for each of the nodes, or nil if none has members. One
// unit after another goes to the node with the fewest units per member, and to the earlier node in
// a tie (Adams's method of apportionment). Every node thus gets one unit before any gets two, and a
// new member raises only the quota of its own node.
func unitQuotas(nodes []shareNode) []int64 {
	quota := make([]int64, len(nodes))
	for range store.ShareUnits {
		neediest := -1
		for i, n := range nodes {
			if n.members > 0 && (neediest < 0 || quota[i]*nodes[neediest].members < quota[neediest]*n.members) {
				neediest = i
			}
		}
		if neediest < 0 {
			return nil
		}
		quota[neediest]++
	}
	return quota
}

// balancedUnits lets each of the nodes keep its units up to its quota, fills the quotas with the
// free units, and returns the units of node me. It visits the units with the given odd step.
func (s *share) balancedUnits(me uint64, nodes []shareNode, step int) (assigned store.Units) {
	quota := unitQuotas(nodes)
	if quota == nil {
		return 0
	}
	assign := func(u, i int) {
		quota[i]--
		if nodes[i].id == me {
			assigned = assigned.With(u)
		}
	}

	var free []int
	for k := range store.ShareUnits {
		u := k * step % store.ShareUnits
		holder := s.units[u].holder
		if holder == 0 {
			free = append(free, u)
		} else if i := slices.IndexFunc(nodes, func(n shareNode) bool { return n.id == holder }); i >= 0 && quota[i] > 0 {
			assign(u, i)
		}
	}

	for _, u := range free {
		assign(u, slices.IndexFunc(quota, func(left int64) bool { return left > 0 }))
	}
	return assigned
}

// maxTickets caps how many of a node's members count in hashedUnits.
const maxTickets = 64

// hashedUnits returns the units that version 0.5 assigns to a node in an ordinary group. It uses a
// rendezvous hash in which a node gets one entry, or ticket, for each connected member.
func (s *share) hashedUnits(me uint64, filter string) (assigned store.Units) {
	for u := range s.units {
		var best, bestWeight uint64
		unitKey := slices.Concat([]byte(filter), []byte{byte(u)})
		for _, n := range s.nodes {
			for ticket := range min(n.members, maxTickets) {
				if w := xxhash.Sum64(slices.Concat(unitKey, []byte(nodeKey(n.id)), []byte{byte(ticket)})); best == 0 || w > bestWeight {
					best, bestWeight = n.id, w
				}
			}
		}
		if best == me {
			assigned = assigned.With(u)
		}
	}
	return assigned
}
