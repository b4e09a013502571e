package sessionlog

import "time"

// outageGrace is the extra time that other nodes get to return after an outage of a queue.
type outageGrace struct {
	notedAt time.Time // when the queue was last unavailable
	extra   time.Duration
}

// NoteOutage reports that this node cannot use queue q right now, and that other nodes may regain
// access up to skew later than this one. It should be called before each Tick during the outage.
func (c *Core) NoteOutage(q int, skew time.Duration) {
	qu := &c.queues[q]
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	qu.grace = outageGrace{c.opts.Now(), skew}
}

// timeoutOfLocked returns how long a node may be silent before it is fenced. A node that has sent
// heartbeats since the last outage has the normal timeout again. The first moments after the outage
// do not count, because old heartbeats are read then. The extra time does not accumulate, so
// repeated outages cannot keep a dead node alive. readMu must be held.
func (qu *queue) timeoutOfLocked(p *peer) time.Duration {
	if p.lastSeen.Sub(qu.grace.notedAt) < qu.opts.FenceAfter {
		return qu.opts.FenceAfter + qu.grace.extra
	}
	return qu.opts.FenceAfter
}
