package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file converts between the lanes of an ordered group and its stored state.

// openLanesLocked adds lanes that begin at from.cursors, or at their own cursors in
// from.topicCursors if those are further.
func (d *byTopic) openLanesLocked(units store.Units, from progress, queues []store.Queue) {
	all := d.queues
	for _, q := range queues {
		all[q] = true
	}
	for u := range d.lanes {
		if !units.Has(u) {
			continue
		}
		l := &lane{cursors: slices.Clone(from.cursors)}
		for _, at := range from.topicCursors.Of(u) {
			c := l.cursors.At(at.Queue)
			c.Live, c.Next = false, max(c.Next, at.Offset)
		}
		for _, c := range l.cursors {
			all[c.Queue] = true
		}
		d.lanes[u] = l
	}
	d.queues = map[store.Queue]bool{}
	for q := range all {
		d.addQueueLocked(q)
	}
}

// closeLanesLocked removes lanes. The next report returns their pending messages.
func (d *byTopic) closeLanesLocked(units store.Units) {
	for u, l := range d.each {
		if !units.Has(u) {
			continue
		}
		for _, r := range l.redo {
			d.handBack, d.g.dirty = append(d.handBack, r.at), true
		}
		d.lanes[u] = nil
	}
}

// takeUnitsLocked opens and closes lanes according to the current assignment. taken holds the
// units that this node has just acquired.
func (d *byTopic) takeUnitsLocked(taken store.Units, queues []store.Queue) {
	p := &d.g.part
	d.closeLanesLocked(^p.units)
	if taken != 0 {
		start := cursorsAt((*store.UnitCursors)(&p.share.At).Lowest())
		d.openLanesLocked(taken, progress{cursors: start, topicCursors: p.share.Order.ByTopic}, queues)
		p.units, d.g.dirty = p.units|taken, true
	}
	for u, l := range d.each {
		if taken.Has(u) {
			l.inherited = d.g.hasRemoteMembersLocked()
		}
		if (taken & d.orphaned).Has(u) {
			for q := range d.queues {
				l.pastQoS0 = append(l.pastQoS0, store.Position{Queue: q, Offset: d.g.opts.Store.Next(q)})
			}
		}
	}
	d.orphaned = p.share.Order.Orphaned
	d.listUnclaimedLocked()
	d.balanceLocked()
}

// releasableLocked omits the lanes with messages in flight, unless the order is about to end.
func (d *byTopic) releasableLocked() store.Units {
	if d.g.part.share.Order.Switching {
		return d.g.part.units
	}
	var busy store.Units
	for u, l := range d.each {
		if l.inflight > 0 {
			busy = busy.With(u)
		}
	}
	return d.g.part.units &^ busy
}

// takeOrderedProgressLocked returns the progress of the lanes.
func (d *byTopic) takeOrderedProgressLocked() *store.OrderedProgress {
	p := &store.OrderedProgress{Claimed: slices.Collect(maps.Keys(d.claimed)), Finished: d.finished}
	d.finished = nil
	p.ByTopic = d.laneCursorsLocked()
	return p
}

func (d *byTopic) laneCursorsLocked() (all store.UnitCursors) {
	for u, l := range d.each {
		all[u] = l.cursors.Positions(d.g.opts.Router.Done)
	}
	return all
}

func (d *byTopic) positionsLocked() ([]store.Position, *store.UnitCursors) {
	all := d.laneCursorsLocked()
	return all.Lowest(), &all
}

// fillReportLocked adds the lanes to a new report, and closes those that the report releases.
func (d *byTopic) fillReportLocked(r *store.ShareReport) {
	// Seen would claim the returned messages by their offsets.
	r.Ordered, r.Seen = d.takeOrderedProgressLocked(), 0
	if start := (*store.UnitCursors)(&d.g.part.share.At).Lowest(); len(start) > 0 {
		r.Start = start
	}
	d.closeLanesLocked(r.Give)
	for _, at := range d.handBack {
		delete(d.g.outstanding, at)
	}
	r.Returned, d.handBack = append(r.Returned, d.handBack...), nil
}

func (d *byTopic) fillChangeLocked(ch *store.Change) {
	ch.Ordered = d.takeOrderedProgressLocked()
	ch.Cursor = ch.Ordered.ByTopic.Lowest()
}

func (d *byTopic) beginGenerationLocked(sh *store.Share) {
	if sh.Order.Active { // otherwise the group is about to replace d
		d.g.since = sh.Since
		d.moveLanesLocked((*store.UnitCursors)(&sh.At).Lowest())
	}
}

func (d *byTopic) rewindLocked(to []store.Position, skip func(store.Position) bool) {
	d.moveLanesLocked(to)
	for _, l := range d.each {
		l.redo = slices.DeleteFunc(l.redo, func(r redelivery) bool { return skip(r.at) })
	}
}

// moveLanesLocked moves the lanes of an ordered group. Each continues when its deliveries have
// ended, so that a topic is never with two members.
func (d *byTopic) moveLanesLocked(to []store.Position) {
	for _, l := range d.each {
		l.cursors, l.stuck, l.inherited = cursorsAt(to), false, false
		if l.inflight > 0 {
			l.owner = nil
		}
	}
	queues := slices.Collect(maps.Keys(d.queues))
	clear(d.queues)
	for _, q := range queues {
		d.g.skipQoS0Locked(q, d.g.opts.Store.Next(q))
		d.addQueueLocked(q)
	}
}

func (d *byTopic) slowestCursorsLocked() (slowest cursor.List) {
	for _, l := range d.each {
		for _, c := range l.cursors {
			slowest = keepLowest(slowest, c)
		}
	}
	return slowest
}

// handOverLocked leaves the held deliveries to their sessions, because an ordinary group does not
// wait for them.
func (d *byTopic) handOverLocked() progress {
	d.closeLanesLocked(store.AllUnits)
	for at := range d.held {
		delete(d.g.outstanding, at)
	}
	d.g.dirty = true
	return progress{returned: d.handBack}
}
