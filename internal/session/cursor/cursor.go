// Package cursor says how far somebody has come in the queues of the store: a session, or the group of a shared subscription. Cursors are data; their owner's lock guards them.
//
// Example: a session has {Queue: 0, Live: true, Next: 41}. The router hands it every message from offset 41 on. At offset 57 its client takes no more, and the cursor becomes
// {Queue: 0, Next: 57}. When there is room, the session reads a page of the store from there. At the end of the queue the cursor is live again.
package cursor

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Cursor is how far somebody has come in one queue.
type Cursor struct {
	Queue store.Queue
	Live  bool // the router hands over every record from Next on; else they are read from the store, until the end of the queue
	Away  bool // the queue was out of reach a moment ago

	// Pending is set before a Read, and stays set if that returns store.ErrPending. Setting it
	// afterwards could miss the call of store.Query.Ready.
	Pending bool

	Next  int64 // offset: records below were dealt with
	Since int64 // not 0: Next is not known yet, it is where this time begins (store.Log.At)
}

// IsBlocked reports whether the queue cannot be read now. A timer or a callback ends that.
func (c *Cursor) IsBlocked() bool { return c.Away || c.Pending }

// List has one cursor for each queue; it is short.
type List []Cursor

// Find returns the cursor in q; nil: there is none.
func (l List) Find(q store.Queue) *Cursor {
	for i := range l {
		if l[i].Queue == q {
			return &l[i]
		}
	}
	return nil
}

// At returns the cursor in q, made live if there is none yet.
func (l *List) At(q store.Queue) *Cursor {
	if c := l.Find(q); c != nil {
		return c
	}
	*l = append(*l, Cursor{Queue: q, Live: true})
	return &(*l)[len(*l)-1]
}

// Follow adds live cursors for queues that have none yet.
func (l *List) Follow(start []store.Position) {
	for _, p := range start {
		if c := l.At(p.Queue); c.Next == 0 && c.Live {
			c.Next = p.Offset
		}
	}
}

// Resume adds, for a session that was away, where a subscription begins: at start, and in the other queues when it was made. Of two subscriptions in a queue the earlier one
// counts.
func (l *List) Resume(start []store.Position, since int64, queues []store.Queue) {
	begin := func(q store.Queue, next, since int64) {
		switch c := l.At(q); {
		case c.Live:
			*c = Cursor{Queue: q, Next: next, Since: since}
		case since != 0 && c.Since != 0:
			c.Since = min(c.Since, since)
		case since != 0:
			c.Next, c.Since = 0, since
		case c.Since == 0:
			c.Next = min(c.Next, next)
		}
	}
	for _, at := range start {
		begin(at.Queue, at.Offset, 0)
	}
	for _, q := range queues {
		if !Has(start, q) {
			begin(q, 0, since)
		}
	}
}

// Behind returns a cursor that is not live, one that is not blocked if there is one; nil when all
// are live. Queues have their turns, beginning behind last, which was read last. Otherwise a queue
// that fills faster than its messages are acknowledged would have the others wait for ever.
func (l List) Behind(last store.Queue) *Cursor {
	var away *Cursor
	first := 1 + slices.IndexFunc(l, func(c Cursor) bool { return c.Queue == last })
	for i := range l {
		switch c := &l[(first+i)%len(l)]; {
		case c.Live:
		case !c.IsBlocked():
			return c
		default:
			away = c
		}
	}
	return away
}

// CountBehind returns how many cursors are not live.
func (l List) CountBehind() (n int) {
	for i := range l {
		if !l[i].Live {
			n++
		}
	}
	return n
}

// SetPending sets Cursor.Pending in the queues of some cursors.
func (l List) SetPending(some []Cursor, pending bool) {
	for i := range some {
		if c := l.Find(some[i].Queue); c != nil {
			c.Pending = pending
		}
	}
}

// Live reports whether all cursors are.
func (l List) Live() bool { return l.Behind(0) == nil }

// Lag reports whether a cursor is behind the end of its queue, and how many offsets the last one is, as far as is known. next says where queues end.
func (l List) Lag(next func(store.Queue) int64) (behind bool, offsets int64) {
	for _, c := range l {
		if c.Live {
			continue
		}
		behind = true
		if c.Since == 0 { // else it is not known yet where it begins
			offsets = max(offsets, next(c.Queue)-c.Next)
		}
	}
	return behind, offsets
}

// Retry has queues tried again that were out of reach.
func (l List) Retry() {
	for i := range l {
		l[i].Away = false
	}
}

// Freeze has every live cursor stay where it is now. done says what the router has handed over, see router.Router.Done.
func (l List) Freeze(done func(store.Queue) int64) {
	for i := range l {
		if c := &l[i]; c.Live {
			c.Live, c.Next = false, max(c.Next, done(c.Queue))
		}
	}
}

// Positions are below what has still to be handed over; done is as in Freeze.
func (l List) Positions(done func(store.Queue) int64) []store.Position {
	v := make([]store.Position, 0, len(l))
	for _, c := range l {
		next := c.Next
		if c.Since != 0 {
			continue
		}
		if c.Live {
			next = max(next, done(c.Queue))
		}
		v = append(v, store.Position{Queue: c.Queue, Offset: next})
	}
	return v
}

// Together are the cursors to read from when it is the turn of c: those that are behind, of the queues that messages are spread over.
func (l List) Together(c *Cursor, spread []store.Queue) []Cursor {
	all := []Cursor{*c}
	for _, q := range spread {
		if other := l.Find(q); other != nil && other != c && !other.Live && !other.Away {
			all = append(all, *other)
		}
	}
	return all
}

// FallBack has the live cursors in these queues read the store from where the router is, since one of them does: what the router hands over now is newer than what that one reads.
func (l List) FallBack(spread []store.Queue, done func(store.Queue) int64) {
	for _, q := range spread {
		if c := l.Find(q); c != nil && c.Live {
			c.Live, c.Next = false, max(c.Next, done(q))
		}
	}
}

// Join has the cursors of a page become live where they have reached the end of their queue: all at once, else what comes to one would overtake what the others still read.
// tries counts the pages for which that failed.
func (l List) Join(p *Page, next func(store.Queue) int64, tries *int) {
	reached := func(at store.Position) bool { return at.Offset >= next(at.Queue) }
	all := !slices.ContainsFunc(p.Next, func(at store.Position) bool { return !reached(at) })
	if !all && p.Ended {
		*tries++
	}
	if !all && *tries < joinTries && len(p.Next) > 1 {
		return
	}
	*tries = 0
	for _, at := range p.Next {
		if reached(at) {
			l.At(at.Queue).Live = true // what comes now waits for the lock that the caller has
		}
	}
}

// Has reports whether v has an entry for q.
func Has(v []store.Position, q store.Queue) bool {
	return slices.ContainsFunc(v, func(p store.Position) bool { return p.Queue == q })
}

// Below reports whether p is below its queue's entry in v.
func Below(p store.Position, v []store.Position) bool {
	for _, at := range v {
		if at.Queue == p.Queue {
			return p.Offset < at.Offset
		}
	}
	return false
}
