package server

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// On Linux, each socket belongs to a small group of event loops, and a connection has no goroutine
// of its own. In one iteration, called a turn, a loop reads the ready connections and handles their
// packets, lets the store commit the resulting records, and writes once to each connection that has
// output. While one loop of a group waits for a sync, another serves the group's sockets.
//
// A loop is not tied to a goroutine, but only one goroutine, its holder, runs it at a time. Packet
// handlers are ordinary code that may block. Before a handler blocks, the loop is handed over to a
// new goroutine, and the old goroutine keeps only the connection that it was serving. A handover is
// safe at any time and from any goroutine, so the scanner also forces one when a handler blocks
// without warning. See docs/design/event-loop.md for the rationale.

const (
	maxLoops   = 32
	readShare  = 32 << 10  // bytes read from one connection per turn
	turnInput  = 256 << 10 // bytes of input after which a turn proceeds to commit and write
	turnWrites = 256       // connections written to per turn
)

// loops are the event loops of a server.
type loops struct {
	all     []*loop
	groups  []*loopGroup
	running sync.WaitGroup
	output  outputList
	stopped atomic.Bool
	// attaching is a semaphore for sock.attach, with one slot per loop. While the kernel enlarges
	// the descriptor table, every call that creates a descriptor blocks for milliseconds and
	// occupies a thread. Go never frees a thread, so a storm of connections would otherwise take
	// megabytes from the memory budget until the process exits.
	attaching chan struct{}
}

type loop struct {
	loops   *loops
	group   *loopGroup
	batcher Batcher
	pause   func(bytes int) time.Duration // Server.pause

	// step identifies the step that the holder is executing, or is 0 between steps. A step serves
	// one connection or commits one batch. Whichever goroutine resets step to 0 becomes, or
	// remains, the holder of the loop.
	step    atomic.Uint64
	watched uint64 // value of step at the scanner's last tick; only the scanner uses it

	// Only the holder of the loop uses the following fields.
	steps     uint64        // the last step; see loopOf
	ready     []*conn       // connections that have input and are claimed by this loop
	served    int           // number of entries in ready that have been served
	input     int           // bytes read in this turn
	wait      time.Duration // how long to pause after this turn
	batching  bool          // Batcher.BeginBatch has been called, but EndBatch has not
	op        writeOp
	events    pollEvents
	polled    int       // number of events that the last poll returned
	yieldedAt time.Time // when the holder last passed through the Go scheduler
}

// startLoops starts n event loops. It returns errors.ErrUnsupported on systems that do not support
// them.
func startLoops(n int, batcher Batcher, pause func(int) time.Duration) (*loops, error) {
	ls := &loops{attaching: make(chan struct{}, n)}
	ls.output.init(n)
	groups := max(n/loopsPerGroup, 1)
	for range groups {
		p, err := newPoller(groups)
		if err != nil {
			ls.stop()
			return nil, err
		}
		ls.groups = append(ls.groups, newLoopGroup(p, runtime.GOMAXPROCS(0) > n))
	}
	for i := range n {
		l := &loop{loops: ls, group: ls.groups[i%groups], batcher: batcher, pause: pause, steps: uint64(i), op: newWriteOp()}
		ls.all = append(ls.all, l)
		ls.output.join()
		ls.running.Add(1)
		go l.run()
	}
	return ls, nil
}

// stop ends the loops. All of their connections must have ended.
func (ls *loops) stop() {
	ls.stopped.Store(true)
	for _, g := range ls.groups {
		g.poller.wake()
	}
	ls.running.Wait()
	for _, g := range ls.groups {
		g.poller.close()
	}
}

// run executes turns until the loop is handed over or stopped.
func (l *loop) run() {
	for l.read() && l.commit() {
		l.write()
		if l.loops.stopped.Load() {
			l.group.poller.wake() // one event wakes only one loop of the group
			l.loops.running.Done()
			return
		}
		l.poll()
	}
}

// read serves the ready connections. Like commit, it reports whether the caller still holds the
// loop.
func (l *loop) read() (held bool) {
	for l.served < len(l.ready) && l.input < turnInput {
		if !l.batching {
			l.batching = true
			l.batcher.BeginBatch()
		}
		c := l.ready[l.served]
		l.ready[l.served] = nil
		l.served++
		step := l.beginStep()
		n, more := c.serve(step, readShare)
		if !l.endStep(step) {
			if more {
				c.serveOffLoop()
			}
			return false
		}
		l.input += n
		if more {
			l.ready = append(l.ready, c)
		}
	}
	n := copy(l.ready, l.ready[l.served:])
	clear(l.ready[n:])
	l.wait = l.pause(l.input)
	l.ready, l.served, l.input = l.ready[:n], 0, 0
	return true
}

func (l *loop) commit() (held bool) {
	if !l.batching {
		return true
	}
	l.batching = false
	// A handover costs more CPU time than the rest of a small turn. It is needed only if no other
	// loop is free to serve the sockets, or if this loop has claimed input that it has yet to read.
	var waiter store.DiskWaiter = waitInPlace{l}
	if l.group.idle.Load() == 0 || len(l.ready) > 0 {
		waiter = handOverFirst{l}
	}
	step := l.beginStep()
	l.batcher.EndBatch(waiter)
	return l.endStep(step)
}

// waitInPlace is a store.DiskWaiter that keeps the loop, and only leaves the output to others. If
// another goroutine hands the loop over, the output list counts one writer too few until the wait
// ends, which at worst starts an extra one.
type waitInPlace struct{ *loop }

func (w waitInPlace) BeginDiskWait() { w.loops.output.delegate() }
func (w waitInPlace) EndDiskWait()   { w.loops.output.join() }

// handOverFirst is a store.DiskWaiter that continues the loop on another goroutine.
type handOverFirst struct{ *loop }

func (h handOverFirst) BeginDiskWait() { h.handOver(h.step.Load()) }
func (h handOverFirst) EndDiskWait()   {}

func (l *loop) write() {
	for range turnWrites {
		c := l.loops.output.pop()
		if c == nil {
			break
		}
		c.flush(&l.op)
	}
}

// handleEvent handles a readiness event from the poller.
func (l *loop) handleEvent(c *conn, e readiness) {
	if e&writable != 0 {
		c.noteWritable()
	}
	if e&readable != 0 && c.claim(e&(readable|shortReads)) {
		l.ready = append(l.ready, c)
	}
}

// loopOf returns the loop that a step belongs to. Each loop counts from its own index.
func (ls *loops) loopOf(step uint64) *loop { return ls.all[step%maxLoops] }

func (l *loop) beginStep() uint64 {
	l.steps += maxLoops
	step := l.steps
	l.step.Store(step)
	return step
}

func (l *loop) endStep(step uint64) (held bool) { return l.step.CompareAndSwap(step, 0) }

// handOver continues the loop on a new goroutine, provided that it is still executing the given
// step.
func (l *loop) handOver(step uint64) {
	if step != 0 && l.endStep(step) {
		go l.run()
	}
}

// handOverAll hands over every loop that is executing a step. It is for a goroutine that is about
// to block and does not know whether it holds a loop.
func (ls *loops) handOverAll() {
	for _, l := range ls.all {
		l.handOver(l.step.Load())
	}
}

// handOverStuck hands over the loops that have been executing the same step since the previous
// call.
func (ls *loops) handOverStuck() {
	for _, l := range ls.all {
		step := l.step.Load()
		if step == l.watched {
			l.handOver(step)
		}
		l.watched = step
	}
}
