package notes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Stragglers says how OnAll treats the remaining calls once one has succeeded. The zero value waits
// for all of them.
type Stragglers struct {
	Timeout time.Duration             // how long they may still take
	Ignore  func(*cluster.Queue) bool // selects the queues that are not worth waiting for
}

// OnAll calls f for all queues concurrently, and waits until the calls have returned. It ends the
// stragglers by canceling their context.
func OnAll(ctx context.Context, queues []*cluster.Queue, s Stragglers, f func(context.Context, *cluster.Queue) error) Results {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type call struct {
		awaited bool
		err     error
	}
	returned, pending := make(chan call), 0
	for _, q := range queues {
		awaited := s.Ignore == nil || !s.Ignore(q)
		if awaited {
			pending++
		}
		go func() { returned <- call{awaited, f(ctx, q)} }()
	}

	timeout := time.AfterFunc(Never, cancel)
	defer timeout.Stop()
	var results Results
	for range queues {
		c := <-returned
		if c.err == nil && !results.hasSuccess() {
			timeout.Reset(cmp.Or(s.Timeout, Never))
		}
		results = append(results, c.err)

		if c.awaited {
			pending--
		}
		if pending == 0 && results.hasSuccess() {
			cancel()
		}
	}
	return results
}

// Results holds the outcome of one call per queue, in the order in which the calls returned.
type Results []error

func (r Results) hasSuccess() bool { return slices.Contains(r, nil) }

// AllSucceeded reports whether there was a call, and none has failed.
func (r Results) AllSucceeded() bool { return len(r) > 0 && cmp.Or(r...) == nil }

// Err returns nil if a call has succeeded, and otherwise the last error.
func (r Results) Err() error {
	switch {
	case r.hasSuccess():
		return nil
	case len(r) == 0:
		return errors.New("no broker is available")
	}
	return r[len(r)-1]
}

// writeError is like Err for writes to a topic, but reports the errors of all brokers.
func (r Results) writeError(topic string) error {
	if r.hasSuccess() {
		return nil
	}
	return errors.Join(fmt.Errorf("no broker accepts writes to %s: %w", topic, store.ErrUnavailable), errors.Join(r...))
}
