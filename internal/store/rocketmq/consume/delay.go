package consume

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A session cannot see the messages that its node has not read yet, so each tailer measures how
// long they wait. It uses offsets, because the timestamps of messages come from another clock.

const (
	sightingInterval = 5 * time.Second
	maxSightings     = 64 // beyond that, the delay is understated
)

// delay tracks the oldest message that a tailer has not passed to the sink.
type delay struct {
	mu           sync.Mutex // a leaf lock
	unread       []sighting // oldest first
	failingSince time.Time
	err          error
}

// sighting is a broker offset at which the queue ended.
type sighting struct {
	at  time.Time
	end int64
}

// noteEnd records a pull response.
func (d *delay) noteEnd(now time.Time, end int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// The queue may have been truncated.
	d.unread = slices.DeleteFunc(d.unread, func(s sighting) bool { return s.end > end })
	if n := len(d.unread); n == 0 || (n < maxSightings && now.Sub(d.unread[n-1].at) >= sightingInterval) {
		d.unread = append(d.unread, sighting{now, end})
	}
}

// noteAttempt records the outcome of a poll, after which the tailer has reached the given offset.
func (d *delay) noteAttempt(began time.Time, reached int64, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unread = slices.DeleteFunc(d.unread, func(s sighting) bool { return s.end <= reached })
	if d.err == nil {
		d.failingSince = began
	}
	d.err = err
}

// oldest returns since when a message may have been waiting, or the zero time, and the last error.
func (d *delay) oldest() (since time.Time, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err != nil {
		since = d.failingSince
	}
	if len(d.unread) > 0 && (since.IsZero() || d.unread[0].at.Before(since)) {
		since = d.unread[0].at
	}
	return since, d.err
}

// ReadDelays lists the queues in which live delivery is failing or behind.
func (s *Source) ReadDelays() (all []store.ReadDelay) {
	for _, f := range s.tail.tailers() {
		since, err := f.delay.oldest()
		// Package cluster reports a missing topic. A replaced broker is expected to fail, but its
		// messages are still delivered while it works.
		isExplained := cluster.IsMissing(err) || (err != nil && s.cluster.IsReplaced(f.q.Broker))
		if !since.IsZero() && !isExplained {
			all = append(all, store.ReadDelay{Queue: f.q.Key, Topic: f.q.Name.Topic, Broker: f.q.Name.Broker, Since: since, Err: err})
		}
	}
	return all
}
