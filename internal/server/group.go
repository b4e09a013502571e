package server

import (
	"sync"
	"sync/atomic"
)

const (
	// loopsPerGroup is the least that lets one loop wait for the disk. It also bounds how many
	// threads contend for the locks of an epoll instance, however many cores there are. An odd loop
	// joins the first group.
	loopsPerGroup = 2

	// maxShared limits the connections that a loop passes on after one turn. It keeps the rest.
	maxShared = 128
)

// loopGroup is a set of loops that serve the same sockets.
type loopGroup struct {
	poller *poller
	// mayHold is false if the process has no spare processors, so that loops which held theirs
	// would keep other goroutines waiting.
	mayHold bool
	idle    atomic.Int32 // number of loops that are waiting for input
	shared  chan *conn   // claimed connections, for the next loop that polls

	mu      sync.Mutex // guards traffic, and orders the calls of poller.allowParking
	traffic traffic
}

func newLoopGroup(p *poller, mayHold bool) *loopGroup {
	return &loopGroup{poller: p, mayHold: mayHold, shared: make(chan *conn, maxShared)}
}

// shareInput passes half of the connections that still have input to an idle loop, and reports
// whether there were any. A loop keeps a connection until it runs out of input, so one loop could
// otherwise serve all busy publishers while another core has nothing to do.
func (l *loop) shareInput() (shared bool) {
	if l.group.idle.Load() == 0 {
		return false
	}
	for range len(l.ready) / 2 {
		last := len(l.ready) - 1
		select {
		case l.group.shared <- l.ready[last]:
			l.ready[last] = nil
			l.ready, shared = l.ready[:last], true
		default:
		}
	}
	if shared {
		l.group.poller.wake()
	}
	return shared
}

// takeSharedInput must follow every poll, because any of them may get the event of shareInput.
func (l *loop) takeSharedInput() {
	for {
		select {
		case c := <-l.group.shared:
			l.ready = append(l.ready, c)
		default:
			return
		}
	}
}
