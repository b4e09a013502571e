package server

import "sync"

// connsPerWriter is how many connections may wait for each writer before another one starts.
const connsPerWriter = 64

// outputList holds the attached connections that have output, oldest first. The longer it is, the more
// each write gathers.
//
// All loops share it, because most output is caused by a connection of another loop, and waking a thread
// costs more than a write. A loop that is awake writes at the end of its turn. If none is, or the list
// is long, a goroutine writes until the list is empty.
type outputList struct {
	maxWriters int
	help       func()    // drain, bound once so that starting it allocates nothing
	ops        sync.Pool // of *writeOp

	mu         sync.Mutex // guards the rest, and conn.next
	head, tail *conn
	length     int
	writers    int // loops that are awake, and goroutines in drain
}

func (o *outputList) init(maxWriters int) {
	o.maxWriters, o.help = maxWriters, o.drain
	o.ops.New = func() any {
		op := newWriteOp()
		return &op
	}
}

// push adds a connection whose writer state is busy, so it is in the list at most once.
func (o *outputList) push(c *conn) {
	o.mu.Lock()
	if o.tail == nil {
		o.head = c
	} else {
		o.tail.next = c
	}
	o.tail = c
	o.length++
	start := o.writers < o.maxWriters && o.length > o.writers*connsPerWriter
	if start {
		o.writers++
	}
	o.mu.Unlock()
	if start {
		go o.help()
	}
}

// pop returns nil if the list is empty.
func (o *outputList) pop() *conn {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := o.head
	if c == nil {
		return nil
	}
	if o.head, c.next = c.next, nil; o.head == nil {
		o.tail = nil
	}
	o.length--
	return c
}

// join makes the caller a writer until leave.
func (o *outputList) join() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writers++
}

// leave fails while connections are waiting.
func (o *outputList) leave() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.head == nil {
		o.writers--
	}
	return o.head == nil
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
