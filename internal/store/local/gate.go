package local

import "sync/atomic"

// gate counts the callers that are using a resource, so that closing the resource can wait for
// them. It is reentrant, unlike a sync.RWMutex, which blocks new readers once a writer is waiting.
type gate struct {
	inside atomic.Int64
	closed atomic.Bool
	left   chan struct{} // capacity 1; signals that the last caller may have left
}

// enter registers a caller, or returns false if the gate is closed. If it returns true, the caller
// must call leave.
func (g *gate) enter() bool {
	g.inside.Add(1)
	if g.closed.Load() {
		g.leave()
		return false
	}
	return true
}

func (g *gate) leave() {
	if g.inside.Add(-1) == 0 && g.closed.Load() {
		select {
		case g.left <- struct{}{}:
		default:
		}
	}
}

// close rejects new callers and waits for the current ones to leave. It must be called only once.
func (g *gate) close() {
	g.closed.Store(true)
	for g.inside.Load() != 0 {
		<-g.left
	}
}
