package admin

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// Two merges are at least minMergePause apart. The pause is also at least mergeCostFactor times
	// as long as the last merge took, which bounds the cost of a million retained messages.
	minMergePause   = 2 * time.Second
	mergeCostFactor = 50
	// mergeWait is how long the query that starts a merge waits for it.
	mergeWait = 50 * time.Millisecond
)

// retainedMerger copies the store's retained messages into the topic tree. It runs only while
// someone queries the tree, so it neither delays startup nor costs an unobserved node anything.
type retainedMerger struct {
	mu      sync.Mutex
	running chan struct{} // closed when the current merge ends; nil if there is none
	next    time.Time     // earliest start of the next merge; zero until the first one has ended
	err     error         // result of the last merge
	closed  bool
}

// mergeRetained starts a merge if one is due, and gives it a moment to finish.
func (a *Admin) mergeRetained() {
	m := &a.merger
	m.mu.Lock()
	if m.closed || m.running != nil || time.Now().Before(m.next) {
		m.mu.Unlock()
		return
	}
	done := make(chan struct{})
	m.running = done
	m.mu.Unlock()
	go func() {
		defer close(done)
		began := time.Now()
		err := a.opts.Topics.MergeRetained(a.listAllRetained)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.running, m.err, m.next = nil, err, time.Now().Add(max(minMergePause, mergeCostFactor*time.Since(began)))
	}()
	select {
	case <-done:
	case <-time.After(mergeWait):
	}
}

func (a *Admin) listAllRetained(add func(*store.Record, time.Time)) error {
	clock := a.clock()
	return a.eachRetained(store.AllRetained, func(page []store.Record) error {
		for i := range page {
			add(&page[i], clock.ToWall(page[i].Order.Time))
		}
		a.merger.mu.Lock()
		defer a.merger.mu.Unlock()
		if a.merger.closed {
			return store.ErrClosed
		}
		return nil
	})
}

// state reports whether the first merge is still running, and how the last one ended.
func (m *retainedMerger) state() (loading bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running != nil && m.next.IsZero(), m.err
}

// expire makes the next query start a merge.
func (m *retainedMerger) expire() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.next.IsZero() {
		m.next = time.Now()
	}
}

// close stops the current merge and waits for it.
func (m *retainedMerger) close() {
	m.mu.Lock()
	running := m.running
	m.closed = true
	m.mu.Unlock()
	if running != nil {
		<-running
	}
}
