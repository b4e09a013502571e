package produce

import (
	"sync"
	"sync/atomic"
)

// gate preserves message order while messages move to another queue. While the gate is closed,
// Options.SelectQueue may start to return different queues, and pending messages move to those
// queues. A message that is published in the meantime must not reach its new queue ahead of them.
//
// A publish therefore reads the gate's epoch before it selects its queue. The outbox checks the
// epoch again under its own lock, and accepts the message only if the epoch is unchanged. As a
// result, either the move finds the message in the old outbox, or the message is queued after the
// moved ones in the new outbox.
//
// A move holds the gate like a lock, and may wait for the network or the session log while it does.
// For a publish, the gate costs one atomic read.
type gate struct {
	n          atomic.Uint64 // the epoch, which is odd while the gate is closed
	beforeWait func()

	mu     sync.Mutex
	change sync.Cond
	inside int
}

func (p *gate) init(beforeWait func()) { p.change.L, p.beforeWait = &p.mu, beforeWait }

// epoch waits until the gate is open, and returns a number that changes when the gate closes.
func (p *gate) epoch() uint64 {
	if n := p.n.Load(); n&1 == 0 {
		return n
	}
	p.beforeWait()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.n.Load()&1 == 1 {
		p.change.Wait()
	}
	return p.n.Load()
}

// openSince reports whether the gate has stayed open since epoch was read.
func (p *gate) openSince(epoch uint64) bool { return p.n.Load() == epoch }

// enter keeps the gate open until leave is called. It returns false if the gate has closed since
// epoch was read.
func (p *gate) enter(epoch uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.n.Load() != epoch {
		return false
	}
	p.inside++
	return true
}

func (p *gate) leave() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inside--
	p.change.Broadcast()
}

// close closes the gate. It waits for any other move to finish, and for all goroutines that have
// entered to leave.
func (p *gate) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.n.Load()&1 == 1 {
		p.change.Wait()
	}
	p.n.Add(1)
	for p.inside > 0 {
		p.change.Wait()
	}
}

func (p *gate) open() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.n.Add(1)
	p.change.Broadcast()
}
