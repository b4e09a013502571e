package sessionlog

import (
	"bytes"
	"sync"
	"time"
)

// lastHeartbeats holds this node's latest heartbeat for each queue, so that it can be repeated
// while no newer one is appended. A repeated heartbeat is rejected, but still shows other nodes
// that this node is alive (txn.applyHeartbeat).
type lastHeartbeats struct {
	mu      sync.Mutex // no other lock is acquired while it is held
	byQueue []lastHeartbeat
}

type lastHeartbeat struct {
	record     []byte // nil if there is nothing to repeat
	appendedAt time.Time
}

func (s *lastHeartbeats) set(q int, heartbeat []byte, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byQueue[q] = lastHeartbeat{heartbeat, now}
}

// takeDue returns a copy of queue q's heartbeat, and updates its append time. It returns nil if
// there is no heartbeat, or if the heartbeat was last appended after the cutoff (before).
func (s *lastHeartbeats) takeDue(q int, before, now time.Time) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byQueue[q].record == nil || s.byQueue[q].appendedAt.After(before) {
		return nil
	}
	s.byQueue[q].appendedAt = now
	return bytes.Clone(s.byQueue[q].record)
}

// RepeatHeartbeats appends the last heartbeat again to each queue in which this node has not
// appended one for two heartbeat intervals. The heartbeat may have been lost, or the node may be
// too busy to read it back. Tick calls RepeatHeartbeats, but a dedicated goroutine should call it
// too, because Tick blocks while a queue is being read.
func (w *writer) RepeatHeartbeats() {
	now := w.opts.Now()
	for q := range w.opts.Queues {
		if heartbeat := w.lastHeartbeats.takeDue(q, now.Add(-2*w.opts.HeartbeatInterval), now); heartbeat != nil {
			w.stats.Appended.Add(1)
			w.opts.Log.Append(q, heartbeat)
		}
	}
}
