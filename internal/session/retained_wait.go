package session

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// In a cluster, a replay first waits until the node's view of the retained messages has caught up.
// The client's task ends meanwhile, and the store schedules it again.
//
// Five flags of a replay say how far it has come. They are set in this order:
//
//   - routed: the subscription is in the router, so the wait may start. An earlier wait would miss
//     a message that is published before live delivery begins.
//   - extended: the wait has been repeated, which is rare; see extendWaitLocked.
//   - begun: the wait is over, and the first page is being read. The replay may now have passed any
//     topic, so it can no longer cover a late message.
//   - read: the last page has been read, so the replay no longer needs the view.
//   - unverified is set only for the replay of one late message, which starts with routed, begun
//     and read set. It still needs the view, to find out whether that message is current.
//     verifyLate clears the flag.
//
// If the view falls back after a wait, the replay keeps its flags and waits again.

// needsWaitLocked reports whether r depends on the view.
func (r *replay) needsWaitLocked() bool {
	isActive := r.routed && !r.sub.Ended
	hasToRead := !r.read || r.unverified
	return isActive && hasToRead
}

// beginWaitsLocked starts the waits of all replays at once, so that their times do not add up.
func (rd *retainedDelivery) beginWaitsLocked() {
	view, lags := rd.env.opts.Store.(store.RetainedView)
	if !lags {
		return
	}
	for _, r := range rd.replays {
		if r.wait == nil && r.needsWaitLocked() {
			r.wait = view.BeginRetainedWait(cmp.Or(r.lateTopic, r.sub.Filter), rd.schedule)
		}
	}
}

// extendWaitLocked repeats the wait of r if QoS 0 messages may have been dropped during it because
// of maxOvertaken, so that r finds them. It does so only once, because the traffic may never end.
func (rd *retainedDelivery) extendWaitLocked(r *replay) {
	mayHaveDropped := len(rd.overtaken) >= maxOvertaken
	// Once reading has begun, another wait would not bring back the topics that r has passed.
	mayRepeat := !r.begun && !r.extended
	if mayHaveDropped && mayRepeat && r.wait != nil && r.wait.IsOver() {
		r.wait, r.extended = nil, true
	}
}

// isWaitingLocked is false once the subscription has ended, because the later replays would wait
// for nothing.
func (r *replay) isWaitingLocked() bool { return r.wait != nil && !r.sub.Ended && !r.wait.IsOver() }

func (r *replay) cancelWaitLocked() {
	if r.wait != nil {
		r.wait.Cancel()
	}
}

// cancelWaitsLocked is called when the connection ends.
func (rd *retainedDelivery) cancelWaitsLocked() {
	for _, r := range rd.replays {
		r.cancelWaitLocked()
	}
}

// removeReplaysLocked removes the pending replays that match, and cancels their waits.
func (rd *retainedDelivery) removeReplaysLocked(matches func(*replay) bool) {
	rd.replays = slices.DeleteFunc(rd.replays, func(r *replay) bool {
		if !matches(r) {
			return false
		}
		r.cancelWaitLocked()
		return true
	})
}

// findPage reads the next page of r, whose wait is over.
func (rd *retainedDelivery) findPage(r *replay, maxBytes int) (recs []store.Record, next string, err error) {
	if r.wait == nil {
		return rd.env.opts.Store.FindRetained(r.sub.Filter, r.after, r.end, maxBytes)
	}
	return r.wait.Find(r.after, maxBytes)
}

// verifyLate discards the late message of r, whose wait is over, if it has been replaced. The
// client may have received its successor long ago, even on another connection.
func (rd *retainedDelivery) verifyLate(r *replay) {
	var current []byte
	recs, _, err := r.wait.Find("", 1)
	if len(recs) > 0 {
		current = recs[0].Payload
	}

	rd.mu.Lock()
	defer rd.mu.Unlock()
	switch {
	case errors.Is(err, store.ErrPending):
		r.wait = nil
	case err != nil:
		rd.endForStoreLocked(err)
	case bytes.Equal(current, r.recs[0].Payload):
		r.unverified = false
	default:
		r.unverified, r.recs = false, nil
	}
}

// coverLateLocked returns the replay of s that will find the late change of a topic, or a newer
// one, by itself. It returns nil if there is none. A lagging view reports its whole backlog as
// late.
func (rd *retainedDelivery) coverLateLocked(s *subscription, topic string) *replay {
	if _, lags := rd.env.opts.Store.(store.RetainedView); !lags {
		return nil
	}

	// SUBSCRIBE started no replay because the view had no retained messages, but it was lagging.
	if s.replayOmitted {
		s.replayOmitted = false
		r := rd.beginReplayLocked(s)
		r.routed, r.liveFrom = true, slices.Clip(s.liveFrom)
		rd.schedule()
		return r
	}

	for _, r := range rd.replays {
		// A wait that has not started yet will outlast every change that is known now.
		hasYetToRead := r.sub == s && !r.begun
		if hasYetToRead && (r.wait == nil || r.wait.Covers(topic)) {
			return r
		}
	}
	return nil
}
