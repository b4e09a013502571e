package logical

import "sync"

// slowLock is a mutex that may be held across requests to a broker. It is a channel, because the
// fake clock of the tests stands still while a goroutine waits for a sync.Mutex, so the holder's
// request would never time out. The zero value is unlocked.
type slowLock struct {
	once sync.Once
	held chan struct{}
}

func (l *slowLock) Lock() {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	l.held <- struct{}{}
}

func (l *slowLock) Unlock() { <-l.held }
