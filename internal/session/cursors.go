package session

import (
	"cmp"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// logCursors holds a session's cursor in each queue that its subscriptions cover. link.mu guards
// it.
type logCursors struct {
	cursor.List
	env *env
	// offlineSince is when the oldest subscription of a resumed session was made, in Unix
	// milliseconds. It is 0 for a new session.
	offlineSince int64
}

// resume sets the cursors to the stored positions. In a queue without one, catch-up begins at the
// start of the earliest subscription.
func (cs *logCursors) resume(subs *subscriptionSet, stored []store.Position) {
	for _, s := range subs.all {
		if s.share != "" {
			continue
		}
		resumeBacklogOf(s, subs.ended, cs.env.opts.Store, &cs.List)
		if cs.offlineSince == 0 || s.Since < cs.offlineSince {
			cs.offlineSince = s.Since
		}
	}
	for _, at := range stored {
		p := cs.At(at.Queue)
		p.Live, p.Next, p.Since, p.Resumed = false, at.Offset, 0, at.Offset
	}
}

// resumeBacklogOf adds the cursors from which a stored subscription is read, including the messages
// that it inherits from ended filters.
func resumeBacklogOf(s *subscription, ended *store.EndedFilters, log store.Log, cursors *cursor.List) {
	start, since := ended.BacklogStart(s.Start, s.Since)
	cursors.Resume(start, since, log.Queues(s.Filter))

	// start leaves out a queue that is younger than an ended filter. If the node does not know that
	// queue either, because its broker is down, the inherited backlog would count as finished.
	for _, at := range s.Start {
		if !cursor.Has(start, at.Queue) {
			cursors.Resume(nil, since, []store.Queue{at.Queue})
		}
	}
}

func (cs *logCursors) isResumed() bool { return cs.offlineSince != 0 }

// hadPassed reports whether an earlier connection of the session was already beyond a live message.
// A node starts early in a queue that was unavailable when it began to watch it.
func (cs *logCursors) hadPassed(at store.Position) bool {
	// A QoS 0 message of the embedded store has no offset, and is always new.
	if at.Offset < 0 || !cs.isResumed() {
		return false
	}

	p := cs.Find(at.Queue)
	return p != nil && at.Offset < min(p.Resumed, p.Next)
}

// add adds a cursor for a newly discovered queue. A new session starts it with live delivery. A
// resumed one catches up from the oldest subscription that covers it.
func (cs *logCursors) add(q store.Queue, subs []*subscription) *cursor.Cursor {
	if !cs.isResumed() {
		return cs.At(q)
	}
	since := cs.findOldestSince(q, subs)
	cs.List = append(cs.List, cursor.Cursor{Queue: q, Since: since, Probing: true})

	// The queues that share topics with q have to be read together with it. That includes those
	// that are new as well, or a page from q would get ahead of their first messages.
	for _, other := range cs.env.opts.Store.Spread(q) {
		if p := cs.Find(other); p == nil {
			cs.List = append(cs.List, cursor.Cursor{Queue: other, Since: since, Probing: true})
		} else if p.Live {
			p.Probing = true
		}
	}
	cs.fallBackWith(q)
	return cs.Find(q)
}

// findOldestSince returns when the oldest subscription that covers q was made. If the store does
// not list q yet, it returns offlineSince. That is always early enough, and a later time only saves
// reading.
func (cs *logCursors) findOldestSince(q store.Queue, subs []*subscription) (since int64) {
	for _, s := range subs {
		isOldestSoFar := since == 0 || s.Since < since
		if s.share == "" && isOldestSoFar && slices.Contains(cs.env.opts.Store.Queues(s.Filter), q) {
			since = s.Since
		}
	}
	return cmp.Or(since, cs.offlineSince)
}

// addFor adds the cursors of the new subscription s. It leaves out the queues that another one
// covers, because messages below the start of s may still be on their way to that subscription.
func (cs *logCursors) addFor(s *subscription, all []*subscription) {
	// AddLive would ignore these queues too. Leaving them out usually saves the search below.
	start := slices.DeleteFunc(slices.Clone(s.Start), func(p store.Position) bool {
		c := cs.Find(p.Queue)
		return c != nil && (c.Next > 0 || !c.Live)
	})

	for i := 0; i < len(all) && len(start) > 0; i++ {
		if other := all[i]; other != s && other.share == "" {
			covered := cs.env.opts.Store.Queues(other.Filter)
			start = slices.DeleteFunc(start, func(p store.Position) bool { return slices.Contains(covered, p.Queue) })
		}
	}
	cs.AddLive(start)

	// A migrating client has a backlog only in the queues in which it has missed messages. Live
	// messages from the other queues of the topic would overtake them.
	for _, at := range s.rewindTo {
		cs.fallBackWith(at.Queue)
	}
}

// addForLive adds a cursor for the first live delivery from q. p2p is delivery.p2p.
func (cs *logCursors) addForLive(q store.Queue, p2p bool, subs []*subscription) *cursor.Cursor {
	if p2p && !slices.Contains(cs.env.opts.Store.Queues(store.P2P), q) {
		// the node consumes q only for other clients, so older messages are not for this session
		return cs.At(q)
	}
	return cs.add(q, subs)
}

func (cs *logCursors) remove(queues []store.Queue) {
	cs.List = slices.DeleteFunc(cs.List, func(p cursor.Cursor) bool { return slices.Contains(queues, p.Queue) })
}

// resolve sets the offset of a cursor that has only a timestamp so far.
func (cs *logCursors) resolve(at store.Position) {
	if p := cs.At(at.Queue); p.Since != 0 {
		p.Next, p.Since = at.Offset, 0
	}
}

// passLive moves a live cursor past a message that needs no delivery.
func (cs *logCursors) passLive(at store.Position) {
	if p := cs.Find(at.Queue); p != nil && p.Live && p.Next <= at.Offset {
		p.MoveTo(at.Offset + 1)
	}
}

// fallBehind switches p from live delivery to catch-up, which begins at the given offset.
func (cs *logCursors) fallBehind(p *cursor.Cursor, offset int64) {
	p.Live, p.Next = false, offset
	cs.fallBackWith(p.Queue)
}

// fallBackWith ends live delivery in the queues whose messages must stay in order with those of q.
func (cs *logCursors) fallBackWith(q store.Queue) {
	cs.FallBack(cs.env.opts.Store.Spread(q), cs.env.opts.Router.Done)
}

// leaveLiveDelivery makes catch-up find the messages of q that are on their way to a subscription
// that is about to end. The router may have matched its current batch without the newer ones.
func (cs *logCursors) leaveLiveDelivery(q store.Queue, subs []*subscription) {
	// A cursor that is already catching up finds them anyway, so its related queues may stay live.
	if p := cs.Find(q); p != nil && p.Live {
		cs.fallBehind(p, cs.nextIn(q))
	} else if p == nil && cs.isResumed() {
		cs.add(q, subs)
	}
}

// nextIn returns the lowest offset that the session may still read from q.
func (cs *logCursors) nextIn(q store.Queue) int64 {
	switch p := cs.Find(q); {
	case p == nil && cs.isResumed(): // none of its subscriptions has a start in q
		return math.MaxInt64
	case p == nil: // q is new, and its first messages may be on their way through the router
		return cs.env.opts.Router.Done(q)
	case p.Live:
		return max(p.Next, cs.env.opts.Router.Done(q))
	default:
		return p.Next // 0 if only Since is known
	}
}

// rewind makes catch-up begin at or before the given position. If that moves an existing cursor
// back, it returns the cursor's previous offset.
func (cs *logCursors) rewind(to store.Position) (was int64, moved bool) {
	p := cs.Find(to.Queue)
	if p == nil {
		cs.List = append(cs.List, cursor.Cursor{Queue: to.Queue, Next: to.Offset})
		return 0, false
	}
	if p.Live { // the router may have matched its current batch without the new subscription
		p.Live, p.Next = false, max(p.Next, cs.env.opts.Router.Done(to.Queue))
	}

	// A cursor without an offset is in a queue that is younger than a subscription, and so begins
	// before all of its messages.
	if p.Since != 0 || p.Next <= to.Offset {
		return 0, false
	}
	was, p.Next = p.Next, to.Offset
	return was, true
}

// markUnavailable keeps catch-up from reading q until Retry is called.
func (cs *logCursors) markUnavailable(q store.Queue) { cs.At(q).Unavailable = true }

// block stops both live delivery and catch-up until Retry is called. It applies to q and to any
// other queues whose messages must stay in order with it. See store.Log.Spread.
func (cs *logCursors) block(q store.Queue) {
	queues := cs.env.opts.Store.Spread(q)
	if queues == nil {
		queues = []store.Queue{q}
	}
	cs.FallBack(queues, cs.env.opts.Router.Done)
	for _, q := range queues {
		if p := cs.Find(q); p != nil {
			p.Unavailable = true
		}
	}
}
