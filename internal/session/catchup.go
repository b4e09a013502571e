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
//
// Only the client's task reads pages. It plans a page with link.mu held, reads the page without the
// lock, and takes the lock again to deliver it. No page is kept. If the client runs out of room,
// the cursor stops at the first unsent message, and a later run reads again from there.
type backlog struct {
	*link
	out *sender

	lastRead  store.Queue // the queue that was read last, so that the queues take turns
	returning bool        // the session was resumed and has not caught up yet; see link.taskQueue
	pause     cursor.Pause
	tries     uint8        // see cursor.List.Join
	queued    int32        // how many messages before queuedBelow this connection has read
	query     *store.Query // the query for catch-up reads; nil while the session is live
	queryOf   *subIndex    // the subscriptions that query was built from
	// The queue limit applies to the messages below queuedBelow. That is where the log ended when
	// the session was resumed, or when Consumer.LimitQueue last applied the limit.
	queuedBelow []store.Position
}

func (b *backlog) noteReturningLocked() { b.returning = true }

// afterPause is the callback for cursor.Pause.Ready.
func (b *backlog) afterPause() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pause.End()
	b.schedule()
}

// catchUp keeps reading pages as long as each one reaches the end of a queue, so that a device with
// a small backlog finishes in a single run of its task. After any other page it returns, so that a
// large backlog does not keep a worker from other clients. It reports whether the task should run
// again immediately.
func (b *backlog) catchUp() (again bool) {
	for {
		before := b.countBehind()
		again = b.readPage()
		after := b.finishPage()
		if !again || after >= before {
			return again
		}
	}
}

func (b *backlog) countBehind() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.out.cursors.CountBehind()
}

// finishPage releases the payloads of a page, and the state of catch-up if all queues are live. It
// returns the number of queues in which the session is still behind.
func (b *backlog) finishPage() (behind int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.out.releasePayloadsLocked()

	behind = b.out.cursors.CountBehind()
	if behind == 0 {
		b.returning = false
		b.out.noteCaughtUpLocked()
		b.dropQueryLocked()
	}
	return behind
}

// pagePlan holds what it takes to read a page without link.mu.
type pagePlan struct {
	from  []cursor.Cursor // copies of the cursors to read from; nil if there is nothing to read now
	bytes int
	query *store.Query
	index *subIndex // the subscriptions that query was built from
}

// readPage reads and delivers one page from the next queue in which the session is behind. It
// reports whether the task should run again immediately.
func (b *backlog) readPage() (again bool) {
	plan, again := b.planPage()
	if plan.from == nil {
		return again
	}

	pg, at, err := cursor.ReadPage(b.env.opts.Store, plan.from, plan.query, plan.bytes)
	if errors.Is(err, store.ErrPending) {
		// The cursors stay pending until storeIsReady runs. Other queues can be read meanwhile.
		return true
	}

	// Without a page or an error, the read has revealed that the queue shares topics with others.
	// Their live messages would overtake its backlog, so they have to be read together with it.
	foundSpread := err == nil && pg == nil
	b.mu.Lock()
	b.out.cursors.SetPending(plan.from, false)
	if foundSpread {
		b.out.cursors.fallBackWith(at.Queue)
	}
	b.mu.Unlock()

	switch {
	case err != nil:
		return b.out.readFailed(at, err)
	case foundSpread:
		return true
	case pg.Missed > 0 && b.mayHaveMissed():
		b.dropDeleted(pg.From[0], pg.Missed)
	}
	return b.deliverPage(pg, plan.index)
}

// mayHaveMissed reports whether a deleted part of the log can have held messages for the session.
// While it is offline, nothing waits for a p2p subscription that was not stored.
func (b *backlog) mayHaveMissed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.returning || slices.ContainsFunc(b.out.subs.all, func(s *subscription) bool {
		return b.out.subs.queuing.hasBacklog(&s.Subscription) && (!s.p2p() || len(s.Start) > 0)
	})
}

// planPage does the work that precedes a read, and returns the result of planPageLocked.
func (b *backlog) planPage() (plan pagePlan, again bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	// While the end of a queue is unknown, all of its messages would be sent with DUP. The lookup
	// may block on the store, so it runs without the lock.
	if b.out.resend.hasEndsToFindLocked() {
		b.mu.Unlock()
		b.out.resend.findUnknownEnds()
		b.mu.Lock()
	}

	// Held QoS 0 messages may have waited for a full connection, even if no page is left to read.
	b.out.order.sendCaughtUpLocked()
	return b.planPageLocked()
}

// planPageLocked chooses the queues to read next. If it returns an empty plan, again reports
// whether another queue may be readable now. If not, whatever ends the wait schedules the task.
func (b *backlog) planPageLocked() (plan pagePlan, again bool) {
	next := b.out.cursors.Behind(b.lastRead)
	if b.hasEnded() || next == nil {
		return pagePlan{}, false
	}

	// This only saves reads. deliverRecordsLocked checks for room, and for the end, by itself.
	if !b.out.hasRoomLocked() || !b.pause.Ready(b.out.countFreeLocked(), b.out.currentWindow(), b.afterPause) {
		b.out.awaitRoomLocked()
		return pagePlan{}, false
	}

	// Behind prefers a readable queue, so all of them are waiting for a retry or for storeIsReady.
	if next.IsBlocked() {
		return pagePlan{}, false
	}
	plan.from = b.out.cursors.Together(next, b.env.opts.Store.Spread)
	if plan.from == nil {
		// The page would overtake the messages of an unavailable queue. Together has blocked the
		// cursors, so the next run picks another queue.
		return pagePlan{}, true
	}

	// The store may call storeIsReady before the read returns. If the cursors were marked only
	// after the read, they would then stay pending forever.
	b.out.cursors.SetPending(plan.from, true)
	b.lastRead = next.Queue
	b.out.stopAwaitingRoomLocked() // saves a run of the task at the next acknowledgment
	plan.bytes = cursor.PageSize(b.out.countFreeLocked())
	plan.query, plan.index = b.queryLocked()
	return plan, false
}

// queryLocked returns the query for the current subscriptions, and the index that it was built
// from. The query is reused until the index is replaced, because the store caches lookups in it.
func (b *backlog) queryLocked() (*store.Query, *subIndex) {
	if index := b.out.subs.indexLocked(b.id); b.queryOf != index {
		b.dropQueryLocked()
		b.query = &store.Query{Filters: index.filters(b.out.subs.queuing), Match: index.matches, Ready: b.storeIsReady}
		b.queryOf = index
	}
	return b.query, b.queryOf
}

// dropQueryLocked cancels the query, so that the store stops indexing for it. A pending read still
// leads to a call of storeIsReady, without which its cursors would stay blocked.
func (b *backlog) dropQueryLocked() {
	if b.query != nil {
		b.query.Cancel()
		b.query, b.queryOf = nil, nil
	}
}

// storeIsReady is the store.Query.Ready callback. The store does not say which queue is ready, so
// all of them are tried again.
func (b *backlog) storeIsReady() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.out.cursors.SetPending(b.out.cursors.List, false)
	b.schedule()
}

// deliverPage delivers as much of a page as the client has room for, and switches to live delivery
// at the end of the log. index holds the subscriptions for which the page was read. It reports
// whether the task should run again immediately.
func (b *backlog) deliverPage(pg *cursor.Page, index *subIndex) (again bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	// If the subscriptions changed during the read, the page may lack messages for a new one, and
	// the cursors would pass them for good. The cursors have not moved, so the page is read again.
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
	if !b.deliverRecordsLocked(pg.Records) {
		return false
	}

	// The read may have skipped messages on other topics after the last record.
	for _, at := range pg.Next {
		b.out.cursors.At(at.Queue).MoveTo(at.Offset)
	}
	b.out.cursors.Join(pg, b.env.opts.Store.Next, &b.tries)
	b.out.order.sendCaughtUpLocked()
	return !b.out.cursors.Live()
}

// deliverRecordsLocked sends or drops the records of a page in order, and moves the cursors past
// them. It returns false if a record has to wait or the connection has ended.
func (b *backlog) deliverRecordsLocked(recs []store.Record) bool {
	// All records get their final topics first, because checkFirstReadLocked looks ahead.
	for i := range recs {
		if rec := &recs[i]; rec.Addresses != nil {
			*rec = *b.out.addressLocked(rec)
		}
	}

	var p *cursor.Cursor
	for i := range recs {
		// The stored session must not count a message as sent once deliveries have stopped.
		if b.hasEnded() {
			return false
		}
		rec := &recs[i]
		if p == nil || p.Queue != rec.Queue {
			p = b.out.cursors.At(rec.Queue)
		}

		read := b.out.authz.checkFirstReadLocked(recs[i:])
		if !b.prepareDeliveryLocked(rec, read) {
			p.MoveTo(rec.Offset) // saves skipping the messages on other topics again
			b.out.awaitRoomLocked()
			return false
		}
		p.MoveTo(rec.Offset + 1)
		b.deliverMissedLocked(rec, read)
	}
	return true
}

// prepareDeliveryLocked reports whether rec can be delivered now. The order of its steps matters.
// The held QoS 0 messages that precede rec go first, and may use up the room. The payload is
// charged to the budget last, so that a message that has to wait takes none of it.
func (b *backlog) prepareDeliveryLocked(rec *store.Record, read readState) bool {
	if !b.out.order.sendHeldBeforeLocked(rec.Position) {
		return false
	}
	if !b.out.hasRoomLocked() || read == readPending {
		return false
	}
	if rec.Queued && b.out.followsUnsentLocked(rec) {
		if d, _ := b.out.mergeMatchingLocked(rec); d.queued && d.qos == 0 {
			return false
		}
	}
	return b.out.holdPayloadLocked(rec, false)
}

// deliverMissedLocked sends or drops a message from the log. read is the authorization server's
// answer.
func (b *backlog) deliverMissedLocked(rec *store.Record, read readState) {
	d, result := b.out.mergeMatchingLocked(rec)
	sent2 := b.out.qos2.resumedLocked()
	isPending := result != unwanted && d.waitsInLog(rec, sent2, b.out.early.p)

	// If a QoS 1 or 2 subscription may not read the message but a QoS 0 subscription may, the
	// result is a QoS 0 delivery, which catch-up skips. If the client was offline, live delivery
	// has neither sent nor counted the message, so it has to be counted here.
	deniedBehindQoS0 := d.qos == 0 && !d.queued && waitsInLog(rec.Position, d.forbiddenQoS, sent2)
	wasOffline := rec.Order.Time <= b.opened

	switch {
	case deniedBehindQoS0 && wasOffline:
		b.drop(rec, drop.Denied)
	case !isPending: // skipping it is not a drop
	case result == forbidden:
		b.drop(rec, drop.Denied)
	case read == readDenied:
		b.drop(rec, drop.DeniedByServer)
	case !b.countQueuedLocked(rec): // checked last, so that denied messages do not use up the limit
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

// countQueuedLocked counts rec if the queue limit applies to it, and reports whether it is within
// that limit. The limit is Limits.QueuedMessages for a client, and QueueLimit for a consumer.
func (b *backlog) countQueuedLocked(rec *store.Record) bool {
	limit, consumer := b.policy.queuedMessages, b.consumer()
	if consumer != nil {
		limit = consumer.Queue.limit
	}
	// sender.send drops an expired message, which must not displace one that can be delivered.
	if limit <= 0 || !rec.Below(b.queuedBelow) || b.out.isExpired(rec) {
		return true
	}

	b.queued++
	queued := int(b.queued)
	switch {
	case queued <= limit:
		return true
	case consumer != nil:
		consumer.Queue.NoteCompleted(1) // or the store would report it again
		consumer.noteExcess(1)
	case queued == limit+1: // one report covers the rest of the backlog
		b.report(msgNotSent, &mqtt.Error{
			Reason:    "too many messages were queued while the client was offline",
			LogFields: []any{"limit", limit, "key", "maxQueuedMessages"},
		})
	}
	return false
}
