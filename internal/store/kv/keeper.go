package kv

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Keeper manages the lifetime of a database for its owner. It keeps the database open while it is
// in use, and remembers the first write failure. OnFailure must be set before any method is called.
// The methods may be called concurrently.
type Keeper struct {
	// OnFailure is called once, on any goroutine, with the first failure. It must not block.
	OnFailure func(error)

	failure atomic.Pointer[error]
	// using is read-locked while the database is in use. It is acquired before any of the owner's
	// locks.
	using  sync.RWMutex
	closed bool // guarded by using
}

// Failed returns the error that made the database unwritable, or nil.
func (k *Keeper) Failed() error {
	if err := k.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Fail records that the database can no longer be written. The owner must not apply anything to it
// afterwards.
func (k *Keeper) Fail(err error) {
	if k.failure.CompareAndSwap(nil, &err) {
		k.OnFailure(err)
	}
}

// Use keeps the database open until the returned function is called. It returns store.ErrClosed if
// the database is already closed. Use is not reentrant, so a goroutine must call the returned
// function before it calls Use again.
func (k *Keeper) Use() (done func(), err error) {
	k.using.RLock()
	if k.closed {
		k.using.RUnlock()
		return nil, store.ErrClosed
	}
	return k.using.RUnlock, nil
}

// Close waits for all users of db, flushes it unless it has failed, and closes it. It is
// idempotent.
func (k *Keeper) Close(db *pebble.DB) error {
	k.using.Lock()
	defer k.using.Unlock()
	if k.closed {
		return nil
	}
	k.closed = true
	if k.Failed() == nil {
		if err := db.Flush(); err != nil {
			return errors.Join(fmt.Errorf("flush: %w", err), db.Close())
		}
	}
	return db.Close()
}
