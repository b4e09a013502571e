package retain

import (
	"context"
	"slices"
	"sync"
)

// pendingSet tracks operations that have begun but not ended. A waiter waits only for the
// operations that had begun when it started waiting, and not for later ones. The zero value is
// ready to use.
type pendingSet struct {
	mu sync.Mutex
	// The generation that new operations join; nil if none has begun since the last wait.
	current *generation
	sealed  []*generation // earlier generations that still have pending operations
}

// generation counts the operations that began between two waits.
type generation struct {
	n    int           // guarded by pendingSet.mu
	done chan struct{} // closed when the generation is sealed and n reaches 0
}

// begin registers an operation. The caller must pass the result to end.
func (u *pendingSet) begin() *generation {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.current == nil {
		u.current = &generation{done: make(chan struct{})}
	}
	u.current.n++
	return u.current
}

func (u *pendingSet) end(s *generation) {
	u.mu.Lock()
	defer u.mu.Unlock()
	s.n--
	if s.n > 0 || s == u.current {
		return
	}
	close(s.done)
	u.sealed = slices.DeleteFunc(u.sealed, func(o *generation) bool { return o == s })
}

// wait blocks until all operations that have begun so far have ended, or until ctx is done.
func (u *pendingSet) wait(ctx context.Context) error {
	u.mu.Lock()
	if s := u.current; s != nil && s.n > 0 {
		u.sealed = append(u.sealed, s)
		u.current = nil
	}
	open := slices.Clone(u.sealed)
	u.mu.Unlock()
	for _, s := range open {
		select {
		case <-s.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
