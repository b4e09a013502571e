package rocketmqtest

import (
	"context"
	"time"
)

const pollInterval = 10 * time.Millisecond

// poll calls the given function repeatedly until it returns true or an error, or until ctx is done.
func poll(ctx context.Context, done func() (bool, error)) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
