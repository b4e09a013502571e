package limit

import "time"

const (
	// publishBurst is how much unused allowance a client can save up for a burst.
	publishBurst = time.Second
	// clockInterval is how much cost (see PublishCost) may accumulate before the clock is read
	// again.
	clockInterval = time.Millisecond
)

// PublishCost returns how much time a message of the given size uses up under the stricter of the
// two rate limits. A rate of zero means no limit.
func PublishCost(size, messagesPerSecond int, bytesPerSecond int64) (cost time.Duration) {
	// Dividing 64-bit integers is several times slower on many processors.
	const second = float64(time.Second)
	if messagesPerSecond != 0 {
		cost = time.Duration(second / float64(messagesPerSecond))
	}
	if bytesPerSecond != 0 {
		cost = max(cost, time.Duration(float64(size)*second/float64(bytesPerSecond)))
	}
	return cost
}

// Bucket is the token bucket of one publisher. It is not safe for concurrent use.
type Bucket struct {
	due       time.Time
	uncounted time.Duration // cost that has not been added to the due field yet
}

// Take counts a message and reports whether it has to wait until Due.
func (b *Bucket) Take(cost time.Duration, clock func() time.Time) (wait bool) {
	b.uncounted += cost
	if b.uncounted < clockInterval {
		return false
	}
	now := clock()
	if earliest := now.Add(-publishBurst); b.due.Before(earliest) {
		b.due = earliest
	}
	b.due, b.uncounted = b.due.Add(b.uncounted), 0
	return b.due.After(now)
}

// Due returns the time by which the messages counted so far would have been published at the
// allowed rate.
func (b *Bucket) Due() time.Time { return b.due }
