package store

import (
	"sync"
	"sync/atomic"
)

// Query describes the topics that a reader wants, in a form that lets a store skip messages that
// cannot match.
//
// A reader should use the same Query for all its pages, because the store caches the results of
// index lookups in it. Filters and Match must not change after the first Read. Concurrent calls to
// Read may share a Query if they read different queues.
type Query struct {
	// Filters are MQTT topic filters without $share. A message is wanted if one of them matches.
	Filters []string
	// Match reports whether the reader wants a topic. The store uses Filters only to narrow down
	// the candidates, and then calls Match for the topic of each candidate.
	Match func(topic string) bool
	// Ready, if not nil, lets Read return ErrPending instead of waiting for the store to index a
	// backlog. The store then calls Ready, on any goroutine, when Read can make progress.
	Ready func()

	once     sync.Once
	state    any
	canceled atomic.Bool
}

// State returns the private state that the store attaches to q. The first call creates it.
func (q *Query) State(create func() any) any {
	q.once.Do(func() { q.state = create() })
	return q.state
}

// Cancel tells the store that the reader will not use q again, so the store may stop indexing for
// it. If a Read has returned ErrPending, the store must still call Ready, because the reader waits
// for that call before it reads the queue with another Query.
func (q *Query) Cancel() { q.canceled.Store(true) }

// IsCanceled reports whether Cancel was called.
func (q *Query) IsCanceled() bool { return q.canceled.Load() }
