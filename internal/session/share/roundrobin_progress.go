package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file converts between the cursors of an ordinary group and its stored state.

func (d *roundRobin) takeUnitsLocked(taken store.Units, queues []store.Queue) {
	sh := &d.g.part.share
	d.topicCursors = sh.Order.ByTopic
	if taken != 0 {
		d.addUnitsLocked(taken, queues)
	}
	for _, at := range sh.Redo {
		d.g.redispatchLocked(at)
	}
	sortByOffset(d.g.returned)
}

// addUnitsLocked starts dispatching newly acquired units from their stored positions. If this
// moves one of the group's cursors back, the previous position is kept in d.ahead for the units
// that the node already held.
func (d *roundRobin) addUnitsLocked(units store.Units, queues []store.Queue) {
	p := &d.g.part
	if p.units == 0 { // the cursors belong to units that this node no longer holds
		d.cursors = nil
	}
	for u := range store.ShareUnits {
		if !units.Has(u) {
			continue
		}
		d.ahead[u] = slices.Clone(p.share.At[u])
		for _, at := range p.share.At[u] {
			if !slices.Contains(queues, at.Queue) {
				queues = append(queues, at.Queue)
			}
		}
	}
	for _, q := range queues {
		d.rewindCursorLocked(q, units)
	}
	p.units |= units
	d.g.dirty = true
	d.g.schedule()
}

// rewindCursorLocked moves the cursor for q back to the lowest position of the newly acquired
// units.
func (d *roundRobin) rewindCursorLocked(q store.Queue, units store.Units) {
	to, known := d.firstOffsetLocked(q, units)
	pl := d.cursors.Find(q)
	switch {
	// no message in this queue has been processed yet
	case pl == nil && (d.g.part.units != 0 || !known):
		d.cursors = append(d.cursors, cursor.Cursor{Queue: q, Since: d.g.since})
	case pl == nil:
		d.cursors = append(d.cursors, cursor.Cursor{Queue: q, Next: to})
	case pl.Since != 0:
	default:
		is := pl.Next
		if pl.Live {
			is = max(is, d.g.opts.Router.Done(q))
		}
		if known && to >= is {
			return
		}
		d.putAheadLocked(store.Position{Queue: q, Offset: is})
		*pl = cursor.Cursor{Queue: q, Next: to}
		if !known {
			*pl = cursor.Cursor{Queue: q, Since: d.g.since}
		}
	}
}

// firstOffsetLocked returns the lowest stored offset in q among the given units. known is false if
// one of the units has no offset in q, which means that it starts at the group's creation time.
func (d *roundRobin) firstOffsetLocked(q store.Queue, units store.Units) (offset int64, known bool) {
	known = true
	found := false
	for u := range store.ShareUnits {
		if !units.Has(u) {
			continue
		}
		i := slices.IndexFunc(d.g.part.share.At[u], func(p store.Position) bool { return p.Queue == q })
		if i < 0 {
			known = false
			continue
		}
		if at := d.g.part.share.At[u][i].Offset; !found || at < offset {
			offset, found = at, true
		}
	}
	return offset, known
}

// putAheadLocked records that the units this node holds have been processed up to the given
// position.
func (d *roundRobin) putAheadLocked(at store.Position) {
	for u := range store.ShareUnits {
		if !d.g.part.units.Has(u) {
			continue
		}
		v := &d.ahead[u]
		if i := slices.IndexFunc(*v, func(p store.Position) bool { return p.Queue == at.Queue }); i < 0 {
			*v = append(*v, at)
		} else {
			(*v)[i].Offset = max((*v)[i].Offset, at.Offset)
		}
	}
}

// beginGenerationLocked forgets the units, so that takeUnitsLocked acquires them again.
func (d *roundRobin) beginGenerationLocked(*store.Share) { d.g.part.units = 0 }

func (d *roundRobin) releasableLocked() store.Units { return d.g.part.units }

func (d *roundRobin) fillReportLocked(r *store.ShareReport) {
	r.Cursor = d.cursors.Positions(d.g.opts.Router.Done)
	// if the session log has lost the group, it is recreated at the current cursor
	if len(r.Cursor) > 0 {
		r.Start = r.Cursor
	}
	for u := range store.ShareUnits {
		if v := d.trimAheadLocked(u, r.Cursor); v != nil {
			r.Ahead = append(r.Ahead, store.ShareAhead{Unit: u, At: v})
		}
	}
}

// trimAheadLocked removes the cursors of unit u that are no longer ahead of the group's cursors,
// which are passed in next. If this node no longer holds the unit, it removes all of the unit's
// cursors. It returns a copy of the remaining ones.
func (d *roundRobin) trimAheadLocked(u int, next []store.Position) []store.Position {
	v := &d.ahead[u]
	*v = slices.DeleteFunc(*v, func(p store.Position) bool {
		return !d.g.part.units.Has(u) || (cursor.Has(next, p.Queue) && !slices.ContainsFunc(next,
			func(c store.Position) bool { return c.Queue == p.Queue && c.Offset < p.Offset }))
	})
	if len(*v) == 0 {
		*v = nil
	}
	return slices.Clone(*v)
}

func (d *roundRobin) positionsLocked() ([]store.Position, *store.UnitCursors) {
	return d.cursors.Positions(d.g.opts.Router.Done), d.topicCursors
}

// fillChangeLocked keeps the cursors by topic in the store until the group has passed them.
func (d *roundRobin) fillChangeLocked(ch *store.Change) {
	ch.Cursor = d.cursors.Positions(d.g.opts.Router.Done)
	if d.topicCursors.IsAheadOf(ch.Cursor) {
		ch.Ordered = &store.OrderedProgress{ByTopic: *d.topicCursors}
	} else {
		d.topicCursors = nil
	}
}

func (d *roundRobin) rewindLocked(to []store.Position, _ func(store.Position) bool) {
	d.cursors, d.topicCursors = cursorsAt(to), nil
}

func (d *roundRobin) slowestCursorsLocked() cursor.List { return d.cursors }

func (d *roundRobin) handOverLocked() progress {
	inFlight := maps.Clone(d.g.outstanding)
	for _, at := range d.g.returned {
		delete(inFlight, at)
	}
	for _, m := range d.g.declined.list {
		delete(inFlight, m.rec.Position)
	}
	return progress{inFlight: slices.Collect(maps.Keys(inFlight))}
}
