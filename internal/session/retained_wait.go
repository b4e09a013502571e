package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// In a cluster, a replay first waits until the node's view of the retained messages has caught up.
// The client's task ends meanwhile, and the store schedules it again.

// needsWaitLocked reports whether r depends on the view. A late message does until the view has
// caught up for its subscription, because a later record may have replaced it long ago.
func (r *replay) needsWaitLocked() bool {
	return r.routed && !r.sub.Ended && (!r.read || (r.late && !r.sub.sawView))
}

// beginWaitsLocked starts the waits of all replays at once, so that their times do not add up.
func (rd *retainedDelivery) beginWaitsLocked() {
	view, lags := rd.env.opts.Store.(store.RetainedView)
	if !lags {
		return
	}
	for _, r := range rd.replays {
		if r.wait == nil && r.needsWaitLocked() {
			r.wait = view.BeginRetainedWait(r.sub.Filter, rd.schedule)
		}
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

// coverLateLocked returns the first replay of s if that will find the late change of a
// topic, or a newer one, by itself. A lagging view reports its whole backlog as late.
func (rd *retainedDelivery) coverLateLocked(s *subscription, topic string) *replay {
	if _, lags := rd.env.opts.Store.(store.RetainedView); !lags || s.sawView {
		return nil
	}
	if i := slices.IndexFunc(rd.replays, func(r *replay) bool { return r.sub == s }); i >= 0 {
		if r := rd.replays[i]; !r.read && (r.wait == nil || r.wait.Covers(topic)) {
			return r
		}
		return nil
	}
	if s.liveFrom == nil { // for example, an earlier connection has had the replay
		return nil
	}

	// SUBSCRIBE omitted the replay, because the store knew of no retained message.
	r := rd.beginReplayLocked(s)
	r.routed, r.liveFrom = true, slices.Clip(s.liveFrom)
	rd.schedule()
	return r
}
