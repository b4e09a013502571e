package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// dispatchOrWaitLocked is like dispatchLocked. If no member accepts rec, it also marks the group as
// waiting, so that the next member to gain room schedules the group's task.
func (g *Group) dispatchOrWaitLocked(rec *store.Record) bool {
	if g.dispatchLocked(rec) {
		return true
	}
	g.waiting.Store(true)
	// retry, because a member may have gained room before g.waiting was set
	if !g.dispatchLocked(rec) {
		return false
	}
	g.waiting.Store(false)
	return true
}

// dispatchLocked gives rec to a member, or sets it aside if all of them decline it. It returns
// false if the message has to wait.
func (g *Group) dispatchLocked(rec *store.Record) bool {
	lineup := g.declined.lineup.Load()
	if len(g.declined.list) > 0 && g.declined.reviewed != lineup && rec.QoS > 0 {
		return false // the task is about to dispatch older messages
	}
	switch answer := g.offerLocked(rec); answer {
	case Denied:
		return g.declineLocked(rec, drop.NoReader, lineup)
	case TooLarge:
		return g.declineLocked(rec, drop.TooLarge, lineup)
	default:
		return answer != Full
	}
}

// offerLocked offers rec to the members round-robin. It returns Denied or TooLarge only if there
// are members, and all of them decline.
func (g *Group) offerLocked(rec *store.Record) Answer {
	if g.part.suspended && rec.QoS > 0 {
		return Full
	}
	if g.order != nil {
		return g.order.offerInOrderLocked(rec)
	}
	declined, result := 0, Denied
	for range g.members {
		g.turn = (g.turn + 1) % len(g.members)
		to := g.members[g.turn]
		switch answer := to.Offer(rec, to.through, g.name); answer {
		case Pending:
			g.outstanding[rec.Position] = struct{}{}
			return Pending
		case Sent:
			return Sent
		case Denied, TooLarge:
			declined, result = declined+1, max(result, answer)
		case Full:
		}
	}
	if declined == 0 || declined < len(g.members) {
		return Full
	}
	return result
}

// isAvailableLocked reports whether the queue of a message is believed to be readable.
func (g *Group) isAvailableLocked(at store.Position) bool {
	if g.order != nil {
		return !g.order.isDownLocked(at.Queue)
	}
	p := g.cursors.Find(at.Queue)
	return p == nil || !p.Unavailable
}
