package users

import (
	"fmt"
	"sync"
	"time"
)

const (
	// MaxUsers is the maximum number of users, not counting tombstones.
	MaxUsers = 1_000_000
	// MaxBatch is the maximum number of users in one change.
	MaxBatch = 10_000

	maxOld     = 4 // old passwords per user
	maxKeepOld = 10 * 365 * 24 * time.Hour

	// Sizes in bytes.
	maxName       = 256
	maxPassword   = 65_535 // the most that a CONNECT can hold
	maxHash       = 1024
	maxEntry      = 8192
	maxBytes      = 1 << 30 // of all entries in memory
	entryOverhead = 80      // the memory of an entry beside its line
)

// amount is a number of users, and the memory of users and tombstones.
type amount struct{ users, bytes int64 }

func (a *amount) add(b amount, sign int64) {
	a.users, a.bytes = a.users+sign*b.users, a.bytes+sign*b.bytes
}

func amountOf(e entry) amount {
	size := int64(len(e)) + entryOverhead
	switch {
	case e == "":
		return amount{}
	case e.isLive():
		return amount{1, size}
	default:
		return amount{0, size}
	}
}

// usage tracks the size of a list.
type usage struct {
	mu             sync.Mutex
	used, reserved amount
}

func (u *usage) replace(old, e entry) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.used.add(amountOf(old), -1)
	u.used.add(amountOf(e), 1)
}

// Count returns the number of users.
func (l *List) Count() int {
	l.usage.mu.Lock()
	defer l.usage.mu.Unlock()
	return int(l.usage.used.users)
}

// growth returns what e counts against the limits. A change of an existing user is free, so that a
// full list never prevents a revocation.
func (l *List) growth(e entry) (more amount) {
	if old := l.Get(e.name()); !old.isLive() {
		more = amountOf(e)
		more.add(amountOf(old), -1)
	}
	return more
}

func (l *List) checkRoom(more amount) error {
	release, err := l.reserve(more)
	if err == nil {
		release()
	}
	return err
}

// reserve keeps room for a change until release is called.
func (l *List) reserve(more amount) (release func(), err error) {
	u := &l.usage
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case more.users > 0 && u.used.users+u.reserved.users+more.users > MaxUsers:
		return nil, fmt.Errorf("%w: it has %d users, and the new ones would exceed the limit of %d", ErrFull, u.used.users, MaxUsers)
	case more.bytes > 0 && u.used.bytes+u.reserved.bytes+more.bytes > l.opts.MaxBytes:
		return nil, fmt.Errorf("%w: it has %d users and %d deleted names, and the new ones would exceed its %d MiB of memoryLimit",
			ErrFull, u.used.users, int64(l.Len())-u.used.users, l.opts.MaxBytes>>20)
	}
	u.reserved.add(more, 1)
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.reserved.add(more, -1)
	}, nil
}
