package share

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A group's mode, ordinary or ordered, selects its dispatcher. A standalone node takes the mode
// from its configuration. In a cluster the store decides, and changes the mode only while no node
// holds a unit.

// progress is where a dispatcher begins. It comes from the store or from the previous dispatcher.
type progress struct {
	// A message has been dispatched if it is below either set of cursors. Both are empty when the
	// mode changes in a cluster, where the cursors pass through the store along with the units.
	cursors      cursor.List
	topicCursors *store.UnitCursors

	inFlight []store.Position // the deliveries that members have not acknowledged; for byTopic
	returned []store.Position // messages to dispatch again, in addition to Group.returned
}

// start gives a new group its first dispatcher.
func (g *Group) start(from progress) {
	g.mu.Lock() // the dispatcher may schedule the task
	defer g.mu.Unlock()
	g.setModeLocked(g.wantsOrder && !g.groups.clustered, from)
}

func (g *Group) setModeLocked(ordered bool, from progress) {
	g.returned = append(g.returned, from.returned...)
	if ordered {
		g.dispatcher = newByTopic(g, from)
	} else {
		g.dispatcher = newRoundRobin(g, from)
	}
}

// resetModeLocked discards the lanes of a node that was declared dead, without handing anything
// over. A roundRobin stays, because its cursors say where to recreate a group that the session log
// has lost. Only the task replaces a roundRobin, so that never happens during one of its reads.
func (g *Group) resetModeLocked() {
	if g.dispatcher.isOrdered() {
		g.setModeLocked(false, progress{})
	}
}

// applyModeLocked follows the mode of the current assignment.
func (g *Group) applyModeLocked() {
	mode := &g.part.share.Order
	if mode.Active != g.dispatcher.isOrdered() {
		g.part.units = 0
		g.setModeLocked(mode.Active, g.dispatcher.handOverLocked())
		if mode.Active && !g.wantsOrder && !mode.Switching {
			g.opts.Log.Warn("a group is ordered only because of another node's orderedGroups", "group", g.name,
				"hint", "set orderedGroups to the same value on all nodes")
		}
	}
	// A node of version 0.3 can join before its first heartbeat has revealed its version. The mode
	// then changes with the next report, so even an idle group has to send one.
	isOld := func(p store.SharePeer) bool { return p.Exchange != nil && p.Exchange.Lineup == 0 }
	if mode.Active && slices.ContainsFunc(g.part.share.Peers, isOld) {
		g.dirty = true
	}
	if g.wantsOrder && !mode.Requested && g.part.share.Members > 0 {
		g.dirty = true // ask again with the next periodic report
		g.opts.Log.Warn("a group cannot be ordered while a node of version 0.3 is running", "group", g.name,
			"hint", "upgrade all nodes; until then the group is an ordinary shared subscription")
	}
}
