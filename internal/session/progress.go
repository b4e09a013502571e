package session

import (
	"cmp"
	"iter"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func (out *sender) saveProgress(v []store.Position, now int64) {
	out.order.Lock()
	defer out.order.Unlock()
	if ch := out.progress(v, now); ch != nil {
		out.env.opts.Store.Change(ch, nil, 0)
	}
}

// progress lowers v to what this session has dealt with, if it follows the checkpoint. It returns the record that the
// session must write for itself, nil for none; then v is lowered only as far as that record leaves open.
func (out *sender) progress(v []store.Position, now int64) *store.Change {
	const patience = 5000 // milliseconds that one session may hold back the checkpoint of all
	out.mu.Lock()
	defer out.mu.Unlock()
	if !out.isLive() {
		if out.follows { // it is ending: until the store knows, the checkpoint is about it
			out.lowerToOwnLocked(v)
		}
		return nil
	}
	live := out.cursors.Live()
	holds := out.follows && out.holdsBackLocked(v)
	switch {
	case !holds:
		out.held = 0
	case out.held == 0:
		out.held = now
	}
	write := out.stale || live && !out.follows && len(out.cursors) > 0 || holds && now-out.held >= patience
	if write && !out.follows && !out.overdue && (!live || out.window.Len() > 0) {
		// A device that has just returned has acknowledged nothing that a record could save. It is
		// usually done by the next tick, and then needs only one record.
		write, out.overdue = false, true
	}
	var ch *store.Change
	if write {
		ch = out.progressLocked()
		ch.Follows = live
		out.follows, out.stale, out.held = live, false, 0
	}
	if out.follows {
		out.lowerToOwnLocked(v)
	}
	return ch
}

// lowerToOwnLocked lowers v, which is sorted by queue, to the oldest positions that only this session knows of.
func (out *sender) lowerToOwnLocked(v []store.Position) {
	for p := range out.ownPositionsLocked() {
		if i, found := entry(v, p.Queue); found {
			v[i].Offset = min(v[i].Offset, p.Offset)
		}
	}
}

// holdsBackLocked reports whether lowerToOwnLocked would lower anything.
func (out *sender) holdsBackLocked(v []store.Position) bool {
	for p := range out.ownPositionsLocked() {
		if i, found := entry(v, p.Queue); found && p.Offset < v[i].Offset {
			return true
		}
	}
	return false
}

// ownPositionsLocked are the positions that only this session knows of: where it reads on, and what it has sent since its last record.
func (out *sender) ownPositionsLocked() iter.Seq[store.Position] {
	return func(yield func(store.Position) bool) {
		for _, p := range out.cursors {
			if !p.Live && !yield(store.Position{Queue: p.Queue, Offset: p.Next}) {
				return
			}
		}
		for e := range out.window.All() {
			if !e.Recorded && e.Group == "" && !e.Retained && !yield(e.At) { // retained: see replayed
				return
			}
		}
	}
}

// entry finds the one of queue q in v, which is sorted by queue.
func entry(v []store.Position, q store.Queue) (i int, found bool) {
	return slices.BinarySearchFunc(v, q, func(p store.Position, q store.Queue) int { return cmp.Compare(p.Queue, q) })
}

// progressLocked describes where the session stands; all of its window counts as recorded from here on.
func (out *sender) progressLocked() *store.Change {
	ch := &store.Change{Kind: store.Progress, Client: out.id, Follows: out.follows, Cursor: out.cursors.Positions(out.env.opts.Router.Done)}
	for _, e := range out.window.InOrder() {
		switch {
		case e.Group != "": // its group has it
		case e.QoS == 1:
			ch.Inflight = append(ch.Inflight, e.Inflight)
			out.window.Get(e.PacketID).Recorded = true
		case e.Retained: // the subscription is owed it
		case !e.Recorded: // a QoS 2 delivery that has not begun: it is still to be read
			lowerTo(ch.Cursor, e.At)
		}
	}
	return ch
}

func lowerTo(v []store.Position, p store.Position) {
	for i := range v {
		if v[i].Queue == p.Queue {
			v[i].Offset = min(v[i].Offset, p.Offset)
		}
	}
}
