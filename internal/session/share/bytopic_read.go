package share

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The members of an ordered group take turns to catch up. A page starts at the slowest lane of one
// member, and also serves the lanes of other members that are close to it. Nothing is buffered
// between pages.

const (
	// maxLead is how many offsets another member's lane may be ahead of a page to share it.
	maxLead = 2048
	// recordOverhead approximates what a store counts per record besides its topic and payload.
	recordOverhead = 64
)

// reader is the catch-up state of an ordered group.
type reader struct {
	query      store.Query
	reading    store.Units // the units that query matches; only the task and its reads use it
	recordSize int         // the average in the last page
	turn       int

	queues   map[store.Queue]bool  // the queues in which every lane has a cursor
	indexing []store.Queue         // see cursor.Cursor.Pending
	down     []store.Queue         // the queues whose last read failed
	retryDue bool                  // it is time to read them again
	missed   map[store.Queue]int64 // the expired offsets below these have been counted
}

// pagePlan says where to read a page, and for which lanes.
type pagePlan struct {
	seat  *seat
	from  []cursor.Cursor
	lanes [store.ShareUnits]*lane
	room  int
}

func (d *byTopic) catchUp() (again bool) {
	d.sortReturned()
	d.checkHolds()
	d.redeliver()

	d.g.mu.Lock()
	plan := d.planPageLocked()
	d.g.mu.Unlock()
	if plan == nil {
		return false
	}
	pg, at, err := cursor.ReadPage(d.g.opts.Store, plan.from, &d.query, min(plan.room, cursor.PageBytes/d.recordSize+1)*d.recordSize)
	if errors.Is(err, store.ErrPending) {
		return true
	}
	d.g.mu.Lock()
	d.indexing = slices.DeleteFunc(d.indexing, func(q store.Queue) bool { return cursor.List(plan.from).Find(q) != nil })
	if pg != nil && d.isCurrentLocked() {
		d.countMissedLocked(pg)
		d.dispatchToLanesLocked(plan, pg)
	}
	d.g.mu.Unlock()
	return err == nil || d.g.noteReadFailure(at, err)
}

// storeIsReady is the store.Query.Ready callback.
func (d *byTopic) storeIsReady() {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.indexing = nil
	d.g.schedule()
}

func (d *byTopic) freezeLocked() {
	for _, l := range d.each {
		l.cursors.Freeze(d.g.opts.Router.Done)
	}
}

// wakeLocked lets the lanes try again if the reason for their wait may have ended. Queues
// become available only here, so that the task handles their returned messages before it reads on.
func (d *byTopic) wakeLocked() {
	resumed := d.g.resumed.Swap(false)
	for _, l := range d.each {
		l.stuck = l.stuck && !resumed
		if d.retryDue {
			l.redoDue = len(l.redo) > 0
			l.cursors.Freeze(d.g.opts.Router.Done)
		}
	}
	if d.retryDue {
		d.down, d.retryDue = nil, false
	}
}

// markUnavailableLocked makes all lanes wait for a queue that could not be read.
func (d *byTopic) markUnavailableLocked(q store.Queue) {
	d.down = append(d.down, q)
	if len(d.down) == 1 && !d.g.ended {
		time.AfterFunc(cursor.RetryAfter, func() {
			d.g.mu.Lock()
			defer d.g.mu.Unlock()
			d.retryDue = true
			d.g.schedule()
		})
	}
}

func (d *byTopic) isAvailableLocked(at store.Position) bool { return !d.isDownLocked(at.Queue) }

// isDownLocked reports whether q is unavailable, or would overtake a queue that is.
func (d *byTopic) isDownLocked(q store.Queue) bool {
	return slices.ContainsFunc(d.down, func(down store.Queue) bool {
		return down == q || slices.Contains(d.g.opts.Store.Spread(down), q)
	})
}

// addQueueLocked gives every lane a cursor in q. A newly discovered queue is read from the time
// when the group was created.
func (d *byTopic) addQueueLocked(q store.Queue) {
	if d.queues[q] {
		return
	}
	d.queues[q] = true
	for _, l := range d.each {
		if l.cursors.Find(q) == nil {
			l.cursors = append(l.cursors, cursor.Cursor{Queue: q, Since: d.g.since})
			l.cursors.FallBack(d.g.opts.Store.Spread(q), d.g.opts.Router.Done)
			d.g.schedule()
		}
	}
}

// wantsPage reports whether the lane could dispatch messages from the log.
func (l *lane) wantsPage() bool { return l.isOpen() && !l.redoDue && !l.stuck }

// planPageLocked plans a page for the next member that is behind and has room. It returns nil if
// there is none.
func (d *byTopic) planPageLocked() *pagePlan {
	if !d.isCurrentLocked() || d.g.ended {
		return nil
	}
	for range d.lanes {
		d.turn = (d.turn + 1) % len(d.lanes)
		l := d.lanes[d.turn]
		if l == nil || !l.wantsPage() {
			continue
		}
		q, behind := d.nextQueueLocked(l)
		if !behind {
			continue
		}
		d.g.waiting.Store(true) // set first, because the member may gain room at any time
		s := l.owner
		if free, window := s.Room(); free > 0 && s.pause.Ready(free, window, func() { d.endSeatPause(s) }) {
			l.lastRead = q
			plan := &pagePlan{seat: s, from: d.pageStartLocked(s, q), room: free}
			d.addLanesLocked(plan)
			return plan
		}
	}
	return nil
}

func (d *byTopic) endSeatPause(s *seat) {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	s.pause.End()
	d.g.schedule()
}

// nextQueueLocked picks a readable queue in which the lane is behind, round-robin.
func (d *byTopic) nextQueueLocked(l *lane) (q store.Queue, found bool) {
	first := 1 + slices.IndexFunc(l.cursors, func(c cursor.Cursor) bool { return c.Queue == l.lastRead })
	for i := range l.cursors {
		c := &l.cursors[(first+i)%len(l.cursors)]
		if !c.Live && !slices.Contains(d.indexing, c.Queue) && !d.isDownLocked(c.Queue) {
			return c.Queue, true
		}
	}
	return 0, false
}

// pageStartLocked returns the lowest cursors of a member's lanes that are behind in q, for q and
// the queues that have to be read together with it.
func (d *byTopic) pageStartLocked(s *seat, q store.Queue) (from cursor.List) {
	queues := []store.Queue{q}
	for _, other := range d.g.opts.Store.Spread(q) {
		if other != q && !d.isDownLocked(other) {
			d.addQueueLocked(other)
			queues = append(queues, other)
		}
	}
	for _, l := range d.each {
		if l.owner == s && l.wantsPage() && !l.cursors.Find(q).Live {
			l.cursors.FallBack(queues, d.g.opts.Router.Done)
			for _, q := range queues {
				from = keepLowest(from, *l.cursors.Find(q))
			}
		}
	}
	d.indexing = append(d.indexing, queues...)
	return from
}

// keepLowest puts c into the list, unless the list's cursor for that queue is further behind.
func keepLowest(list cursor.List, c cursor.Cursor) cursor.List {
	switch old := list.Find(c.Queue); {
	case old == nil:
		return append(list, c)
	case !c.Live && (old.Live || c.Since != 0 || (old.Since == 0 && c.Next < old.Next)):
		*old = c
	}
	return list
}

// addLanesLocked chooses the lanes that a page serves.
func (d *byTopic) addLanesLocked(plan *pagePlan) {
	seats := []*seat{plan.seat}
	d.reading = 0
	for u, l := range d.each {
		if !l.wantsPage() || slices.ContainsFunc(plan.from, func(from cursor.Cursor) bool {
			c := l.cursors.Find(from.Queue)
			return c.Live || (l.owner != plan.seat && (c.Since != from.Since || c.Next < from.Next || c.Next > from.Next+maxLead))
		}) {
			continue
		}
		if !slices.Contains(seats, l.owner) {
			free, _ := l.owner.Room()
			if free == 0 {
				continue
			}
			seats, plan.room = append(seats, l.owner), plan.room+free
		}
		plan.lanes[u], d.reading = l, d.reading.With(u)
	}
}

// dispatchToLanesLocked dispatches a page. A lane stops at the first message that has to wait, and
// the others continue. A lane that stops is removed from the plan, so that its cursors stay put.
func (d *byTopic) dispatchToLanesLocked(plan *pagePlan, pg *cursor.Page) {
	d.g.dirty = true
	d.g.waiting.Store(true) // set first, because a member may gain room right after it has refused

	// The page was read without the lock. Meanwhile a lane may have been released, or may have a
	// returned message that the page must not overtake.
	for u, l := range &plan.lanes {
		if l != nil && (l != d.lanes[u] || l.redoDue || !l.beginPage(pg)) {
			plan.lanes[u] = nil
		}
	}

	size := 0
	for i := range pg.Records {
		rec := &pg.Records[i]
		size += len(rec.Topic) + len(rec.Payload) + recordOverhead
		u := store.TopicUnitOf(rec.Topic)
		if l := plan.lanes[u]; l != nil && !d.dispatchFromPageLocked(l, rec) {
			plan.lanes[u] = nil
		}
	}
	if size > 0 {
		d.recordSize = size / len(pg.Records)
	}

	for _, l := range &plan.lanes {
		if l != nil {
			d.finishPageLocked(l, pg)
		}
	}
}

// dispatchFromPageLocked handles one message of a page, and moves the cursor of its lane. It
// returns false if the message has to wait.
func (d *byTopic) dispatchFromPageLocked(l *lane, rec *store.Record) bool {
	c := l.cursors.Find(rec.Queue)
	if rec.Offset < c.Next { // the page starts at the slowest lane
		return true
	}
	if d.advanceLocked(l, rec) {
		c.Next = rec.Offset + 1
		return true
	}

	// A lane that is open still wants a page. Unless it is marked as stuck, the task would read and
	// offer the refused message again and again.
	c.Next, l.stuck = rec.Offset, l.isOpen()
	return false
}

// finishPageLocked moves a lane that has handled all of its messages in a page to the end of that
// page, unless the lane was already beyond it.
func (d *byTopic) finishPageLocked(l *lane, pg *cursor.Page) {
	for _, at := range pg.Next {
		c := l.cursors.Find(at.Queue)
		c.Next = max(c.Next, at.Offset)
	}
	// With a count of 0, the queues of a page only ever switch to live delivery together.
	l.cursors.Join(pg, d.g.opts.Store.Next, new(uint8))
}

// beginPage resolves the cursors that were known only by time, and reports whether the page starts
// early enough for the lane.
func (l *lane) beginPage(pg *cursor.Page) (covered bool) {
	covered = true
	for _, from := range pg.From {
		c := l.cursors.Find(from.Queue)
		if c.Since != 0 {
			c.Next, c.Since = from.Offset, 0
		}
		covered = covered && from.Offset <= c.Next
	}
	return covered
}

// countMissedLocked counts expired offsets once, although every lane passes them.
func (d *byTopic) countMissedLocked(pg *cursor.Page) {
	from := slices.MinFunc(pg.From, func(a, b store.Position) int { return cmp.Compare(a.Queue, b.Queue) })
	end := from.Offset + pg.Missed
	from.Offset = max(from.Offset, d.missed[from.Queue])
	if from.Offset < end {
		d.missed[from.Queue] = end
		d.g.noteMissed(from, end-from.Offset)
	}
}
