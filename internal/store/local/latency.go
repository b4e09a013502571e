package local

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// The disk is slow while an operation has been running for slowOperation. A healthy SD card
	// does that now and then, so the state lasts, and is logged, only once such operations add up
	// to slowTotal. It then ends slowHold after the last one, which takes no further write.
	slowOperation = time.Second
	slowTotal     = 3 * time.Second
	slowHold      = 30 * time.Second
	// stalledOperation is less than the 30 s for which most client libraries wait for CONNACK.
	stalledOperation = 15 * time.Second
)

// diskOperation is a kind of I/O that clients wait for. At most one of each kind runs at a time.
// Flushes and compactions are not timed, because their duration depends on their size. If they fall
// behind, they delay updatingView.
type diskOperation int

const (
	committing diskOperation = iota // writing a batch, or starting a segment
	updatingView
	syncing // part of committing, unless Options.NoSync is set
	diskOperations
)

// latency times disk operations, including those that have not returned.
type latency struct {
	epoch time.Time
	began [diskOperations]atomic.Int64 // a result of now, or 0 if the operation is not running

	mu sync.Mutex
	// The current series of slow operations: their total and longest duration, and when the last
	// one ended.
	total, longest, ended time.Duration
}

// now reads the monotonic clock. The result is never 0.
func (l *latency) now() time.Duration { return time.Since(l.epoch) + 1 }

// begin returns op, for use in "defer l.end(l.begin(op))".
func (l *latency) begin(op diskOperation) diskOperation {
	l.began[op].Store(int64(l.now()))
	return op
}

func (l *latency) end(op diskOperation) {
	now := l.now()
	if took := now - time.Duration(l.began[op].Load()); took >= slowOperation {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.total, l.longest = l.seriesLocked(now, took)
		l.ended = now
	}
	l.began[op].Store(0)
}

// seriesLocked returns the current series, extended by an operation that has run until now.
func (l *latency) seriesLocked(now, took time.Duration) (total, longest time.Duration) {
	if now-took-l.ended > slowHold {
		return took, took
	}
	return l.total + min(took, now-l.ended), max(l.longest, took) // operations overlap
}

// measure returns the speed of the disk, and the series of slow operations that shows it.
func (l *latency) measure() (speed store.DiskSpeed, total, longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, running := l.now(), time.Duration(0)
	for op := range diskOperations {
		began := time.Duration(l.began[op].Load())
		if began == 0 || now-began < slowOperation {
			continue
		}
		// Messages are still accepted during a sync in the background.
		running = max(running, now-began)
		if now-began >= stalledOperation && op != syncing {
			return store.DiskStalled, running, running
		}
	}
	total, longest = l.seriesLocked(now, running)
	if running > 0 || total >= slowTotal {
		speed = store.DiskSlow
	}
	return speed, total, longest
}

// DiskSpeed reports whether the disk keeps clients waiting. It never blocks.
func (s *Store) DiskSpeed() store.DiskSpeed {
	speed, _, _ := s.latency.measure()
	return speed
}

// SlowDisk returns the problem of a slow disk, or nil. It is critical if the disk has stalled.
func (s *Store) SlowDisk() *health.Problem {
	speed, total, longest := s.latency.measure()
	if total < slowTotal {
		return nil
	}
	longest = longest.Round(100 * time.Millisecond)
	p := health.SlowDisk.New(fmt.Sprintf("the disk is slow: a write or sync has taken %v", longest))
	if speed == store.DiskStalled {
		p.Text = fmt.Sprintf("the disk has stalled: a write or sync has not returned for %v", longest)
		p.Critical = true
	}
	return &p
}

// logSlowDisk logs when the problem begins and ends. It has a goroutine of its own, because all the
// others use the disk.
func (s *Store) logSlowDisk() {
	tick := syncutil.NewTicker(slowOperation)
	defer tick.Stop()
	for logged := store.DiskNormal; ; {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		switch speed, total, longest := s.latency.measure(); {
		case total >= slowTotal && speed > logged:
			logged = speed
			s.log.Warn("the disk is slow", "dir", s.opts.Dir, "waited", longest.Round(time.Millisecond),
				"stalled", speed == store.DiskStalled, "hint", health.SlowDisk.Hint)
		case speed == store.DiskNormal && logged != speed:
			logged = speed
			s.log.Info("the disk has had no more slow writes", "dir", s.opts.Dir)
		}
	}
}
