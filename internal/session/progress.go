package session

import (
	"cmp"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// progressRecorder decides how a session's progress is stored: by the node's checkpoints, or by a
// Progress change of its own. link.mu guards it.
type progressRecorder struct {
	out *sender

	follows bool // the last Progress change had Follows set
	// the first Progress change may no longer be postponed, because it was postponed once already
	// or a PUBACK has arrived
	due bool
	// the last Progress change is out of date, because a message that it lists was acknowledged or
	// the session has read from the log
	stale bool
	// the window may hold a tracked QoS 1 message that no Progress change lists
	hasUnrecordedQoS1 bool
	// when the session began to delay the checkpoint, in Unix milliseconds, or 0
	delayingSince int64
}

// trackLocked prepares the entry of a new delivery, so that the messages of its topic are recorded
// in order. A resumed session resends what is recorded before it reads the rest from the log again,
// so a recorded message would overtake an older one that is not. The messages of groups and replays
// are not read again from the session's cursors, so tracking them would only cause more records.
func (pr *progressRecorder) trackLocked(e *inflight.Entry, topic string) {
	if pr.out.expiry != 0 && e.Group == "" && !e.Retained {
		e.Topic = uint32(xxhash.Sum64String(topic)) | 1 //nolint:gosec // any 32 bits will do
		pr.hasUnrecordedQoS1 = pr.hasUnrecordedQoS1 || e.QoS == 1
	}
}

// buildChangeBeforeLocked returns the Progress change that must precede the Send2 change of next,
// or nil if no QoS 1 copy of it, and no older QoS 1 message on its topic, needs one.
func (pr *progressRecorder) buildChangeBeforeLocked(next *inflight.Entry) *store.Change {
	if !pr.hasUnrecordedQoS1 {
		return nil
	}
	found := false
	for e := range pr.out.window.All() {
		if e.QoS == 1 && e.Topic != 0 && !e.Recorded {
			found = true
			if e.Precedes(next) {
				return pr.buildChangeLocked()
			}
		}
	}
	pr.hasUnrecordedQoS1 = found // saves the next QoS 2 delivery this search
	return nil
}

// notePubackLocked notes the end of a QoS 1 delivery. recorded is inflight.Entry.Recorded.
func (pr *progressRecorder) notePubackLocked(recorded bool) {
	// A consumer does not wait for the checkpoint, which any slow client can delay. What a bridge
	// repeats after a crash can undo a later change of a retained message.
	pr.due, pr.stale = true, pr.stale || recorded || pr.out.consumer() != nil
}

// noteReadLocked notes that the session has read messages from the log.
func (pr *progressRecorder) noteReadLocked() { pr.stale = true }

// leaveCheckpointsLocked clears Follows in the next change, so that checkpoints stop advancing the
// stored session.
func (pr *progressRecorder) leaveCheckpointsLocked() { pr.follows = false }

// isSettledLocked reports whether save has no effect with any checkpoint and at any time, provided
// that the session is live and has no backlog. save itself leaves such a session settled, but the
// last acknowledgment can arrive between save and the decision to make the client idle.
func (pr *progressRecorder) isSettledLocked() bool {
	return !pr.stale && pr.delayingSince == 0 && (pr.follows || len(pr.out.cursors.List) == 0) && pr.out.subs.ended == nil
}

// save calls addToCheckpointLocked and stores the resulting change, if any. It also deletes the
// records of the ended filters that the session has passed. changeMu must be held.
func (pr *progressRecorder) save(v []store.Position, now int64) {
	pr.out.mu.Lock()
	ch := pr.addToCheckpointLocked(v, now)
	if invariant.Enabled {
		pr.out.checkCheckpointLocked(v, ch)
	}
	pr.out.mu.Unlock()
	if ch != nil {
		pr.out.env.opts.Store.Change(ch, nil, 0)
	}
	if pr.out.isLive() {
		pr.out.retireEnded()
	}
}

// addToCheckpointLocked adds this session to v, the checkpoint that is being built. It returns a
// Progress change if the session has to write its own record.
//
// If the session relies on checkpoints to store its progress (store.Session.Follows), v is lowered
// to the first message that the session has not finished. Messages listed in the session's own
// record do not lower v, so a slow session writes such a record to stop delaying the checkpoint for
// all other sessions.
func (pr *progressRecorder) addToCheckpointLocked(v []store.Position, now int64) *store.Change {
	const maxDelay = 5000 // milliseconds that one session may delay the checkpoint
	if !pr.out.isLive() {
		if pr.follows { // the checkpoint applies to the session until its Detach is stored
			pr.lowerToOwnLocked(v)
		}
		return nil
	}

	live := pr.out.cursors.Live()
	holds := pr.follows && pr.delaysCheckpointLocked(v)
	switch {
	case !holds:
		pr.delayingSince = 0
	case pr.delayingSince == 0:
		pr.delayingSince = now
	}

	// These conditions decide only how many records are written, and how much a crash repeats.
	// Whenever the session follows the checkpoint, lowerToOwnLocked keeps its messages safe.
	canFollow := live && !pr.follows && len(pr.out.cursors.List) > 0
	delaysTooLong := holds && now-pr.delayingSince >= maxDelay
	write := pr.stale || canFollow || delaysTooLong
	mayPostpone := !pr.follows && !pr.due
	isBusy := !live || pr.out.window.Len() > 0
	if write && mayPostpone && isBusy {
		// A device that has just reconnected has acknowledged nothing yet, so there is no progress
		// to record. By the next tick the device has usually caught up, and then needs only one
		// record.
		write, pr.due = false, true
	}

	var ch *store.Change
	if write {
		ch = pr.buildChangeLocked()
		ch.Follows = live
		pr.follows, pr.stale, pr.delayingSince = live, false, 0
	}
	if pr.follows {
		pr.lowerToOwnLocked(v)
	}
	return ch
}

// lowerToOwnLocked lowers v, which is sorted by queue, to the positions from ownPositionsLocked.
func (pr *progressRecorder) lowerToOwnLocked(v []store.Position) {
	for p := range pr.ownPositionsLocked() {
		if i, found := findQueue(v, p.Queue); found {
			v[i].Offset = min(v[i].Offset, p.Offset)
		}
	}
}

// delaysCheckpointLocked reports whether lowerToOwnLocked would change v.
func (pr *progressRecorder) delaysCheckpointLocked(v []store.Position) bool {
	for p := range pr.ownPositionsLocked() {
		if i, found := findQueue(v, p.Queue); found && p.Offset < v[i].Offset {
			return true
		}
	}
	return false
}

// ownPositionsLocked yields the positions that the session still needs and that are not recorded in
// the store. These are its catch-up cursors, and the in-flight messages sent since its last
// Progress record.
func (pr *progressRecorder) ownPositionsLocked() iter.Seq[store.Position] {
	return func(yield func(store.Position) bool) {
		for _, p := range pr.out.cursors.List {
			if !p.Live && !yield(store.Position{Queue: p.Queue, Offset: p.Next}) {
				return
			}
		}
		for e := range pr.out.window.All() {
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

// buildChangeLocked returns a Progress change with the session's cursors and in-flight QoS 1
// messages, and marks those messages as recorded.
func (pr *progressRecorder) buildChangeLocked() *store.Change {
	ch := &store.Change{
		Kind: store.Progress, Client: pr.out.id, Follows: pr.follows,
		Cursor: pr.out.cursors.Positions(pr.out.env.opts.Router.Done),
	}

	// the first message that is read again, by inflight.Entry.Topic
	var reread map[uint32]store.Position
	for _, e := range pr.out.window.InOrder() {
		first, isReread := reread[e.Topic]
		switch {
		case e.Group != "": // the group tracks it
		// It is not sent yet; see trackLocked. The QoS 1 copies of that first message are listed,
		// because its Send2 change may follow.
		case e.QoS == 1 && e.Topic != 0 && isReread && e.At != first:
			lowerTo(ch.Cursor, e.At)
			pr.out.window.Get(e.PacketID).Recorded = false
		case e.QoS == 1:
			ch.Inflight = append(ch.Inflight, e.Inflight)
			pr.out.window.Get(e.PacketID).Recorded = true
		case e.Retained: // the subscription's Replay flag covers it
		case !e.Recorded: // an unrecorded QoS 2 message has to be read again
			lowerTo(ch.Cursor, e.At)
			if reread == nil {
				reread = map[uint32]store.Position{}
			}
			if !isReread {
				reread[e.Topic] = e.At
			}
		}
	}

	if invariant.Enabled {
		pr.out.checkProgressLocked(ch)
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
