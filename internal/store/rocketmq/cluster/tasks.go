package cluster

import (
	"sync"
)

// Tasks tracks the goroutines of a store. Unlike sync.WaitGroup, it allows a goroutine to be
// started while Wait is waiting for the last one to exit. This is necessary because a broker
// response can start a goroutine at any time. The zero value is ready to use.
type Tasks struct {
	mu   sync.Mutex
	n    int
	none chan struct{} // closed when n reaches 0; nil if there is no waiter
}

// Go runs f on a new goroutine.
func (t *Tasks) Go(f func()) {
	t.mu.Lock()
	t.n++
	t.mu.Unlock()
	go func() {
		defer t.end()
		f()
	}()
}

func (t *Tasks) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.n--
	if t.n == 0 && t.none != nil {
		close(t.none)
		t.none = nil
	}
}

// Wait blocks until no goroutine is running.
func (t *Tasks) Wait() {
	t.mu.Lock()
	if t.n == 0 {
		t.mu.Unlock()
		return
	}
	if t.none == nil {
		t.none = make(chan struct{})
	}
	none := t.none
	t.mu.Unlock()
	<-none
}
