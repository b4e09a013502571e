package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// roundRobin is the dispatcher of an ordinary group. It gives each message to the next member that
// has room. It divides messages into units by offset (store.UnitOf), so all units advance together
// and share one cursor per queue.
type roundRobin struct {
	g *Group

	turn    int // the index of the member that got the last offer
	cursors cursor.List
	// for each unit, its cursors that are ahead of the shared cursors, or nil if there are none
	ahead [store.ShareUnits][]store.Position
	// the messages below these cursors were dispatched while the group was ordered
	topicCursors *store.UnitCursors

	query    store.Query // the query for catch-up reads
	lastRead store.Queue // the queue that was read last
	tries    uint8       // see cursor.List.Join
	retrying bool        // the retry timer is running
	pause    cursor.Pause
}

func newRoundRobin(g *Group, from progress) *roundRobin {
	d := &roundRobin{g: g, cursors: from.cursors, topicCursors: from.topicCursors}
	filter := g.sub.Filter
	d.query.Filters, d.query.Ready = []string{filter}, d.storeIsReady
	d.query.Match = func(name string) bool { return topic.Match(filter, name) }
	return d
}

func (*roundRobin) isOrdered() bool { return false }

func (d *roundRobin) joinedLocked(queues []store.Queue) {
	for _, q := range queues {
		d.cursorLocked(q)
	}
}

func (d *roundRobin) deliverLocked(rec *store.Record) {
	if !rec.MayWait() {
		d.dispatchQoS0Locked(rec)
		return
	}
	p := d.cursorLocked(rec.Queue)
	if !p.Live || rec.Offset < p.Next {
		return
	}
	// the unit's previous holder may have read further than this node has
	if _, begun := d.g.qos2Started[rec.Position]; begun || !d.isMineLocked(rec) || d.g.early.HasSent(rec) {
		p.Next = rec.Offset + 1
		return
	}
	if !d.dispatchOrWaitLocked(rec) {
		p.Live, p.Next = false, rec.Offset
		d.cursors.FallBack(d.g.opts.Store.Spread(rec.Queue), d.g.opts.Router.Done)
		d.g.opts.Lagging.Add(1)
		return
	}
	p.Next = rec.Offset + 1
	d.g.dirty = true
}

// isMineLocked reports whether this node is responsible for dispatching rec.
func (d *roundRobin) isMineLocked(rec *store.Record) bool {
	p := rec.Position
	if p.Offset < 0 {
		return true
	}
	u := store.UnitOf(p)
	return d.g.part.units.Has(u) && !p.Below(d.ahead[u]) && !d.topicCursors.CoversTopic(rec)
}

// cursorLocked returns the group's cursor for q. A newly discovered queue is read from the time
// when the group was created.
func (d *roundRobin) cursorLocked(q store.Queue) *cursor.Cursor {
	p := d.cursors.Find(q)
	if p == nil {
		p = d.cursors.At(q)
		p.Live, p.Since = false, d.g.since
		d.g.schedule()
	}
	return p
}

// dispatchQoS0Locked dispatches a QoS 0 message, or drops it if no member has room. It ignores a
// message that it has already seen, because a store that keeps QoS 0 messages can supply them
// through both live delivery and catch-up.
func (d *roundRobin) dispatchQoS0Locked(rec *store.Record) {
	if (rec.Offset >= 0 && rec.Offset < d.g.pastQoS0[rec.Queue]) || !d.isMineLocked(rec) {
		return
	}
	d.g.skipQoS0Locked(rec.Queue, rec.Offset+1)
	if !d.g.dispatchLocked(rec) && len(d.g.members) > 0 {
		d.g.opts.Dropped.Drop(d.g.name, rec, drop.Full)
	}
}

// dispatchOrWaitLocked is like Group.dispatchLocked. If no member accepts rec, it also marks the
// group as waiting, so that the next member to gain room schedules the group's task.
func (d *roundRobin) dispatchOrWaitLocked(rec *store.Record) bool {
	if d.g.dispatchLocked(rec) {
		return true
	}
	d.g.waiting.Store(true)
	// retry, because a member may have gained room before d.g.waiting was set
	if !d.g.dispatchLocked(rec) {
		return false
	}
	d.g.waiting.Store(false)
	return true
}

func (d *roundRobin) offerLocked(rec *store.Record) Answer {
	declined, result := 0, Denied
	for range d.g.members {
		d.turn = (d.turn + 1) % len(d.g.members)
		to := d.g.members[d.turn]
		answer, _ := to.Offer(rec, to.through, d.g.name, false)
		switch answer {
		case Pending:
			d.g.outstanding[rec.Position] = struct{}{}
			return Pending
		case Sent:
			return Sent
		case Denied, TooLarge:
			declined, result = declined+1, max(result, answer)
		case Full:
		}
	}
	if declined == 0 || declined < len(d.g.members) {
		return Full
	}
	return result
}

// detachLocked leaves the delivery to the session, because later messages may overtake it.
func (d *roundRobin) detachLocked(at store.Position, _ string) { d.g.finishLocked(at) }

func (d *roundRobin) adoptLocked(m Member) bool {
	d.g.dirty = true
	adopted := m.Adopt(d.g.name)
	for _, at := range adopted {
		delete(d.g.outstanding, at)
	}
	return len(adopted) > 0
}

// The remaining events need no work, because roundRobin keeps no state per member or per message.

func (*roundRobin) requeueLocked(messages []store.Position) []store.Position { return messages }

func (*roundRobin) ackLocked(store.Position)               {}
func (*roundRobin) leftLocked()                            {}
func (*roundRobin) wakeLocked()                            {}
func (*roundRobin) tickLocked()                            {}
func (*roundRobin) confirmReportLocked(*store.ShareReport) {}
