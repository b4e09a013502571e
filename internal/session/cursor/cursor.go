// Package cursor tracks the progress of a reader in the queues of the store. A reader is a session
// or a shared subscription group. Cursors have no lock of their own, so their owner must
// synchronize access.
//
// For example, a session has the cursor {Queue: 0, Live: true, Next: 41}, so the router delivers
// every message from offset 41 on. At offset 57 the client has no more room, and the cursor becomes
// {Queue: 0, Next: 57}. Once there is room, the session catches up by reading pages from that
// offset. At the end of the queue, the cursor becomes live again.
package cursor

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Cursor is a reader's progress in one queue.
type Cursor struct {
	Queue store.Queue
	// if true, the router delivers the records starting at Next; otherwise they are read from the
	// store
	Live        bool
	Unavailable bool // the last read found the queue unavailable
	// Probing is set while the cursor catches up only because a queue has been discovered, which
	// may contain older messages. It usually contains none.
	Probing bool

	// Pending is set before a Read, and stays set if the Read returns store.ErrPending. If it were
	// only set after the Read, a call to store.Query.Ready could be missed.
	Pending bool
	awaited uint8 // the retries for which other queues have waited since the last successful read

	Next int64 // all records below this offset have been processed
	// if not 0, Next is unknown and has to be looked up from this timestamp (store.Log.At)
	Since int64
	// Resumed is the stored offset from which a session was resumed, or 0.
	Resumed int64
}

// IsBlocked reports whether the queue cannot be read right now. A timer or a callback unblocks it.
func (c *Cursor) IsBlocked() bool { return c.Unavailable || c.Pending }

// MoveTo notes that all records below the given offset have been processed.
func (c *Cursor) MoveTo(offset int64) { c.Next = offset }

// List holds one cursor per queue. It is short, so it is searched linearly.
type List []Cursor

// Find returns the cursor for q, or nil if there is none.
func (l List) Find(q store.Queue) *Cursor {
	for i := range l {
		if l[i].Queue == q {
			return &l[i]
		}
	}
	return nil
}

// At returns the cursor for q, adding a live one if there is none.
func (l *List) At(q store.Queue) *Cursor {
	if c := l.Find(q); c != nil {
		return c
	}
	*l = append(*l, Cursor{Queue: q, Live: true})
	return &(*l)[len(*l)-1]
}

// AddLive adds a live cursor at each of the given positions, unless its queue already has a cursor.
func (l *List) AddLive(start []store.Position) {
	for _, p := range start {
		if c := l.At(p.Queue); c.Next == 0 && c.Live {
			c.Next = p.Offset
		}
	}
}

// Resume adds catch-up cursors for one subscription of a resumed session. A cursor begins at its
// queue's position in start. If the queue has no such position, the cursor begins at the time given
// by since. If several subscriptions cover a queue, the earliest start wins.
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

// Behind returns a cursor that is not live, preferring one that is not blocked. It returns nil if
// all cursors are live. It picks queues round-robin, starting after the given queue, which is the
// one that was read last. Otherwise a queue that fills faster than its messages are acknowledged
// would starve the others.
func (l List) Behind(last store.Queue) *Cursor {
	var blocked *Cursor
	first := 1 + slices.IndexFunc(l, func(c Cursor) bool { return c.Queue == last })
	for i := range l {
		switch c := &l[(first+i)%len(l)]; {
		case c.Live:
		case !c.IsBlocked():
			return c
		default:
			blocked = c
		}
	}
	return blocked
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

// SetPending sets Cursor.Pending for the queues of the given cursors.
func (l List) SetPending(some []Cursor, pending bool) {
	for i := range some {
		if c := l.Find(some[i].Queue); c != nil {
			c.Pending = pending
		}
	}
}

// Live reports whether all cursors are live.
func (l List) Live() bool { return l.Behind(0) == nil }

// Lag reports whether any cursor is catching up, and returns the largest known distance from the
// end of a queue, in offsets. next returns the end of a queue.
func (l List) Lag(next func(store.Queue) int64) (behind bool, offsets int64) {
	for _, c := range l {
		if c.Live {
			continue
		}
		behind = true
		if c.Since == 0 { // otherwise the offset is not known yet
			offsets = max(offsets, next(c.Queue)-c.Next)
		}
	}
	return behind, offsets
}

// Retry clears the Unavailable flags, so that those queues are read again. The queues that share
// their topics leave live delivery, which would overtake the backlog; see FallBack.
func (l List) Retry(spread func(store.Queue) []store.Queue, done func(store.Queue) int64) {
	for i := range l {
		if c := &l[i]; c.Unavailable {
			c.Unavailable = false
			l.FallBack(spread(c.Queue), done)
		}
	}
}

// Freeze turns every live cursor into a catch-up cursor at its current offset. done returns how far
// the router has delivered a queue; see router.Router.Done.
func (l List) Freeze(done func(store.Queue) int64) {
	for i := range l {
		if c := &l[i]; c.Live {
			c.Live, c.Next = false, max(c.Next, done(c.Queue))
		}
	}
}

// Positions returns the position of the next message in each queue, omitting queues whose offset is
// unknown. done returns how far the router has delivered a queue.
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

// Together returns copies of the cursors that have to be read together with c. These are c itself
// and the catch-up cursors of the available queues that share a topic's messages with it. spread is
// store.Log.Spread.
//
// Reading them while another of these queues is unavailable would overtake its messages. That is
// accepted if the store knows that the queue is out of service, or after maxAwaited retries.
// Otherwise Together marks all of them as unavailable until the next retry, and returns nil.
func (l List) Together(c *Cursor, spread func(store.Queue) []store.Queue) []Cursor {
	all, waits := []Cursor{*c}, false
	for _, q := range spread(c.Queue) {
		switch other := l.Find(q); {
		case other == nil || other == c || other.Live:
		case !other.Unavailable:
			all = append(all, *other)
		case other.awaited < maxAwaited && slices.Contains(spread(q), c.Queue):
			other.awaited++
			waits = true
		}
	}
	if !waits {
		return all
	}
	for i := range all {
		l.Find(all[i].Queue).Unavailable = true
	}
	return nil
}

// Begin moves the cursors of a page to its start.
func (l *List) Begin(p *Page) {
	if invariant.Enabled {
		l.checkBegin(p)
	}
	for _, from := range p.From {
		c := l.At(from.Queue)
		c.Next, c.Since, c.awaited = from.Offset, 0, 0
	}
}

// FallBack switches the cursors of the given queues from live delivery to catch-up. The queues
// share a topic's messages (store.Log.Spread). It is called when the reader falls behind in one of
// them, because live messages from the others would overtake the older messages in that queue.
func (l List) FallBack(spread []store.Queue, done func(store.Queue) int64) {
	for _, q := range spread {
		if c := l.Find(q); c != nil && c.Live {
			c.Live, c.Next = false, max(c.Next, done(q))
		}
	}
}

// Join switches the cursors of a page to live delivery if they have reached the end of their
// queues. They switch together, because live messages from one queue would overtake the backlog of
// the others. tries counts the pages after which they could not all switch. Once it reaches
// joinTries, each cursor may switch on its own.
func (l List) Join(p *Page, next func(store.Queue) int64, tries *uint8) {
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
			if invariant.Enabled {
				l.checkJoin(at)
			}
			c := l.At(at.Queue)
			c.Live, c.Probing = true, false // new messages wait for the lock that the caller holds
		}
	}
}

// Has reports whether v has an entry for q.
func Has(v []store.Position, q store.Queue) bool {
	return slices.ContainsFunc(v, func(p store.Position) bool { return p.Queue == q })
}

// OffsetIn returns the first offset that v has for q, or missing if it has none.
func OffsetIn(v []store.Position, q store.Queue, missing int64) int64 {
	if i := slices.IndexFunc(v, func(p store.Position) bool { return p.Queue == q }); i >= 0 {
		return v[i].Offset
	}
	return missing
}

// Replace returns a copy of v in which the given positions replace those of their queues.
func Replace(v []store.Position, with ...store.Position) []store.Position {
	return append(slices.DeleteFunc(slices.Clone(v), func(p store.Position) bool { return Has(with, p.Queue) }), with...)
}
