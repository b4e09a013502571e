package server

import (
	"sync"
	"sync/atomic"
)

// wheelSlots is the size of the timing wheel. Every connection is visited at least once per
// revolution, which takes 17 minutes at four ticks per second.
const wheelSlots = 4096

// wheel is a timing wheel that holds each open connection in the slot of its next visit by the
// scanner. A tick thus costs nothing for the connections that are not due.
//
// No request for a visit can be lost, because only pop postpones a visit, and does so before the
// scanner reads the connection's state. A change to that state is either seen by the scanner, or is
// followed by a call to visitWithin that finds the visit postponed and brings it forward again.
type wheel struct {
	position atomic.Uint32 // the slot that is being visited, modulo wheelSlots

	mu    sync.Mutex        // guards slots and each wheelEntry; no other lock is acquired under it
	slots [wheelSlots]*conn // the oldest entry of each circular list
}

// wheelEntry is the place of a connection in the wheel.
type wheelEntry struct {
	prev, next *conn         // nil unless the connection is in the wheel
	due        atomic.Uint32 // position of the next visit; may be read without the lock
}

// add inserts c, which gets its first visit in the next tick.
func (w *wheel) add(c *conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.linkLocked(c, 1)
}

func (w *wheel) remove(c *conn) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unlinkLocked(c)
}

// visitWithin ensures that c is visited after at most the given number of ticks, unless it has been
// removed. A busy connection takes the lock only once per tick.
func (w *wheel) visitWithin(c *conn, ticks int32) {
	if w.isDueWithin(c, ticks) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.scheduled.next != nil && !w.isDueWithin(c, ticks) {
		w.unlinkLocked(c)
		w.linkLocked(c, ticks)
	}
}

func (w *wheel) isDueWithin(c *conn, ticks int32) bool {
	return since(c.scheduled.due.Load(), w.position.Load()) <= ticks
}

// advance turns the wheel by one slot. The caller must then call pop until it returns nil.
func (w *wheel) advance() { w.position.Add(1) }

// pop returns a connection that is due, or nil, and postpones its next visit as far as possible.
func (w *wheel) pop() *conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.slots[w.position.Load()%wheelSlots]
	if c != nil {
		w.unlinkLocked(c)
		w.linkLocked(c, wheelSlots-1)
	}
	return c
}

func (w *wheel) linkLocked(c *conn, ticks int32) {
	due := w.position.Load() + uint32(ticks)
	e, first := &c.scheduled, &w.slots[due%wheelSlots]
	e.due.Store(due)
	if *first == nil {
		*first, e.prev, e.next = c, c, c
		return
	}
	e.prev, e.next = (*first).scheduled.prev, *first
	e.prev.scheduled.next, e.next.scheduled.prev = c, c
}

func (w *wheel) unlinkLocked(c *conn) {
	e := &c.scheduled
	first := &w.slots[e.due.Load()%wheelSlots]
	if e.next == c {
		*first = nil
	} else if *first == c {
		*first = e.next
	}
	e.prev.scheduled.next, e.next.scheduled.prev = e.next, e.prev
	e.prev, e.next = nil, nil
}
