package local

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// refCount counts the callers that are using a resource, so that closing the resource can wait for
// them. It is reentrant, unlike a sync.RWMutex, which blocks new readers once a writer is waiting.
type refCount struct {
	inside atomic.Int64
	closed atomic.Bool
	left   chan struct{} // capacity 1; signals that the last caller may have left
}

// enter registers a caller, or returns false after close. If it returns true, the caller
// must call leave.
func (r *refCount) enter() bool {
	r.inside.Add(1)
	if r.closed.Load() {
		r.leave()
		return false
	}
	return true
}

func (r *refCount) leave() {
	if r.inside.Add(-1) == 0 && r.closed.Load() {
		syncutil.Wake(r.left)
	}
}

// close rejects new callers and waits for the current ones to leave. It must be called only once.
func (r *refCount) close() {
	r.closed.Store(true)
	for r.inside.Load() != 0 {
		<-r.left
	}
}
