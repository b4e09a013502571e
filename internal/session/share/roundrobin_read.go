package share

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// An ordinary group catches up with pages that are sized for the combined room of its members.

func (d *roundRobin) catchUp() (again bool) {
	if !d.dispatchReturned() {
		return false
	}
	d.g.mu.Lock()
	p := d.cursors.Behind(d.lastRead)
	if p == nil || p.IsBlocked() || len(d.g.members) == 0 || d.g.ended {
		d.g.mu.Unlock()
		return false
	}
	free := d.findRoomLocked()
	if free == 0 {
		d.g.mu.Unlock()
		return false
	}
	all := d.cursors.Together(p, d.g.opts.Store.Spread)
	if all == nil {
		d.g.mu.Unlock()
		return true
	}
	d.cursors.SetPending(all, true)
	d.lastRead = p.Queue
	d.g.mu.Unlock()

	pg, at, err := cursor.ReadPage(d.g.opts.Store, all, &d.query, cursor.PageSize(free))
	if errors.Is(err, store.ErrPending) {
		return true
	}
	d.g.mu.Lock()
	d.cursors.SetPending(all, false)
	d.g.mu.Unlock()
	switch {
	case err != nil:
		return d.g.noteReadFailure(at, err)
	case pg == nil:
		d.g.mu.Lock()
		defer d.g.mu.Unlock()
		d.cursors.FallBack(d.g.opts.Store.Spread(at.Queue), d.g.opts.Router.Done)
		return true
	case pg.Missed > 0:
		d.g.noteMissed(pg.From[0], pg.Missed)
	}
	return d.dispatchPage(pg)
}

// storeIsReady is the store.Query.Ready callback.
func (d *roundRobin) storeIsReady() {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.cursors.SetPending(d.cursors, false)
	d.g.schedule()
}

// findRoomLocked returns how many more messages the members can accept in total. It returns 0 if
// they have no room, or if the group is briefly waiting for more acknowledgments (cursor.Pause). In
// both cases the group is scheduled again later.
func (d *roundRobin) findRoomLocked() int {
	d.g.waiting.Store(true) // set first, because a member may gain room during the loop
	free, window := 0, 0
	for _, m := range d.g.members {
		takes, size := m.Room()
		free += takes
		window += size
	}
	if free == 0 || !d.pause.Ready(free, window, d.endPause) {
		return 0
	}
	d.g.waiting.Store(false)
	return free
}

func (d *roundRobin) endPause() {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.pause.End()
	d.g.schedule()
}

// dispatchPage dispatches as much of a page as the members have room for, and switches to live
// delivery at the end of the log.
func (d *roundRobin) dispatchPage(pg *cursor.Page) (again bool) {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.g.dirty = true
	d.cursors.Begin(pg)
	for i := range pg.Records {
		rec := &pg.Records[i]
		p := d.cursors.At(rec.Queue)
		p.Next = rec.Offset + 1
		_, begun := d.g.qos2Started[rec.Position]
		if begun || d.g.early.HasSent(rec) || !d.g.sub.Wants(rec.Position) || !d.isMineLocked(rec) {
			continue
		}
		if !rec.MayWait() {
			d.dispatchQoS0Locked(rec)
			continue
		}
		if !d.dispatchOrWaitLocked(rec) {
			p.Next = rec.Offset
			return false
		}
	}
	for _, at := range pg.Next {
		d.cursors.At(at.Queue).Next = at.Offset
	}
	d.cursors.Join(pg, d.g.opts.Store.Next, &d.tries)
	return !d.cursors.Live()
}

// dispatchReturned dispatches the messages that members have returned, and reports whether newer
// messages may follow. A message in an unavailable queue waits, and delays only that queue.
func (d *roundRobin) dispatchReturned() bool {
	for {
		d.g.mu.Lock()
		i := slices.IndexFunc(d.g.returned, d.isAvailableLocked)
		if i < 0 || len(d.g.members) == 0 {
			d.g.mu.Unlock()
			return i < 0
		}
		at := d.g.returned[i]
		d.g.mu.Unlock()
		rec, err := getListed(d.g, at, &d.g.returned, itself)
		if err != nil && !errors.Is(err, store.ErrExpired) {
			if !d.g.noteReadFailure(at, err) {
				return false
			}
		} else if !d.dispatchReturnedOne(&rec, at, err) {
			return false
		}
	}
}

func (d *roundRobin) dispatchReturnedOne(rec *store.Record, at store.Position, err error) bool {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	i := slices.Index(d.g.returned, at)
	if i < 0 { // the node gave it up during the read
		return true
	}
	delete(d.g.outstanding, at)
	switch {
	case err != nil:
		d.g.opts.Dropped.DropUnread(d.g.name, at, 1, drop.Deleted)
	case !d.dispatchOrWaitLocked(rec):
		d.g.outstanding[at] = struct{}{}
		return false
	}
	d.g.returned = removeNearFront(d.g.returned, i)
	d.g.dirty = true
	return true
}

func (d *roundRobin) freezeLocked() { d.cursors.Freeze(d.g.opts.Router.Done) }

func (d *roundRobin) isAvailableLocked(at store.Position) bool {
	p := d.cursors.Find(at.Queue)
	return p == nil || !p.Unavailable
}

func (d *roundRobin) markUnavailableLocked(q store.Queue) {
	d.cursorLocked(q).Unavailable = true
	if !d.retrying && !d.g.ended {
		d.retrying = true
		time.AfterFunc(cursor.RetryAfter, d.retryUnavailable)
	}
}

// retryUnavailable reads the unavailable queues again.
func (d *roundRobin) retryUnavailable() {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	d.retrying = false
	d.cursors.Retry(d.g.opts.Store.Spread, d.g.opts.Router.Done)
	d.g.schedule()
}
