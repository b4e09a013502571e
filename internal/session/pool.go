package session

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
)

// task has work to do off the store's and the network's goroutines. It is a client or a shared
// subscription.
type task interface {
	// run does a bounded part of the work and returns the lane in which to go on at once, or
	// noLane.
	run(in lane) (next lane)
	flag() *taskFlag
}

// lane is a queue of tasks with its own goroutines.
type lane int

const (
	// liveLane has everything that connected clients wait for: QoS 2 deliveries, retained messages,
	// shared subscriptions, and sessions that fell behind for a moment.
	liveLane lane = iota
	// backlogLane has the sessions that read what they missed while they were offline. After an
	// outage that is the whole fleet, and nobody else should wait behind it.
	backlogLane

	noLane
)

// taskFlag is the state of a task; pool.mu guards it. A task is in each lane at most once, so no
// lane is longer than there are tasks. It runs on one goroutine at a time.
type taskFlag struct {
	queued  [noLane]bool
	again   [noLane]bool // to be queued when the current run ends
	running bool
}

// pool runs tasks in turn on a fixed number of goroutines.
type pool struct {
	mu    sync.Mutex
	lanes [noLane]struct {
		queue []task
		wake  sync.Cond
	}
	running int // tasks
	closed  bool
	done    sync.WaitGroup
}

func newPool() *pool {
	p := &pool{}
	// Tasks wait for the disk or for RocketMQ, so there are more goroutines than processors.
	procs := cores.Count()
	for l, n := range [noLane]int{liveLane: max(4, 2*procs), backlogLane: max(16, 4*procs)} {
		p.lanes[l].wake.L = &p.mu
		for range n {
			p.done.Go(func() { p.loop(lane(l)) })
		}
	}
	return p
}

// schedule makes t run in the live lane at least once more. It does not block.
func (p *pool) schedule(t task) { p.scheduleIn(liveLane, t) }

func (p *pool) scheduleIn(l lane, t task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pushLocked(t, l)
}

func (p *pool) pushLocked(t task, l lane) {
	switch f := t.flag(); {
	case p.closed || f.queued[l]:
	case f.running:
		f.again[l] = true
	default:
		f.queued[l] = true
		p.lanes[l].queue = append(p.lanes[l].queue, t)
		p.lanes[l].wake.Signal()
	}
}

func (p *pool) loop(l lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for own := &p.lanes[l]; !p.closed; {
		if len(own.queue) == 0 {
			own.wake.Wait()
			continue
		}
		t := own.queue[0]
		own.queue[0] = nil
		own.queue = own.queue[1:]
		t.flag().queued[l] = false
		p.runLocked(t, l)
	}
}

// runLocked runs t, without holding mu meanwhile.
func (p *pool) runLocked(t task, l lane) {
	f := t.flag()
	if f.running { // in the other lane
		f.again[l] = true
		return
	}
	f.running = true
	p.running++
	p.mu.Unlock()
	next := t.run(l)
	p.mu.Lock()
	p.running--
	again := f.again
	f.running, f.again = false, [noLane]bool{}
	for l := range noLane {
		if again[l] || l == next {
			p.pushLocked(t, l)
		}
	}
}

// close ends all goroutines after their current tasks.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	for l := range p.lanes {
		p.lanes[l].queue = nil
		p.lanes[l].wake.Broadcast()
	}
	p.mu.Unlock()
	p.done.Wait()
}
