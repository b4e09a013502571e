package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
)

// maxStolen is the fraction of the machine's CPU time that a measurement may lose to the
// hypervisor. A greater loss would hide the differences between many of the brokers.
const maxStolen = 0.1

// measurement is a result that contains an outcome, which shows whether it was disturbed.
type measurement interface{ metered() *outcome }

func (o *outcome) metered() *outcome { return o }

// repeatDisturbed runs a measurement until it loses at most maxStolen, up to b.attempts times. It
// returns the least disturbed attempt with the faults of all attempts, so that a repetition cannot
// hide a lost message.
func repeatDisturbed[T measurement](b *bench, run func() (T, error)) (best T, err error) {
	var faults load.Faults
	for attempt := 1; ; attempt++ {
		result, err := retryLonger(b, run)
		if err != nil {
			return result, err
		}
		latest := result.metered()
		faults.Add(latest.faults)
		if attempt == 1 || latest.stolen < best.metered().stolen {
			best = result
		}
		if latest.stolen <= maxStolen || attempt >= b.attempts {
			best.metered().faults, best.metered().attempts = faults, attempt
			return best, nil
		}
		b.progressf("repeating a measurement, because %s of the CPU time was stolen", percent(latest.stolen))
	}
}

// describeDisturbance returns a note for the report, or "" if the outcome was not disturbed.
func describeDisturbance(name string, o *outcome) string {
	if o.stolen <= maxStolen {
		return ""
	}
	return fmt.Sprintf("**Disturbed:** %s lost %s of the CPU time to the hypervisor in its best attempt of %d.",
		name, percent(o.stolen), o.attempts)
}

// retryLonger runs a measurement. If no message got through because the machine was busy, it
// retries with a longer measurement time.
func retryLonger[T any](b *bench, run func() (T, error)) (T, error) {
	defer func(original time.Duration) { b.measure = original }(b.measure)
	for {
		result, err := run()
		if !errors.Is(err, errNoProgress) || b.measure >= 2*time.Second {
			return result, err
		}
		b.measure *= 4
	}
}
