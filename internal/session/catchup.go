package session

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// backlog implements catch-up. It reads from the log the messages that a session has missed, until
// the session can return to live delivery.
type backlog struct {
	*link
	out *sender

	lastRead  store.Queue // the queue that was read last
	returning bool        // the session was resumed and has not caught up yet
	pause     cursor.Pause
	queued    int32        // how many messages before queuedBelow this connection has read
	query     *store.Query // the query for catch-up reads; nil while the session is live
	queryOf   *subIndex    // the subscriptions that query was built from
	// the end of the log when the session was resumed; for Limits.QueuedMessages
	queuedBelow []store.Position
	tries       int // see cursor.List.Join
}

func (b *backlog) noteReturningLocked() { b.returning = true }

func (b *backlog) afterPause() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pause.End()
	b.schedule()
}

// catchUp keeps reading pages as long as each one reaches the end of a queue, so that a device with
// a small backlog finishes in a single run of its task. It reports whether the task should run
// again immediately.
func (b *backlog) catchUp() (again bool) {
	for {
		b.mu.Lock()
		behind := b.out.cursors.CountBehind()
		b.mu.Unlock()
		again = b.readPage()
		b.mu.Lock()
		b.out.releasePayloadsLocked()
		left := b.out.cursors.CountBehind()
		if left == 0 {
			b.returning = false
			b.out.noteCaughtUpLocked()
			b.dropQueryLocked()
		}
		b.mu.Unlock()
		if !again || left >= behind {
			return again
		}
	}
}

// readPage reads and delivers one page from the next queue in which the session is behind. It
// reports whether the task should run again immediately.
func (b *backlog) readPage() (again bool) {
	b.mu.Lock()
	if b.out.resend.hasEndsToFindLocked() {
		b.mu.Unlock()
		b.out.resend.findUnknownEnds()
		b.mu.Lock()
	}
	b.out.order.sendCaughtUpLocked()
	p := b.out.cursors.Behind(b.lastRead)
	if b.hasEnded() || p == nil {
		b.mu.Unlock()
		return false
	}
	if !b.out.hasRoomLocked() || !b.pause.Ready(b.out.countFreeLocked(), b.out.currentWindow(), b.afterPause) {
		b.out.awaitRoomLocked()
		b.mu.Unlock()
		return false
	}
	if p.IsBlocked() {
		b.mu.Unlock()
		return false
	}
	all := b.out.cursors.Together(p, b.env.opts.Store.Spread)
	if all == nil {
		b.mu.Unlock()
		return true
	}
	b.out.cursors.SetPending(all, true)
	b.lastRead = p.Queue
	b.out.stopAwaitingRoomLocked()
	bytes := cursor.PageSize(b.out.countFreeLocked())
	q, index := b.queryLocked()
	b.mu.Unlock()

	pg, at, err := cursor.ReadPage(b.env.opts.Store, all, q, bytes)
	if errors.Is(err, store.ErrPending) {
		return true
	}
	b.mu.Lock()
	b.out.cursors.SetPending(all, false)
	if err == nil && pg == nil {
		b.out.cursors.fallBackWith(at.Queue)
	}
	b.mu.Unlock()
	switch {
	case err != nil:
		return b.out.readFailed(at, err)
	case pg == nil:
		return true
	case pg.Missed > 0:
		b.dropDeleted(pg.From[0], pg.Missed)
	}
	return b.deliverPage(pg, index)
}

// queryLocked returns the query for the current subscriptions, and the index that it was built
// from.
func (b *backlog) queryLocked() (*store.Query, *subIndex) {
	if index := b.out.subs.indexLocked(b.id); b.queryOf != index {
		b.dropQueryLocked()
		b.query = &store.Query{Filters: index.filters(), Match: index.matches, Ready: b.storeIsReady}
		b.queryOf = index
	}
	return b.query, b.queryOf
}

func (b *backlog) dropQueryLocked() {
	if b.query != nil {
		b.query.Cancel()
		b.query, b.queryOf = nil, nil
	}
}

// storeIsReady is the store.Query.Ready callback.
func (b *backlog) storeIsReady() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.out.cursors.SetPending(b.out.cursors.List, false)
	b.schedule()
}

// deliverPage delivers as much of a page as the client has room for, and switches to live delivery
// at the end of the log. If the index has been replaced since the page was read, it discards the
// page, which is then read again.
func (b *backlog) deliverPage(pg *cursor.Page, index *subIndex) (again bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.out.subs.index != index {
		return true
	}
	b.out.cursors.Begin(pg)
	// Checkpoints do not cover a session that is catching up, so it has to write its own Progress
	// record. A page without matching messages is cheap to skip again, and does not justify a
	// record that every node has to read.
	if len(pg.Records) > 0 {
		b.out.progress.noteReadLocked()
	}
	for i := range pg.Records {
		if rec := &pg.Records[i]; rec.Spelling != store.Exact {
			*rec = *b.out.spellingLocked(rec, "")
		}
	}
	var p *cursor.Cursor
	for i := range pg.Records {
		if b.hasEnded() {
			return false
		}
		rec := &pg.Records[i]
		if p == nil || p.Queue != rec.Queue {
			p = b.out.cursors.At(rec.Queue)
		}
		read := b.out.authz.checkFirstReadLocked(pg.Records[i:])
		if !b.out.order.sendHeldBeforeLocked(rec.Position) || !b.out.hasRoomLocked() || read == readPending ||
			!b.out.holdPayloadLocked(rec, false) {
			p.MoveTo(rec.Offset)
			b.out.awaitRoomLocked()
			return false
		}
		p.MoveTo(rec.Offset + 1)
		b.deliverMissed(rec, read)
	}
	for _, at := range pg.Next {
		b.out.cursors.At(at.Queue).MoveTo(at.Offset)
	}
	b.out.cursors.Join(pg, b.env.opts.Store.Next, &b.tries)
	b.out.order.sendCaughtUpLocked()
	return !b.out.cursors.Live()
}

// deliverMissed sends or drops a message from the log. read is the authorization server's answer.
func (b *backlog) deliverMissed(rec *store.Record, read readState) {
	switch d, result := b.out.mergeMatchingLocked(rec); {
	// The client was offline, so its QoS 0 subscription has neither sent nor counted the message.
	case d.qos == 0 && waitsInLog(rec.Position, d.forbiddenQoS, b.out.qos2.resumedLocked()) && rec.Order.Time <= b.opened:
		b.drop(rec, drop.Denied)
	case result == unwanted || !waitsInLog(rec.Position, d.qos, b.out.qos2.resumedLocked()):
	case result == forbidden:
		b.drop(rec, drop.Denied)
	case read == readDenied:
		b.drop(rec, drop.DeniedByServer)
	case !b.countQueuedLocked(rec):
		b.drop(rec, drop.QueueLimit)
	default:
		b.out.send(rec, &d)
	}
}

// limitQueueLocked applies the queue limit to the messages below ends. The count starts at queued.
func (b *backlog) limitQueueLocked(ends []store.Position, queued int) {
	b.queuedBelow, b.queued = ends, int32(queued)
}

// readsQueuedLocked reports whether catch-up has yet to reach the ends from limitQueueLocked.
func (b *backlog) readsQueuedLocked() bool {
	return slices.ContainsFunc(b.out.cursors.List, func(c cursor.Cursor) bool {
		return !c.Live && store.Position{Queue: c.Queue, Offset: c.Next}.Below(b.queuedBelow)
	})
}

// countQueuedLocked counts rec if it arrived while the client was offline, and reports whether it
// is within Limits.QueuedMessages.
func (b *backlog) countQueuedLocked(rec *store.Record) bool {
	limit, own := b.policy.queuedMessages, b.consumer()
	if own != nil {
		limit = own.Queue.limit
	}
	if limit <= 0 || !rec.Below(b.queuedBelow) || b.out.isExpired(rec) {
		return true
	}
	b.queued++
	queued := int(b.queued)
	if own != nil && queued > limit {
		own.Queue.NoteCompleted(1) // or the store would report it again
		own.noteExcess(1)
	} else if queued == limit+1 {
		b.report(msgNotSent, &mqtt.Error{
			Reason:    "too many messages were queued while the client was offline",
			LogFields: []any{"limit", limit, "key", "maxQueuedMessages"},
		})
	}
	return queued <= limit
}
