package server

import "sync"

// connsPerWriter is the maximum number of waiting connections per writer. Above it, another writer
// is started.
const connsPerWriter = 64

// outputList holds the attached connections that have output, oldest first. The longer the list,
// the more output accumulates for each write.
//
// All loops share the list, because most output is caused by a connection on another loop, and
// waking a thread costs more than a write. A loop that is awake writes at the end of its turn. If
// no loop is awake, or the list is long, an extra goroutine writes until the list is empty.
//
// A broadcast adds a whole fleet at once. So that a client's acknowledgments do not wait for all of
// those writes, the clients that have just sent a packet have a queue of their own, and the two
// queues take turns.
type outputList struct {
	maxWriters int
	drainFunc  func()    // the method value o.drain, stored so that starting it does not allocate
	ops        sync.Pool // of *writeOp

	mu              sync.Mutex // guards the following fields and conn.next
	talking, silent connQueue
	silentIsNext    bool
	length          int
	writers         int // loops that are awake, and goroutines in drain
}

// connQueue is a FIFO queue that is linked through conn.next.
type connQueue struct{ head, tail *conn }

func (q *connQueue) push(c *conn) {
	if q.tail == nil {
		q.head = c
	} else {
		q.tail.next = c
	}
	q.tail = c
}

func (q *connQueue) pop() *conn {
	c := q.head
	q.head, c.next = c.next, nil
	if q.head == nil {
		q.tail = nil
	}
	return c
}

func (o *outputList) init(maxWriters int) {
	o.maxWriters, o.drainFunc = maxWriters, o.drain
	o.ops.New = func() any {
		op := newWriteOp()
		return &op
	}
}

// push adds a connection to the list. The caller must have just set the connection's writer state
// to writerBusy, which ensures that it is in the list at most once.
func (o *outputList) push(c *conn) {
	q := &o.silent
	if at := c.lastPacketAt.Load(); at == 0 || since(c.s.now(), at) <= 1 {
		q = &o.talking
	}

	o.mu.Lock()
	q.push(c)
	o.length++
	start := o.writers < o.maxWriters && o.length > o.writers*connsPerWriter
	if start {
		o.writers++
	}
	o.mu.Unlock()
	if start {
		go o.drainFunc()
	}
}

// pop removes and returns the next connection, or nil if the list is empty.
func (o *outputList) pop() *conn {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.length == 0 {
		return nil
	}
	o.length--
	if o.talking.head == nil || (o.silentIsNext && o.silent.head != nil) {
		o.silentIsNext = false
		return o.silent.pop()
	}
	o.silentIsNext = true
	return o.talking.pop()
}

// join registers the caller as a writer until leave succeeds.
func (o *outputList) join() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writers++
}

// leave unregisters a writer. If connections are still waiting, it returns false and the caller
// remains a writer.
func (o *outputList) leave() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.length == 0 {
		o.writers--
	}
	return o.length == 0
}

// delegate unregisters a writer that has no time to write. If connections are waiting, a new
// goroutine takes its place.
func (o *outputList) delegate() {
	if !o.leave() {
		go o.drainFunc()
	}
}

func (o *outputList) drain() {
	op := o.ops.Get().(*writeOp)
	defer o.ops.Put(op)
	for {
		if c := o.pop(); c != nil {
			c.flush(op)
		} else if o.leave() {
			return
		}
	}
}
