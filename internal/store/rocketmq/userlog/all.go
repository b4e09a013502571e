package userlog

import (
	"context"
	"errors"
	"math"
	"time"
)

// stragglerTimeout is how long a call waits for the other brokers once one has answered.
const stragglerTimeout = 500 * time.Millisecond

// onAll calls f for all items concurrently, and succeeds if one call does. It then waits for the
// items that are not known to be failing, but no longer than linger. f must end with its context.
// all reports whether every call has succeeded.
func onAll[T any](
	ctx context.Context, items []T, linger time.Duration, failing func(T) bool, f func(context.Context, T) error,
) (all bool, err error) {
	type result struct {
		awaited bool
		err     error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, pending := make(chan result), 0
	for _, item := range items {
		awaited := !failing(item)
		if awaited {
			pending++
		}
		go func() { results <- result{awaited, f(ctx, item)} }()
	}
	err, timer := errors.New("no broker is available"), time.AfterFunc(math.MaxInt64, cancel)
	defer timer.Stop()
	all = len(items) > 0
	for range items {
		r := <-results
		all = all && r.err == nil
		if r.awaited {
			pending--
		}
		if err != nil {
			err = r.err
			if err == nil {
				timer.Reset(linger)
			}
		}
		if err == nil && pending == 0 {
			cancel()
		}
	}
	return all, err
}
