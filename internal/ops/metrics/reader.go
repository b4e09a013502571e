package metrics

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// readingTimeout is half of Prometheus's default scrape timeout.
const readingTimeout = 5 * time.Second

// reader reads a node's state for scrapes. That takes the locks of all components, and cannot be
// canceled. It therefore runs on a goroutine of its own, which all scrapes share until it returns.
type reader struct {
	snapshot func() *Snapshot
	problems func(*Snapshot) []health.Problem // may be nil

	mu      sync.Mutex
	current *reading // nil if none is running
}

type reading struct {
	over     <-chan struct{} // closed when the reading is complete or has timed out
	snapshot atomic.Pointer[Snapshot]
	problems atomic.Pointer[[]string]
}

// read returns a snapshot, which may be nil, and the distinct names of the node's problems.
func (r *reader) read() (s *Snapshot, problems []string) {
	current := r.join()
	<-current.over
	if names := current.problems.Load(); names != nil {
		return current.snapshot.Load(), *names
	}
	return current.snapshot.Load(), []string{health.NodeStuck.Name}
}

// join returns the running reading, or starts one.
func (r *reader) join() *reading {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current == nil {
		ctx, finish := context.WithTimeout(context.Background(), readingTimeout)
		r.current = &reading{over: ctx.Done()}
		go r.fill(r.current, finish)
	}
	return r.current
}

func (r *reader) fill(into *reading, finish func()) {
	defer finish()
	s := r.snapshot()
	into.snapshot.Store(s)
	var names []string
	if r.problems != nil {
		for _, p := range r.problems(s) {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	into.problems.Store(new(slices.Compact(names)))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = nil
}
