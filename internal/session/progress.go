package session

import (
	"cmp"
	"iter"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// saveProgress calls the progress method and stores the resulting change, if any.
func (out *sender) saveProgress(v []store.Position, now int64) {
	out.changeMu.Lock()
	defer out.changeMu.Unlock()
	if ch := out.progress(v, now); ch != nil {
		out.env.opts.Store.Change(ch, nil, 0)
	}
}

// progress adds this session to v, the checkpoint that is being built. It returns a Progress change
// if the session has to write its own record.
//
// If the session relies on checkpoints to store its progress (store.Session.Follows), v is lowered
// to the first message that the session has not finished. Messages listed in the session's own
// record do not lower v, so a slow session writes such a record to stop delaying the checkpoint for
// all other sessions.
func (out *sender) progress(v []store.Position, now int64) *store.Change {
	const maxDelay = 5000 // milliseconds that one session may delay the checkpoint
	out.mu.Lock()
	defer out.mu.Unlock()
	if !out.isLive() {
		if out.follows { // the checkpoint applies to the session until its Detach is stored
			out.lowerToOwnLocked(v)
		}
		return nil
	}
	live := out.cursors.Live()
	holds := out.follows && out.delaysCheckpointLocked(v)
	switch {
	case !holds:
		out.delayingSince = 0
	case out.delayingSince == 0:
		out.delayingSince = now
	}
	write := out.stale || live && !out.follows && len(out.cursors) > 0 || holds && now-out.delayingSince >= maxDelay
	if write && !out.follows && !out.progressDue && (!live || out.window.Len() > 0) {
		// A device that has just reconnected has acknowledged nothing yet, so there is no progress
		// to record. By the next tick the device has usually caught up, and then needs only one
		// record.
		write, out.progressDue = false, true
	}
	var ch *store.Change
	if write {
		ch = out.progressLocked()
		ch.Follows = live
		out.follows, out.stale, out.delayingSince = live, false, 0
	}
	if out.follows {
		out.lowerToOwnLocked(v)
	}
	return ch
}

// lowerToOwnLocked lowers v, which is sorted by queue, to the positions from ownPositionsLocked.
func (out *sender) lowerToOwnLocked(v []store.Position) {
	for p := range out.ownPositionsLocked() {
		if i, found := findQueue(v, p.Queue); found {
			v[i].Offset = min(v[i].Offset, p.Offset)
		}
	}
}

// delaysCheckpointLocked reports whether lowerToOwnLocked would change v.
func (out *sender) delaysCheckpointLocked(v []store.Position) bool {
	for p := range out.ownPositionsLocked() {
		if i, found := findQueue(v, p.Queue); found && p.Offset < v[i].Offset {
			return true
		}
	}
	return false
}

// ownPositionsLocked yields the positions that the session still needs and that are not recorded in
// the store. These are its catch-up cursors, and the in-flight messages sent since its last
// Progress record.
func (out *sender) ownPositionsLocked() iter.Seq[store.Position] {
	return func(yield func(store.Position) bool) {
		for _, p := range out.cursors {
			if !p.Live && !yield(store.Position{Queue: p.Queue, Offset: p.Next}) {
				return
			}
		}
		for e := range out.window.All() {
			// finishReplay records retained messages
			if !e.Recorded && e.Group == "" && !e.Retained && !yield(e.At) {
				return
			}
		}
	}
}

// findQueue returns the index of queue q in v, which is sorted by queue.
func findQueue(v []store.Position, q store.Queue) (i int, found bool) {
	return slices.BinarySearchFunc(v, q, func(p store.Position, q store.Queue) int { return cmp.Compare(p.Queue, q) })
}

// progressLocked returns a Progress change with the session's cursors and in-flight QoS 1 messages,
// and marks those messages as recorded.
func (out *sender) progressLocked() *store.Change {
	ch := &store.Change{Kind: store.Progress, Client: out.id, Follows: out.follows, Cursor: out.cursors.Positions(out.env.opts.Router.Done)}
	for _, e := range out.window.InOrder() {
		switch {
		case e.Group != "": // the group tracks it
		case e.QoS == 1:
			ch.Inflight = append(ch.Inflight, e.Inflight)
			out.window.Get(e.PacketID).Recorded = true
		case e.Retained: // the subscription's Replay flag covers it
		case !e.Recorded: // an unrecorded QoS 2 message has to be read again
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
