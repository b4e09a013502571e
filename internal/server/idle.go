package server

import (
	"runtime"
	"time"
)

// How a loop waits for input decides what a lightly loaded broker costs, because of the Go
// runtime's monitor thread. That thread normally wakes every 10 ms, or not at all in an idle
// process. Two events make it poll every 20 µs instead, up to 50 times or until the process is
// idle: taking the processor from a goroutine that has not been rescheduled for 10 ms, and the
// first system call after the process was idle. A loop therefore waits in one of two ways:
//
//   - In steady traffic, it holds its processor in epoll_wait, and yields often enough to keep it.
//     Neither event occurs, but the loop wakes about 100 times per second even without input.
//   - Otherwise, it parks in Go's poller. The monitor then polls only while there is work.
//
// These details of the runtime affect only the cost. TestWakeUps in tests/limits checks it.

const (
	// maxHold is how long after a yield a loop may still be waiting with its processor.
	maxHold = 9 * time.Millisecond
	// yieldAfter is the time after which a loop that is awake anyway yields, so that it does not
	// have to wake up for that.
	yieldAfter = 4 * time.Millisecond

	// steadyEvents per trafficPeriod is the rate at which holding and parking cost about the same.
	// It corresponds to 60 QoS 1 messages per second.
	steadyEvents  = 12
	trafficPeriod = 100 * time.Millisecond

	// busyEvents is the size of a turn after which more input is probably waiting already.
	busyEvents = 8
)

// traffic decides once per trafficPeriod whether events arrive steadily.
type traffic struct {
	since  time.Time
	events int64
	steady bool
}

func (t *traffic) add(now time.Time, events int) {
	t.events += int64(events)
	if elapsed := now.Sub(t.since); elapsed >= trafficPeriod {
		t.steady = t.events >= int64(elapsed/(trafficPeriod/steadyEvents))
		t.since, t.events = now, 0
	}
}

// noteTraffic counts the events of a turn, and reports whether idle loops should hold their
// processors instead of parking.
func (g *loopGroup) noteTraffic(now time.Time, events int) (hold bool) {
	if !g.mayHold {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	wasSteady := g.traffic.steady
	g.traffic.add(now, events)
	if g.traffic.steady != wasSteady {
		g.poller.allowParking(!g.traffic.steady)
	}
	return g.traffic.steady
}

// poll collects the connections of the next turn. It waits if there is nothing to do.
func (l *loop) poll() {
	output, poller := &l.loops.output, l.group.poller
	if l.wait > 0 && output.leave() {
		time.Sleep(l.wait)
		output.join()
	}
	if l.shareInput() {
		return // A poll would consume the event that is meant to wake the other loop.
	}

	now := time.Now()
	hold := l.group.noteTraffic(now, l.polled)
	if l.polled >= busyEvents || len(l.ready) > 0 || !output.leave() {
		l.yield(now) // A busy loop would otherwise keep other goroutines waiting for 10 ms.
		l.polled = poller.poll(&l.events, 0)
	} else {
		l.polled = l.awaitEvents(now, hold)
		output.join()
	}
	poller.dispatch(&l.events, l.polled, l.handleEvent)
	l.takeSharedInput()
}

// awaitEvents waits for events and returns their number, which may be 0.
func (l *loop) awaitEvents(now time.Time, hold bool) int {
	l.group.idle.Add(1)
	defer l.group.idle.Add(-1)
	poller := l.group.poller
	if hold {
		if now.Sub(l.yieldedAt) >= yieldAfter {
			l.yield(now)
		}
		return poller.poll(&l.events, maxHold-now.Sub(l.yieldedAt))
	}

	// Parking would return at once, although other goroutines may need this processor.
	if n := poller.poll(&l.events, 0); n > 0 {
		l.yield(now)
		return n
	}
	return poller.park(&l.events)
}

func (l *loop) yield(now time.Time) {
	runtime.Gosched()
	l.yieldedAt = now
}
