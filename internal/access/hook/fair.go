package hook

import (
	"container/list"
	"context"
	"sync"
)

// fairLimiter bounds the concurrent requests to a server, and keeps one client's slow requests from
// delaying other clients.
//
// Clients form groups, by user or by address. A group may start a request only while it has fewer
// requests in flight than there are free slots. So one busy group takes half of the slots, two take
// a third each, and room remains for a newcomer. Waiting groups are served round-robin. A client
// waits for at most one request per filter of its current packet, so the number of connections
// bounds the number of waiters.
type fairLimiter struct {
	mu      sync.Mutex
	free    int
	groups  map[string]*group
	waiting list.List // of *group, in round-robin order
}

type group struct {
	name     string
	inFlight int
	waiters  list.List     // of chan struct{}
	turn     *list.Element // in fairLimiter.waiting, if there are waiters
}

func newFairLimiter(slots int) *fairLimiter {
	return &fairLimiter{free: slots, groups: map[string]*group{}}
}

// acquire waits for a slot until ctx ends. If it succeeds, the caller must call release.
func (l *fairLimiter) acquire(ctx context.Context, name string) (*group, error) {
	l.mu.Lock()
	g := l.groups[name]
	if g == nil {
		g = &group{name: name}
		l.groups[name] = g
	}
	hasWaiters := g.turn != nil
	if !hasWaiters && g.inFlight < l.free {
		g.inFlight++
		l.free--
		l.mu.Unlock()
		return g, nil
	}

	granted := make(chan struct{})
	waiter := g.waiters.PushBack(granted)
	if !hasWaiters {
		g.turn = l.waiting.PushBack(g)
	}
	l.mu.Unlock()

	select {
	case <-granted:
		return g, nil
	case <-ctx.Done():
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-granted: // just as ctx ended; the caller will not release this slot
		l.releaseLocked(g)
	default:
		g.waiters.Remove(waiter)
		l.removeIdleLocked(g)
	}
	return nil, ctx.Err()
}

func (l *fairLimiter) release(g *group) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked(g)
}

func (l *fairLimiter) releaseLocked(g *group) {
	g.inFlight--
	l.free++
	l.removeIdleLocked(g)

	// Only groups with requests in flight are skipped, so the loop is bounded by the slots.
	for turn := l.waiting.Front(); turn != nil && l.free > 0; {
		next := turn.Value.(*group)
		if next.inFlight >= l.free {
			turn = turn.Next()
			continue
		}

		next.inFlight++
		l.free--
		close(next.waiters.Remove(next.waiters.Front()).(chan struct{}))
		l.waiting.MoveToBack(turn) // or a group with many waiters would take every freed slot
		l.removeIdleLocked(next)

		// One release can start two requests: one of another group, and one of g, which now has
		// fewer in flight. The list has changed, so the search starts over.
		turn = l.waiting.Front()
	}
}

func (l *fairLimiter) removeIdleLocked(g *group) {
	if g.waiters.Len() > 0 {
		return
	}
	if g.turn != nil {
		l.waiting.Remove(g.turn)
		g.turn = nil
	}
	if g.inFlight == 0 {
		delete(l.groups, g.name)
	}
}
