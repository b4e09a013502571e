package server

import (
	"runtime"
	"sync/atomic"
	"time"
)

// On Linux, each socket belongs to one of several event loops, and a connection has no goroutine of
// its own. In one iteration, called a turn, a loop reads every ready connection and handles its
// packets, lets the store commit the resulting records, and writes once to each connection that has
// output.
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
	poller  *poller
	batcher Batcher
	pause   func(bytes int) time.Duration // Server.pause
	done    chan struct{}                 // closed when the loop has ended

	// step identifies the step that the holder is executing, or is 0 between steps. A step serves
	// one connection or commits one batch. Whichever goroutine resets step to 0 becomes, or
	// remains, the holder of the loop.
	step    atomic.Uint64
	watched uint64 // value of step at the scanner's last tick; only the scanner uses it

	// Only the holder of the loop uses the following fields.
	steps    uint64
	ready    []*conn       // connections that have input and are claimed by this loop
	served   int           // number of entries in ready that have been served
	input    int           // bytes read in this turn
	wait     time.Duration // how long to pause after this turn
	batching bool          // Batcher.BeginBatch has been called, but EndBatch has not
	op       writeOp
}

// startLoops starts n event loops. It returns errors.ErrUnsupported on systems that do not support
// them.
func startLoops(n int, batcher Batcher, pause func(int) time.Duration) (*loops, error) {
	ls := &loops{attaching: make(chan struct{}, n)}
	ls.output.init(n)
	for range n {
		p, err := newPoller(n)
		if err != nil {
			ls.stop()
			return nil, err
		}
		l := &loop{loops: ls, poller: p, batcher: batcher, pause: pause, done: make(chan struct{}), op: newWriteOp()}
		ls.all = append(ls.all, l)
		ls.output.join()
		go l.run()
	}
	return ls, nil
}

// stop ends the loops. All of their connections must have ended.
func (ls *loops) stop() {
	ls.stopped.Store(true)
	for _, l := range ls.all {
		l.poller.wake()
		<-l.done
		l.poller.close()
	}
}

// run executes turns until the loop is handed over or stopped.
func (l *loop) run() {
	for l.read() && l.commit() {
		l.write()
		if l.loops.stopped.Load() {
			close(l.done)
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
	step := l.beginStep()
	l.batcher.EndBatch()
	return l.endStep(step)
}

func (l *loop) write() {
	for range turnWrites {
		c := l.loops.output.pop()
		if c == nil {
			break
		}
		c.flush(&l.op)
	}
}

// poll collects the connections of the next turn. It sleeps if there is nothing to do.
func (l *loop) poll() {
	if l.wait > 0 && l.loops.output.leave() {
		time.Sleep(l.wait)
		l.loops.output.join()
	}
	if l.poller.poll(false, l.handleEvent) > 0 || len(l.ready) > 0 || !l.loops.output.leave() {
		runtime.Gosched() // A busy loop would otherwise keep other goroutines waiting for 10 ms.
		return
	}
	l.poller.poll(true, l.handleEvent)
	l.loops.output.join()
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

func (l *loop) beginStep() uint64 {
	l.steps++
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
