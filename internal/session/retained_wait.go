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

// needsWaitLocked reports whether r depends on the view.
func (r *replay) needsWaitLocked() bool {
	return r.routed && !r.sub.Ended && (!r.read || r.unverified)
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
	if len(rd.overtaken) >= maxOvertaken && !r.begun && !r.extended && r.wait != nil && r.wait.IsOver() {
		r.wait, r.extended = nil, true
	}
}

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
	if s.replayOmitted {
		s.replayOmitted = false
		r := rd.beginReplayLocked(s)
		r.routed, r.liveFrom = true, slices.Clip(s.liveFrom)
		rd.schedule()
		return r
	}

	for _, r := range rd.replays {
		if r.sub == s && !r.begun && (r.wait == nil || r.wait.Covers(topic)) {
			return r
		}
	}
	return nil
}
