package produce

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// A broker acknowledges a message once it is in the commit log. A single dispatcher thread then
// makes the messages of all topics readable, in order. Publishers can get a minute ahead of that
// thread. The session log, which CONNECTs and heartbeats depend on, then also lags by a minute.
//
// The producer therefore keeps a window for each broker, similar to TCP's congestion window. It
// limits the number of messages that are acknowledged but not known to be readable. A probe polls
// the end offset of a queue until the newest acknowledged message is readable. The window shrinks
// when a probe is slow, and publishers wait while the window is full.

const (
	minWindow   = 2 << 10 // window sizes are in messages
	firstWindow = 16 << 10
	maxWindow   = 64 << 10

	// The window shrinks when a probe takes longer than targetLag, and grows when a probe takes
	// less than half as long.
	targetLag = 400 * time.Millisecond
	// probeTimeout limits the duration of a probe, so that publishers still make progress when
	// other producers cause the lag.
	probeTimeout = 2 * time.Second

	minProbePoll = 2 * time.Millisecond
	maxProbePoll = 25 * time.Millisecond
)

// dispatchWindow limits how far this node can run ahead of one broker's dispatcher.
type dispatchWindow struct {
	producer *Producer
	full     atomic.Bool // lets publishers skip the lock while the window has room

	mu      sync.Mutex
	opened  sync.Cond
	size    int64
	unread  int64          // acknowledged messages that are not known to be readable
	newest  *cluster.Queue // queue of the newest such message
	end     int64          // broker offset just after that message
	probing bool
}

// windowOf returns the window of a broker.
func (p *Producer) windowOf(b *cluster.Broker) *dispatchWindow {
	return p.windows.Add(b.Number, func() *dispatchWindow {
		w := &dispatchWindow{producer: p, size: firstWindow}
		w.opened.L = &w.mu
		return w
	})
}

// await blocks while the window is full, which lasts for two probes at most.
func (w *dispatchWindow) await() {
	if !w.full.Load() {
		return
	}
	w.producer.stats.DispatchWaits.Add(1)
	w.producer.cluster.BeforeWait()
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.full.Load() {
		w.opened.Wait()
	}
}

// noteAcked records that the broker has acknowledged n more messages in q. end is the broker offset
// just after the last of them.
func (w *dispatchWindow) noteAcked(q *cluster.Queue, end, n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unread, w.newest, w.end = w.unread+n, q, end
	w.updateLocked()
}

// updateLocked blocks or unblocks publishers depending on whether the window is full. It starts a
// probe once a quarter of the window is in use.
func (w *dispatchWindow) updateLocked() {
	// Two probes would cover the same messages, and probed would subtract them twice.
	needsProbe := !w.probing && w.unread >= w.size/4
	if needsProbe {
		w.probing = true
		q, end, covered := w.newest, w.end, w.unread
		w.producer.cluster.Tasks.Go(func() { w.probed(covered, w.probe(q, end)) })
	}

	isFull := w.unread >= w.size
	wasFull := w.full.Swap(isFull)
	if wasFull && !isFull {
		w.opened.Broadcast()
	}
}

// probe measures how long it takes for q to become readable up to the given broker offset. It
// returns early if the broker does not respond, because the send requests will detect that failure
// anyway.
func (w *dispatchWindow) probe(q *cluster.Queue, end int64) time.Duration {
	c, began := w.producer.cluster, time.Now()
	ctx, cancel := context.WithTimeout(c.Context, probeTimeout)
	defer cancel()
	for poll := minProbePoll; ; poll = min(2*poll, maxProbePoll) {
		readable, err := c.Client.MaxOffset(ctx, q.Broker.Addr(), q.Name.Topic, q.Name.ID)
		if err != nil || readable >= end {
			return time.Since(began)
		}
		syncutil.Sleep(ctx, poll)
	}
}

func (w *dispatchWindow) probed(covered int64, lag time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case lag > targetLag:
		w.size = max(w.size/2, minWindow)
	case lag < targetLag/2:
		w.size = min(w.size+w.size/8, maxWindow)
	}
	w.unread, w.probing = w.unread-covered, false
	w.updateLocked()
}
