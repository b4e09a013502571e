package server

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	minChunk = 512 // size of the smallest pooled chunk in bytes
	// size of the largest pooled chunk; bigger ones are left to the garbage collector
	maxChunk = 256 << 10
	classes  = 10 // number of size classes, minChunk<<i up to maxChunk

	// ordinaryPayload is the size of the largest payload that counts in heldByOrdinary.
	ordinaryPayload = 1 << 20

	notPooled = -1 // class of a chunk that is larger than maxChunk
	reference = -2 // class of a chunk that refers to memory it does not own
)

// chunk is a buffer, or a reference to a payload. Its content is mem[r:w].
type chunk struct {
	next  *chunk // link in a queue
	mem   []byte
	r, w  int
	class int
}

// free returns the unused space after the content of c.
func (c *chunk) free() []byte {
	if c.class == reference {
		return nil
	}
	return c.mem[c.w:]
}

// pool hands out chunks and tracks how many bytes are in use. Like sync.Pool, it keeps returned
// chunks for up to two garbage collections.
type pool struct {
	held    atomic.Int64 // bytes in use; a payload with many references counts once
	bulky   atomic.Int64 // the part of held in payloads that exceed ordinaryPayload
	classes [classes]sync.Pool
	refs    sync.Pool // chunks for references, which have no memory of their own

	mu     sync.Mutex        // a leaf lock
	shared map[payloadID]int // number of references
}

// payloadID identifies the memory of a payload.
type payloadID struct {
	start *byte
	size  int
}

// get returns an empty chunk of at least n bytes. Its size is minChunk or less than twice n.
func (p *pool) get(n int) *chunk {
	class := max(0, bits.Len(uint(n-1))-bits.Len(minChunk-1))
	if class >= classes {
		p.held.Add(int64(n))
		return &chunk{mem: make([]byte, n), class: notPooled}
	}
	p.held.Add(minChunk << class)
	if c, ok := p.classes[class].Get().(*chunk); ok {
		return c
	}
	return &chunk{mem: make([]byte, minChunk<<class), class: class}
}

// ref returns a chunk that refers to b without copying it.
func (p *pool) ref(b []byte) *chunk {
	p.countReferences(b, 1)
	c, ok := p.refs.Get().(*chunk)
	if !ok {
		c = &chunk{class: reference}
	}
	c.mem, c.w = b, len(b)
	return c
}

func (p *pool) countReferences(b []byte, change int) {
	id := payloadID{&b[0], len(b)}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shared == nil {
		p.shared = map[payloadID]int{}
	}
	before := p.shared[id]
	if before == 0 || before+change == 0 {
		p.held.Add(int64(change * len(b)))
		if len(b) > ordinaryPayload {
			p.bulky.Add(int64(change * len(b)))
		}
	}
	if before+change == 0 {
		delete(p.shared, id)
	} else {
		p.shared[id] = before + change
	}
}

// heldByOrdinary returns the bytes in use without the largest payloads. One of those can take the
// whole budget for minutes on a slow link, which must not cost other clients their QoS 0 messages.
func (p *pool) heldByOrdinary() int64 { return p.held.Load() - p.bulky.Load() }

// refersTo reports whether b is already counted in held.
func (p *pool) refersTo(b []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shared[payloadID{&b[0], len(b)}] > 0
}

// put returns c to the pool. Neither c nor its memory may be used afterward.
func (p *pool) put(c *chunk) {
	if c.class == reference {
		p.countReferences(c.mem, -1)
	} else {
		p.held.Add(-int64(len(c.mem)))
	}
	c.next, c.r, c.w = nil, 0, 0
	switch c.class {
	case notPooled:
	case reference:
		c.mem = nil
		p.refs.Put(c)
	default:
		p.classes[c.class].Put(c)
	}
}
