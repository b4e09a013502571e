package share

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A message that a member returns goes back to its lane. After a restart, an import or the failure
// of a node, only its position is known, so it has to be read to find the lane. In a cluster, every
// node reads the messages in store.Share.Redo, and claims the messages in its own lanes.

// redelivery is a message that a lane has to send again.
type redelivery struct {
	at    store.Position
	order store.Order
}

func (a redelivery) compare(b redelivery) int {
	switch {
	case a.at.Queue == b.at.Queue:
	case a.order.Before(&b.order):
		return -1
	case b.order.Before(&a.order):
		return 1
	}
	return cmp.Compare(a.at.Offset, b.at.Offset)
}

// claims tracks the returned messages that pass between the nodes. The messages that members can
// have in flight limit its size, apart from an imported backlog.
type claims struct {
	unclaimed []store.Position        // the messages of Share.Redo that may be for this node
	foreign   map[store.Position]int  // the unit of each one that was not
	claimed   map[store.Position]bool // until the store has accepted the claim
	handBack  []store.Position        // outstanding messages for lanes of other nodes
}

// requeueLocked gives messages back to their lanes, and returns those that have none.
func (d *byTopic) requeueLocked(messages []store.Position) (rest []store.Position) {
	for _, at := range messages {
		if f, found := d.endFlightLocked(at); found && slices.Contains(d.lanes[:], f.lane) {
			d.addRedoLocked(f.lane, redelivery{at, f.order})
		} else {
			rest = append(rest, at)
		}
	}
	return rest
}

// adoptLocked also requeues the messages, because m may never receive them, and a later member then
// has to start with them.
func (d *byTopic) adoptLocked(m Member) bool {
	if d.g.hasRemoteMembersLocked() {
		return false
	}
	adopted := m.Adopt(d.g.name)
	d.g.requeueLocked(adopted)
	return len(adopted) > 0
}

func (d *byTopic) addRedoLocked(l *lane, r redelivery) {
	if i, found := slices.BinarySearchFunc(l.redo, r, redelivery.compare); !found || l.redo[i].at != r.at {
		l.redo = slices.Insert(l.redo, i, r)
	}
	l.redoDue, l.stuck = true, false
	l.cursors.Freeze(d.g.opts.Router.Done)
}

// listUnclaimedLocked selects the messages of the current assignment that sortReturned has to read.
func (d *byTopic) listUnclaimedLocked() {
	known := d.foreign
	d.unclaimed, d.foreign = nil, map[store.Position]int{}
	for _, at := range d.g.part.share.Redo {
		if u, found := known[at]; found && d.lanes[u] == nil {
			d.foreign[at] = u
		} else if !d.claimed[at] && d.g.part.units != 0 {
			d.unclaimed = append(d.unclaimed, at)
		}
	}
	sortByOffset(d.unclaimed)
}

// sortReturned finds the lanes of the messages that are known only by their positions. Those in
// unavailable queues remain. Only the task calls it.
func (d *byTopic) sortReturned() {
	d.readEach(&d.g.returned, func(at store.Position, rec *store.Record) {
		if _, pending := d.g.outstanding[at]; !pending { // a session has finished it
			return
		}
		if rec == nil {
			d.dropDeletedLocked(at)
		} else if l := d.lanes[store.TopicUnitOf(rec.Topic)]; l != nil {
			d.returnToLaneLocked(l, rec)
		} else {
			d.handBack, d.g.dirty = append(d.handBack, at), true
		}
	})
	d.readEach(&d.unclaimed, d.claimLocked)
}

// readEach removes the messages of available queues from a list that Group.mu guards, and calls
// handleLocked for each. rec is nil if the message has been deleted.
func (d *byTopic) readEach(list *[]store.Position, handleLocked func(at store.Position, rec *store.Record)) {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	for d.isCurrentLocked() {
		i := slices.IndexFunc(*list, d.isAvailableLocked)
		if i < 0 {
			return
		}
		at := (*list)[i]
		d.g.mu.Unlock()
		rec, ok := fetch(d, at, list, itself)
		d.g.mu.Lock()
		i = slices.Index(*list, at)
		if ok && i >= 0 && d.isCurrentLocked() {
			*list = removeNearFront(*list, i)
			handleLocked(at, rec)
		}
	}
}

// fetch reads a message with getListed. rec is nil if it has been deleted. If ok is false, its
// queue has been marked as unavailable.
func fetch[T any](d *byTopic, at store.Position, list *[]T, positionOf func(T) store.Position) (rec *store.Record, ok bool) {
	found, err := getListed(d.g, at, list, positionOf)
	switch {
	case err == nil:
		return &found, true
	case errors.Is(err, store.ErrExpired):
		return nil, true
	case !d.g.noteReadFailure(at, err): // the store is closed, so there is no retry
		d.g.mu.Lock()
		defer d.g.mu.Unlock()
		d.down = append(d.down, at.Queue)
	}
	return nil, false
}

// claimLocked takes over a message of store.Share.Redo if it belongs to a lane of this node.
func (d *byTopic) claimLocked(at store.Position, rec *store.Record) {
	u := store.UnitOf(at) // this only decides which node counts a deleted message
	if rec != nil {
		u = store.TopicUnitOf(rec.Topic)
	}
	switch _, has := d.g.outstanding[at]; {
	case d.lanes[u] == nil:
		d.foreign[at] = u
		return
	case has:
	case rec == nil:
		d.dropDeletedLocked(at)
	default:
		d.g.outstanding[at] = struct{}{}
		d.returnToLaneLocked(d.lanes[u], rec)
	}
	d.claimed[at], d.g.dirty = true, true
}

// confirmReportLocked forgets the claims of a report that the store has accepted.
func (d *byTopic) confirmReportLocked(r *store.ShareReport) {
	if r.Ordered != nil {
		for _, at := range r.Ordered.Claimed {
			delete(d.claimed, at)
		}
	}
}

func (d *byTopic) returnToLaneLocked(l *lane, rec *store.Record) {
	if _, begun := d.g.qos2Started[rec.Position]; begun {
		d.holdStartedLocked(l, rec.Position)
	} else {
		d.addRedoLocked(l, redelivery{rec.Position, rec.Order})
	}
}

func (d *byTopic) dropDeletedLocked(at store.Position) {
	if _, begun := d.g.qos2Started[at]; !begun { // otherwise its session counts it
		d.g.opts.Dropped.DropUnread(d.g.name, at, 1, drop.Deleted)
	}
	delete(d.g.outstanding, at)
	d.g.dirty = true
}

// redeliver sends the returned messages of each lane, as far as its member has room. Only the task
// calls it.
func (d *byTopic) redeliver() {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	for u, l := range d.each {
		d.redeliverLaneLocked(u, l)
	}
}

// redeliverLaneLocked sends the returned messages of l, the lane of unit u. It releases Group.mu
// while it reads each message.
func (d *byTopic) redeliverLaneLocked(u int, l *lane) {
	isAvailable := func(r redelivery) bool { return d.isAvailableLocked(r.at) }
	for d.mayRedeliverLocked(u, l) {
		// If only messages of unavailable queues remain, the lane continues with the other queues.
		// wakeLocked sets redoDue again for the retry.
		i := slices.IndexFunc(l.redo, isAvailable)
		l.redoDue = i >= 0
		if i < 0 {
			return
		}

		d.g.waiting.Store(true) // set first, because the member may gain room at any time
		if free, _ := l.owner.Room(); free == 0 {
			return
		}

		at := l.redo[i].at
		d.g.mu.Unlock()
		rec, ok := fetch(d, at, &l.redo, func(r redelivery) store.Position { return r.at })
		d.g.mu.Lock()

		// During the read, the lane may have moved, or an older message may have been returned,
		// which has to go first. i is still in range, because only the task removes messages from
		// l.redo.
		if !ok || !d.mayRedeliverLocked(u, l) || l.redo[i].at != at {
			continue
		}
		l.stuck = !d.redeliverLocked(l, at, rec)
		if !l.stuck {
			l.redo, d.g.dirty = removeNearFront(l.redo, i), true
		}
	}
}

// mayRedeliverLocked reports whether l is still the lane of unit u, and may have a returned message
// that its member can take.
func (d *byTopic) mayRedeliverLocked(u int, l *lane) bool {
	isCurrent := d.isCurrentLocked() && d.lanes[u] == l
	return isCurrent && l.redoDue && l.isOpen() && !l.stuck
}

// redeliverLocked handles a lane's oldest returned message. It returns false if it has to wait.
func (d *byTopic) redeliverLocked(l *lane, at store.Position, rec *store.Record) bool {
	switch _, begun := d.g.qos2Started[at]; {
	case rec == nil:
		d.dropDeletedLocked(at)
	case begun:
		d.holdStartedLocked(l, at)
	default:
		delete(d.g.outstanding, at)
		if !d.g.dispatchLocked(rec) {
			d.g.outstanding[at] = struct{}{}
			return false
		}
	}
	return true
}
