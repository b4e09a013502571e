package produce

import (
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Budget is a number of bytes of which many goroutines take some. If too few are left, a goroutine waits. The first one
// that came is served first, so small messages do not pass a large one for ever. While nobody waits, taking is one
// atomic operation.
type Budget struct {
	beforeWait func()

	most int64
	used atomic.Int64

	queued atomic.Int32  // len(takers)
	ending atomic.Bool   // Close was called
	idle   chan struct{} // closed when Close was called and nothing is taken

	mu     sync.Mutex
	takers []taker // in order
	ended  bool    // idle is closed
}

type taker struct {
	n  int64
	ok chan error // capacity 1
}

// Init sets the number of bytes, and what Take calls before it blocks. It comes first.
func (b *Budget) Init(most int64, beforeWait func()) {
	b.most, b.beforeWait = most, beforeWait
	b.idle = make(chan struct{})
}

// Take takes n bytes, and waits for them. If nothing is taken, it may take more than there are. After Close it returns
// store.ErrClosed.
func (b *Budget) Take(n int64) error {
	if b.ending.Load() {
		return store.ErrClosed
	}
	if b.queued.Load() == 0 && b.try(n) {
		return nil
	}
	b.beforeWait()
	t := taker{n: n, ok: make(chan error, 1)}
	b.mu.Lock()
	b.takers = append(b.takers, t)
	b.queued.Add(1) // before the next try: whoever gives bytes back looks here after that
	b.grantLocked()
	b.mu.Unlock()
	return <-t.ok
}

func (b *Budget) try(n int64) bool {
	for {
		used := b.used.Load()
		if used+n > b.most && used > 0 {
			return false
		}
		if b.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// Give gives n bytes back.
func (b *Budget) Give(n int64) {
	b.used.Add(-n)
	if b.queued.Load() > 0 || b.ending.Load() {
		b.mu.Lock()
		b.grantLocked()
		b.mu.Unlock()
	}
}

// grantLocked serves those who wait, as far as there is room.
func (b *Budget) grantLocked() {
	n := 0
	for _, t := range b.takers {
		ending := b.ending.Load()
		if !ending && !b.try(t.n) {
			break
		}
		if n++; ending {
			t.ok <- store.ErrClosed
		} else {
			t.ok <- nil
		}
	}
	b.takers = b.takers[n:]
	b.queued.Add(int32(-n))
	if len(b.takers) == 0 {
		b.takers = nil
	}
	if b.ending.Load() && b.used.Load() == 0 && !b.ended {
		b.ended = true
		close(b.idle)
	}
}

// close refuses all who wait, and all who come.
func (b *Budget) close() {
	b.ending.Store(true)
	b.mu.Lock()
	b.grantLocked()
	b.mu.Unlock()
}
