package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
)

// RetainedView is implemented by a store whose retained messages can lag behind the acknowledged
// publishes. Retained messages must be enabled.
type RetainedView interface {
	// BeginRetainedWait starts to wait until the retained messages that match filter reflect every
	// publish that was acknowledged before the call. It does not block, and may be called under a
	// lock. ready is called at most once, on another goroutine, and must not block.
	BeginRetainedWait(filter string, ready func()) RetainedWait

	// MustPaceRetained reports whether a user's publish to a topic should call PaceRetained
	// first. Append never waits for the view, because some of its callers serve many clients.
	MustPaceRetained(topic, user string) bool
	// PaceRetained blocks for up to a few seconds, while MustPaceRetained and keepWaiting are true.
	PaceRetained(topic, user string, keepWaiting func() bool)
}

// RetainedWait is the wait of one subscription or lookup. Only Find blocks, and the other methods
// may be called under a lock and from Events.RetainedLate.
type RetainedWait interface {
	// IsOver reports whether the view has caught up, as far as its brokers can be read.
	IsOver() bool
	// Covers reports whether the wait will outlast the change of a topic that Events.RetainedLate
	// is reporting, so that Find will reflect it.
	Covers(topic string) bool
	// Find replaces Retained.FindRetained once the wait is over. It returns ErrPending if the view
	// has fallen back since. The caller then repeats the page after a new wait.
	Find(after string, maxBytes int) (recs []Record, next string, err error)
	// Cancel releases a wait that is no longer needed. It is idempotent.
	Cancel()
}

// FindRetainedAfterLag is like Retained.FindRetained, but waits for a lagging view until ctx is
// done. Retrying would not do, because each attempt waits for a later end of the log.
func FindRetainedAfterLag(ctx context.Context, s Retained, filter, after string, at []Position, maxBytes int) ([]Record, string, error) {
	recs, next, err := s.FindRetained(filter, after, at, maxBytes)
	v, lags := s.(RetainedView)
	for lags && (errors.Is(err, ErrBehind) || errors.Is(err, ErrPending)) {
		ready := make(chan struct{})
		w := v.BeginRetainedWait(filter, func() { close(ready) })
		select {
		case <-ready:
			recs, next, err = w.Find(after, maxBytes)
		case <-ctx.Done():
			w.Cancel()
			return nil, "", fmt.Errorf("%w: %w: %w", ErrUnavailable, ErrBehind, ctx.Err())
		}
	}
	return recs, next, err
}

// PaceRetained applies the backpressure of s, if it has any, to a caller that is about to append a
// retained message on a goroutine of its own.
func PaceRetained(s Retained, topic string) {
	if v, ok := s.(RetainedView); ok && v.MustPaceRetained(topic, fair.Nobody) {
		v.PaceRetained(topic, fair.Nobody, func() bool { return true })
	}
}
