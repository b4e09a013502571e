package cluster

import (
	"sync"
	"sync/atomic"
)

// minTableSize lets the table of a small cluster get by with one allocation.
const minTableSize = 16

// Table holds a package's state for each queue or for each broker. It is indexed by Queue.Number or
// Broker.Number, and lookups take no lock. The zero value is an empty table.
type Table[T any] struct {
	mu   sync.Mutex // held while a value is added
	list atomic.Pointer[[]atomic.Pointer[T]]
}

// Find returns the value at index n, or nil if there is none yet.
func (t *Table[T]) Find(n int) *T {
	if list := t.list.Load(); list != nil && n < len(*list) {
		return (*list)[n].Load()
	}
	return nil
}

// Add returns the value at index n, calling create to make it if there is none yet.
func (t *Table[T]) Add(n int, create func() *T) *T {
	t.mu.Lock()
	defer t.mu.Unlock()

	// Readers take no lock, so a full table is replaced by a copy. Doubling keeps that rare.
	list := t.list.Load()
	if list == nil || n >= len(*list) {
		longer := make([]atomic.Pointer[T], max(minTableSize, 2*n))
		if list != nil {
			for i := range *list {
				longer[i].Store((*list)[i].Load())
			}
		}
		list = &longer
		t.list.Store(list)
	}

	value := (*list)[n].Load()
	if value == nil {
		value = create()
		(*list)[n].Store(value)
	}
	return value
}
