package produce

import (
	"sync"
	"sync/atomic"
)

// gate keeps order when messages move to another queue. While it is shut, Options.Place may begin to give other
// answers, and waiting messages move to the new queues. A message that is published meanwhile must not get there first.
// So a publish asks for the epoch, then for its queue. The outbox takes it only if, under the outbox's lock, the epoch
// is still the same. Then either the move finds the message in the old outbox, or the message finds the moved ones in
// the new outbox.
//
// A move holds the gate like a lock, and may wait for the network and the changelog meanwhile. For a publish the gate
// is one atomic read.
type gate struct {
	n          atomic.Uint64 // odd while it is shut
	beforeWait func()

	mu     sync.Mutex
	change sync.Cond
	inside int
}

func (g *gate) init(beforeWait func()) { g.change.L, g.beforeWait = &g.mu, beforeWait }

// epoch waits until the gate is open. It returns a number that changes when the gate is shut.
func (g *gate) epoch() uint64 {
	if n := g.n.Load(); n&1 == 0 {
		return n
	}
	g.beforeWait()
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.n.Load()&1 == 1 {
		g.change.Wait()
	}
	return g.n.Load()
}

// is reports whether the gate has stayed open since epoch.
func (g *gate) is(epoch uint64) bool { return g.n.Load() == epoch }

// enter keeps the gate open until leave. It returns false if the gate was shut since epoch.
func (g *gate) enter(epoch uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.n.Load() != epoch {
		return false
	}
	g.inside++
	return true
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	g.change.Broadcast()
}

// shut waits for other moves, and for those who have entered.
func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.n.Load()&1 == 1 {
		g.change.Wait()
	}
	g.n.Add(1)
	for g.inside > 0 {
		g.change.Wait()
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.n.Add(1)
	g.change.Broadcast()
}
