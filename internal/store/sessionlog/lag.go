package sessionlog

import "time"

// Lag returns how long this node's oldest record in queue q has been waiting to be read back.
func (w *writer) Lag(q int) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	l := &w.local[q]
	l.trimSent()
	if len(l.sent) == 0 {
		return 0
	}
	return w.opts.Now().Sub(l.sent[0].at)
}

// trimSent frees the oldest records if they are no longer in flight.
func (l *localQueue) trimSent() {
	for len(l.sent) > 0 && l.sent[0].ch.inFlight != l.sent[0].f {
		l.sent[0], l.sent = sentRecord{}, l.sent[1:]
	}
}
