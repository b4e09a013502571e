// Package pool runs the background work of sessions and shared subscriptions on a fixed number of
// goroutines, so that the number of goroutines does not grow with the number of clients.
package pool

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
)

// Task is work that must not run on the goroutines of the store or the network. Each client and
// each shared subscription group has one.
type Task interface {
	// Run does a bounded amount of work. It returns the queue in which the task should run again
	// immediately, or None.
	Run(in TaskQueue) (next TaskQueue)
	TaskState() *State
}

// TaskQueue is a queue of tasks with its own goroutines.
type TaskQueue int

const (
	// Live is for everything that connected clients wait for: QoS 2 deliveries, retained messages,
	// shared subscriptions, and sessions that briefly fell behind.
	Live TaskQueue = iota
	// Backlog is for sessions that catch up after being offline. After an outage, every client does
	// so at once, and other work should not wait behind them.
	Backlog

	// Consumers is for all the work of bridges, webhooks and Go subscriptions. They start together
	// and often read the same large messages, so it has fewer goroutines where memory is scarce.
	Consumers
	// None means that a task has nothing more to do.
	None
)

// State is the scheduling state of a task. Pool.mu guards it. A task is queued in each queue at
// most once, so the number of tasks bounds the length of a queue. A task runs on one goroutine at a
// time.
type State struct {
	queued  [None]bool
	again   [None]bool // requeue the task when the current run ends
	running bool
}

// Pool runs tasks in FIFO order on a fixed number of goroutines.
type Pool struct {
	mu     sync.Mutex
	queues [None]struct {
		tasks []Task
		wake  sync.Cond
	}
	running int // the number of running tasks
	closed  bool
	done    sync.WaitGroup
}

// sizes returns the number of goroutines of each queue. Tasks wait for the disk or for RocketMQ, so
// there are more goroutines than CPU cores.
func sizes(most int) [None]int {
	procs := cores.Count()
	return [None]int{
		Live: min(max(4, 2*procs), most), Backlog: min(max(16, 4*procs), most), Consumers: min(max(4, procs), max(most/4, 1)),
	}
}

// Size returns the number of goroutines that New starts.
func Size(most int) int { return sizes(most)[Live] + sizes(most)[Backlog] + sizes(most)[Consumers] }

// New returns a Pool and starts its goroutines, at most the given number for each queue.
func New(most int) *Pool {
	p := &Pool{}
	for q, n := range sizes(most) {
		p.queues[q].wake.L = &p.mu
		for range n {
			p.done.Go(func() { p.loop(TaskQueue(q)) })
		}
	}
	return p
}

// Schedule makes t run in the live queue at least once more. It does not block.
func (p *Pool) Schedule(t Task) { p.ScheduleIn(Live, t) }

// ScheduleIn is like Schedule, but uses the given queue.
func (p *Pool) ScheduleIn(q TaskQueue, t Task) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pushLocked(t, q)
}

func (p *Pool) pushLocked(t Task, q TaskQueue) {
	switch f := t.TaskState(); {
	case p.closed || f.queued[q]:
	case f.running:
		f.again[q] = true
	default:
		f.queued[q] = true
		p.queues[q].tasks = append(p.queues[q].tasks, t)
		p.queues[q].wake.Signal()
	}
}

func (p *Pool) loop(q TaskQueue) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for own := &p.queues[q]; !p.closed; {
		if len(own.tasks) == 0 {
			own.wake.Wait()
			continue
		}
		t := own.tasks[0]
		own.tasks[0] = nil
		own.tasks = own.tasks[1:]
		t.TaskState().queued[q] = false
		p.runLocked(t, q)
	}
}

// runLocked runs t, and releases mu while it does.
func (p *Pool) runLocked(t Task, q TaskQueue) {
	f := t.TaskState()
	if f.running { // the task is running in the other queue
		f.again[q] = true
		return
	}
	f.running = true
	p.running++
	p.mu.Unlock()
	next := t.Run(q)
	p.mu.Lock()
	p.running--
	again := f.again
	f.running, f.again = false, [None]bool{}
	for q := range None {
		if again[q] || q == next {
			p.pushLocked(t, q)
		}
	}
}

// Close discards the queued tasks and waits for the running ones to finish.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	for q := range p.queues {
		p.queues[q].tasks = nil
		p.queues[q].wake.Broadcast()
	}
	p.mu.Unlock()
	p.done.Wait()
}

// Idle reports whether no task is queued or running.
func (p *Pool) Idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queues[Live].tasks)+len(p.queues[Backlog].tasks)+len(p.queues[Consumers].tasks) == 0 && p.running == 0
}

// Func wraps the given function in a task, and returns a function that schedules the task in the
// live queue. The task is run again as long as the wrapped function returns true.
func (p *Pool) Func(do func() (again bool)) (schedule func()) {
	t := &funcTask{do: do}
	return func() { p.Schedule(t) }
}

type funcTask struct {
	do    func() (again bool)
	state State
}

func (t *funcTask) TaskState() *State { return &t.state }

func (t *funcTask) Run(TaskQueue) TaskQueue {
	if t.do() {
		return Live
	}
	return None
}
