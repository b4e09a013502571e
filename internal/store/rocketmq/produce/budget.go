package produce

import (
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Budget is a weighted semaphore of bytes. A goroutine that needs more bytes than are available
// waits. Waiters are served in FIFO order, so small messages cannot starve a large one. When there
// are no waiters, acquiring takes a single atomic operation.
type Budget struct {
	beforeWait func()

	capacity int64
	used     atomic.Int64

	queued  atomic.Int32  // len(waiters)
	closing atomic.Bool   // whether Budget.close has been called
	idle    chan struct{} // closed once the budget is closed and all bytes are released

	mu      sync.Mutex
	waiters []budgetWaiter // in FIFO order
	drained bool           // whether idle has been closed
}

type budgetWaiter struct {
	n  int64
	ok chan error // capacity 1
}

// Init sets the capacity and the function that Acquire calls before it blocks. It must be called
// before any other method.
func (b *Budget) Init(upper int64, beforeWait func()) {
	b.capacity, b.beforeWait = upper, beforeWait
	b.idle = make(chan struct{})
}

// Acquire takes n bytes from the budget, blocking until they are available. If no bytes are in use,
// it succeeds even if n exceeds the capacity. After the budget is closed, it returns
// store.ErrClosed.
func (b *Budget) Acquire(n int64) error {
	if b.closing.Load() {
		return store.ErrClosed
	}
	if b.queued.Load() == 0 && b.try(n) {
		return nil
	}

	b.beforeWait()
	t := budgetWaiter{n: n, ok: make(chan error, 1)}
	b.mu.Lock()
	b.waiters = append(b.waiters, t)
	// Bytes that were released since the first attempt have woken nobody, so try again. Increment
	// the waiter count before that, because Release checks the count after it frees bytes.
	b.queued.Add(1)
	b.grantLocked()
	b.mu.Unlock()
	return <-t.ok
}

func (b *Budget) try(n int64) bool {
	for {
		used := b.used.Load()
		if used+n > b.capacity && used > 0 {
			return false
		}
		if b.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// Release returns n bytes to the budget.
func (b *Budget) Release(n int64) {
	b.used.Add(-n)
	if b.queued.Load() > 0 || b.closing.Load() {
		b.mu.Lock()
		b.grantLocked()
		b.mu.Unlock()
	}
}

// grantLocked serves waiters in order for as long as there are enough free bytes.
func (b *Budget) grantLocked() {
	n := 0
	for _, t := range b.waiters {
		closing := b.closing.Load()
		if !closing && !b.try(t.n) {
			break
		}
		n++
		if closing {
			t.ok <- store.ErrClosed
		} else {
			t.ok <- nil
		}
	}

	b.waiters = b.waiters[n:]
	b.queued.Add(int32(-n))
	if len(b.waiters) == 0 {
		b.waiters = nil
	}

	// An open budget can be unused for a moment. A closed one can get here again, for example
	// through an Acquire that has raced with close.
	isIdle := b.closing.Load() && b.used.Load() == 0
	if isIdle && !b.drained {
		b.drained = true
		close(b.idle)
	}
}

// close fails all current and future calls to Acquire.
func (b *Budget) close() {
	b.closing.Store(true)
	b.mu.Lock()
	b.grantLocked()
	b.mu.Unlock()
}
