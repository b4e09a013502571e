package sessionlog

import (
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The log decides whether a group is ordered, so nodes with different settings never divide its
// messages in different ways. A group is ordered if any node with members asks for it. The mode
// changes once the units of the previous mode have been released.
//
// The fields for ordered groups follow all others, where version 0.3 ignores them. Requests are
// ignored while such a node is alive, so the state remains equal on both versions. If one joins a
// group that is already ordered, it starts at the cursors by offset, which follow the slowest unit.
// It then repeats messages, but skips none.

// shareOrder is the part of a group's state that is zero unless the group is or was ordered.
type shareOrder struct {
	active   bool
	held     store.Units // the units whose holders dispatch them by topic
	wantedBy []uint64    // the nodes that have members and ask for order
	// byTopic outlives the ordered mode, until the cursors by offset have caught up with it.
	byTopic *store.UnitCursors
}

// requestOrder records whether a node asks for order. supported says whether all nodes can obey.
func (s *share) requestOrder(id uint64, r *store.ShareReport, supported bool) {
	o := &s.order
	o.wantedBy = slices.DeleteFunc(o.wantedBy, func(other uint64) bool { return other == id || !supported })
	if supported && r.WantsOrder && r.Members > 0 {
		o.wantedBy = append(o.wantedBy, id)
	}
}

// isSwitching reports whether the group has members, and is not in the mode that they need.
func (s *share) isSwitching() bool {
	return s.order.active != (len(s.order.wantedBy) > 0) && slices.ContainsFunc(s.nodes, func(n shareNode) bool { return n.members > 0 })
}

// settleOrder changes the mode if that is due and possible. It is called after units were released.
func (s *share) settleOrder() {
	o, held := &s.order, store.AllUnits&^s.unitsOf(0)
	o.wantedBy = slices.DeleteFunc(o.wantedBy, func(id uint64) bool { return s.node(id) == nil })
	o.held &= held
	if o.active {
		held = o.held // a node of version 0.3 would not release its units
	}
	if held == 0 && s.isSwitching() {
		o.active = !o.active
		// The messages of an orphaned unit are now spread over all units.
		orphaned := s.hasOrphanedUnits()
		for u := range s.units {
			s.units[u].orphaned = orphaned && s.units[u].holder == 0
		}
	}
	if o.byTopic != nil && !o.byTopic.IsAheadOf(s.cursorsByOffset().Lowest()) {
		o.byTopic = nil
	}
}

// unitsOf returns the units that a node holds, or the free units if id is 0.
func (s *share) unitsOf(id uint64) (us store.Units) {
	for u := range s.units {
		if s.units[u].holder == id {
			us = us.With(u)
		}
	}
	return us
}

func (s *share) cursorsByOffset() *store.UnitCursors {
	c := new(store.UnitCursors)
	for u := range s.units {
		c[u] = s.units[u].cursor
	}
	return c
}

// progressByTopic applies store.ShareReport.Ordered.
func (s *share) progressByTopic(id uint64, r *store.ShareReport) {
	if r.Ordered == nil {
		return
	}
	byTopic, mine := new(store.UnitCursors), s.unitsOf(id)&r.Units
	for u := range byTopic {
		byTopic[u] = s.order.byTopic.Of(u)
		if mine.Has(u) {
			byTopic[u] = maxPositions(byTopic[u], r.Ordered.ByTopic[u])
		}
	}
	s.order.byTopic = byTopic
	lowest, claimed := byTopic.Lowest(), map[store.Position]bool{}
	for _, at := range r.Ordered.Claimed {
		claimed[at] = true
	}
	for u := range s.units {
		un := &s.units[u]
		un.cursor = maxPositions(un.cursor, lowest)
		un.redeliveries = slices.DeleteFunc(un.redeliveries, func(o redelivery) bool { return claimed[o.at] })
	}
}

// addOrder adapts a node's assignment to the group's mode.
func (s *share) addOrder(out *store.Share, me uint64) {
	out.Order = store.ShareOrder{
		Active: s.order.active, Switching: s.isSwitching(), Requested: slices.Contains(s.order.wantedBy, me), ByTopic: s.order.byTopic,
	}
	if s.order.active {
		out.At, out.Redo, out.Order.Orphaned = *s.cursorsByOffset(), nil, s.orphanedUnits()
		for u := range s.units {
			for _, o := range s.units[u].redeliveries {
				out.Redo = append(out.Redo, o.at)
			}
		}
	}
	if out.Order.Switching {
		out.Give, out.Take = out.Mine, 0
	}
}

// appendFlags appends two flags as one varint.
func appendFlags(b []byte, first, second bool) []byte {
	var flags byte
	if first {
		flags |= 1
	}
	if second {
		flags |= 2
	}
	return append(b, flags)
}

// appendReportOrder appends the fields that follow the store.OfferExchange of a report.
func appendReportOrder(b []byte, r *store.ShareReport) []byte {
	if r.Exchange.Lineup == 0 || (!r.WantsOrder && r.Ordered == nil) {
		return b
	}
	return view.AppendOrderedProgress(appendFlags(b, r.WantsOrder, r.Ordered != nil), r.Ordered)
}

// parseReportOrder is the inverse of appendReportOrder. Like version 0.3, it leaves r as it is if b
// is malformed.
func parseReportOrder(b []byte, r *store.ShareReport) {
	d := newDecoder(b)
	var progress *store.OrderedProgress
	flags := d.Uint()
	if flags&2 != 0 {
		progress = d.OrderedProgress()
	}
	if d.Err == nil {
		r.WantsOrder, r.Ordered = flags&1 != 0, progress
	}
}

func (o *shareOrder) encode(b []byte) []byte {
	if !o.active && len(o.wantedBy) == 0 && o.byTopic == nil {
		return b
	}
	b = binary.AppendUvarint(appendFlags(b, o.active, o.byTopic != nil), uint64(o.held))
	b = binary.AppendUvarint(b, uint64(len(o.wantedBy)))
	for _, id := range o.wantedBy {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	if o.byTopic != nil {
		b = view.AppendUnitCursors(b, o.byTopic)
	}
	return b
}

// parseShareOrder is the inverse of shareOrder.encode. It returns the zero value if b is malformed,
// because all versions must accept the same state records.
func parseShareOrder(b []byte) (o shareOrder) {
	d := newDecoder(b)
	flags, held := d.Uint(), store.Units(d.Uint())
	if flags&1 != 0 {
		o.active, o.held = true, held
	}
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		o.wantedBy = append(o.wantedBy, d.uint64())
	}
	if flags&2 != 0 {
		o.byTopic = d.UnitCursors()
	}
	if d.Err != nil {
		return shareOrder{}
	}
	return o
}
