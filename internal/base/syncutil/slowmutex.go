package syncutil

import "sync"

// SlowMutex is a mutex that may be held across requests to a server. It is a channel, because the
// fake clock of the tests stands still while a goroutine waits for a sync.Mutex, so the holder's
// request would never time out. The zero value is unlocked.
type SlowMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock implements sync.Locker.
func (l *SlowMutex) Lock() {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	l.held <- struct{}{}
}

// Unlock implements sync.Locker.
func (l *SlowMutex) Unlock() { <-l.held }
