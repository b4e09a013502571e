package changelog

import (
	"bytes"
	"sync"
	"time"
)

// signs are this node's last beats, which it repeats while no newer one is appended. Other nodes learn from a repeated beat that this node lives (txn.applyHeartbeat).
type signs struct {
	mu sync.Mutex // nothing else is locked while it is held
	of []sign     // by queue
}

type sign struct {
	beat     []byte // nil: there is nothing to repeat
	appended time.Time
}

func (s *signs) set(q int, beat []byte, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.of[q] = sign{beat, now}
}

// takeDue returns a copy of the beat of queue q when it was appended before the time given.
func (s *signs) takeDue(q int, before, now time.Time) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of[q].beat == nil || s.of[q].appended.After(before) {
		return nil
	}
	s.of[q].appended = now
	return bytes.Clone(s.of[q].beat)
}

// RepeatBeats appends the last beat again to each queue that has had none of this node for two beats' time: the beat may be lost, or this node is busy with
// what it reads. Tick calls it, and so should a goroutine that does nothing else: Tick waits for whoever reads a queue.
func (c *Changelog) RepeatBeats() {
	now := c.opts.Now()
	for q := range c.queues {
		if beat := c.signs.takeDue(q, now.Add(-2*c.opts.Beat), now); beat != nil {
			c.stats.Appended.Add(1)
			c.opts.Log.Append(q, beat)
		}
	}
}
