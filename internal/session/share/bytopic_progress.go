package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file converts between the lanes of an ordered group and its stored state. A standalone node
// takes a group's mode from its configuration. In a cluster the store decides, and changes the mode
// only while no node holds a unit.

// beginOrderLocked makes the group ordered. It has no lanes yet.
func (g *Group) beginOrderLocked() {
	o := &byTopic{g: g, flights: map[store.Position]flight{}}
	o.queues, o.missed, o.recordSize = map[store.Queue]bool{}, map[store.Queue]int64{}, cursor.PageSize(1)
	o.claimed, o.held = map[store.Position]bool{}, map[store.Position]string{}
	o.query.Filters, o.query.Ready = g.query.Filters, g.storeIsReady
	o.query.Match = func(name string) bool { return o.reading.Has(store.TopicUnitOf(name)) && g.query.Match(name) }
	g.order, g.cursors = o, nil
	inFlight := maps.Clone(g.outstanding)
	for _, at := range g.returned {
		delete(inFlight, at)
	}
	for _, m := range g.declined.list {
		delete(inFlight, m.rec.Position)
	}
	for at := range inFlight {
		g.order.startFlightLocked(at, flight{lane: &o.loose})
	}
}

// endOrderLocked makes the group an ordinary one.
func (g *Group) endOrderLocked() {
	g.order.closeLanesLocked(store.AllUnits)
	for at := range g.order.held {
		delete(g.outstanding, at)
	}
	g.returned = append(g.returned, g.order.handBack...)
	g.order, g.dirty = nil, true
}

// applyConfiguredOrder sets the mode of a group that a standalone node has just created.
func (g *Group) applyConfiguredOrder() {
	if !g.wantsOrder || g.groups.clustered {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	start := g.cursors
	g.beginOrderLocked()
	g.order.openLanesLocked(store.AllUnits, start, nil)
}

// openLanesLocked adds lanes that begin at start, or at their own stored cursors if those are
// further.
func (d *byTopic) openLanesLocked(units store.Units, start cursor.List, queues []store.Queue) {
	all := d.queues
	for _, q := range queues {
		all[q] = true
	}
	for u := range d.lanes {
		if !units.Has(u) {
			continue
		}
		l := &lane{cursors: slices.Clone(start)}
		for _, at := range d.g.byTopic.Of(u) {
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

// applyModeLocked follows the mode of the current assignment.
func (g *Group) applyModeLocked() {
	mode := &g.part.share.Order
	if g.byTopic = mode.ByTopic; mode.Active != (g.order != nil) {
		if g.part.units = 0; !mode.Active {
			g.endOrderLocked()
		} else if g.beginOrderLocked(); !g.wantsOrder && !mode.Switching {
			g.opts.Log.Warn("a group is ordered only because of another node's orderedGroups", "group", g.name,
				"hint", "set orderedGroups to the same value on all nodes")
		}
	}
	// A node of version 0.3 can join before its first heartbeat has revealed its version. The mode
	// then changes with the next report, so even an idle group has to send one.
	isOld := func(p store.SharePeer) bool { return p.Relay != nil && p.Relay.Lineup == 0 }
	if mode.Active && slices.ContainsFunc(g.part.share.Peers, isOld) {
		g.dirty = true
	}
	if g.wantsOrder && !mode.Requested && g.part.share.Members > 0 {
		g.dirty = true // ask again with the next periodic report
		g.opts.Log.Warn("a group cannot be ordered while a node of version 0.3 is running", "group", g.name,
			"hint", "upgrade all nodes; until then the group is an ordinary shared subscription")
	}
}

// applyLanesLocked opens and closes lanes according to the current assignment. taken holds the
// units that this node has just acquired.
func (d *byTopic) applyLanesLocked(taken store.Units, queues []store.Queue) {
	p := &d.g.part
	d.closeLanesLocked(^p.units)
	if taken != 0 {
		var start cursor.List
		for _, at := range (*store.UnitCursors)(&p.share.At).Lowest() {
			start = append(start, cursor.Cursor{Queue: at.Queue, Next: at.Offset})
		}
		d.openLanesLocked(taken, start, queues)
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

func (g *Group) hasRemoteMembersLocked() bool {
	return slices.ContainsFunc(g.part.share.Peers, func(p store.SharePeer) bool { return p.Members > 0 })
}

// releasableLocked returns the units that this node holds and may release now.
func (g *Group) releasableLocked() store.Units {
	if g.order == nil || g.part.share.Order.Switching {
		return g.part.units
	}
	var busy store.Units
	for u, l := range g.order.each {
		if l.inflight > 0 {
			busy = busy.With(u)
		}
	}
	return g.part.units &^ busy
}

// takeOrderedProgressLocked returns the progress of the lanes.
func (d *byTopic) takeOrderedProgressLocked() *store.OrderedProgress {
	p := &store.OrderedProgress{Claimed: slices.Collect(maps.Keys(d.claimed)), Finished: d.finished}
	d.finished = nil
	for u, l := range d.each {
		p.ByTopic[u] = l.cursors.Positions(d.g.opts.Router.Done)
	}
	return p
}

// reportLanesLocked adds the lanes to a new report, and closes those that the report releases.
func (d *byTopic) reportLanesLocked(r *store.ShareReport) {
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

// addLaneProgressLocked adds the cursors by topic to a standalone node's GroupProgress change. A
// group that is no longer ordered keeps them until it has passed them.
func (g *Group) addLaneProgressLocked(ch *store.Change) {
	switch {
	case g.order != nil:
		ch.Ordered = g.order.takeOrderedProgressLocked()
		ch.Cursor = ch.Ordered.ByTopic.Lowest()
	case g.byTopic.IsAheadOf(ch.Cursor):
		ch.Ordered = &store.OrderedProgress{ByTopic: *g.byTopic}
	default:
		g.byTopic = nil
	}
}

// freezeLocked switches the group, or all of its lanes, from live delivery to catch-up.
func (g *Group) freezeLocked() {
	if g.cursors.Freeze(g.opts.Router.Done); g.order != nil {
		for _, l := range g.order.each {
			l.cursors.Freeze(g.opts.Router.Done)
		}
	}
}

// slowestCursorsLocked returns the group's cursors or, if it is ordered, the cursor of the slowest
// lane in each queue.
func (g *Group) slowestCursorsLocked() (slowest cursor.List) {
	if g.order == nil {
		return g.cursors
	}
	for _, l := range g.order.each {
		for _, c := range l.cursors {
			slowest = keepLowest(slowest, c)
		}
	}
	return slowest
}

// moveLanesLocked moves the lanes of an ordered group. Each continues when its deliveries have
// ended, so that a topic is never with two members.
func (d *byTopic) moveLanesLocked(to []store.Position) {
	for _, l := range d.each {
		if l.cursors, l.stuck, l.inherited = cursorsAt(to), false, false; l.inflight > 0 {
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
