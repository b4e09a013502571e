package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// importedPageBytes is the size of a read from an imported backlog. It is small because the session
// keeps the page until it has sent all of its messages.
const importedPageBytes = 16 << 10

// importedBacklog holds the messages that were pending for a session when it was imported or
// renewed; see package carrier. They are older than any other message, so nothing else is sent at
// QoS 1 or 2 until all of them have been. link.mu guards From, and only the client's task uses the
// rest.
//
// The session's cursor in the backlog's queue moves along with From. Progress, resends and QoS 2
// are therefore stored in the same way as for other messages.
type importedBacklog struct {
	store.Imported
	out      *sender
	query    *store.Query
	page     []store.Record // carriers that have been read but not sent
	pageEnds int64          // the offset at which the next page begins
}

// newImportedBacklog returns the imported backlog of a resumed session, or nil if it has none.
func newImportedBacklog(out *sender, old *store.Session) *importedBacklog {
	b, ok := old.Imported()
	if !ok {
		return nil
	}
	query := b.Query()
	if out.consumer() != nil { // its own messages may lie between the carriers; see AddImported
		own := out.subs.indexLocked(out.id)
		query.Filters = append(query.Filters, own.filters(out.subs.queuing)...)
		query.Match = func(name string) bool { return name == b.Topic || own.matches(name) }
	}
	query.Ready = func() {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.schedule()
	}
	return &importedBacklog{Imported: b, out: out, query: query, pageEnds: b.From}
}

// hasImportedLocked reports whether imported messages are waiting to be sent.
func (out *sender) hasImportedLocked() bool {
	return out.imported != nil && out.imported.From < out.imported.To
}

// sendImported sends as much of the imported backlog as the client has room for. It reports whether
// all of it has been sent. queue applies the queue limit.
func (out *sender) sendImported(queue *backlog) bool {
	for {
		out.mu.Lock()
		b, more := out.imported, out.hasImportedLocked()
		// A deferred resend is older than the backlog. Its retry timer schedules the task.
		blocked := out.hasEnded() || (more && (!out.hasWindowRoomLocked() || out.resend.hasPendingLocked()))
		if blocked {
			out.awaitRoomLocked()
		}
		out.mu.Unlock()
		switch {
		case b == nil:
			return true
		case blocked:
			return false
		case !more:
			out.retireImported(b)
			return true
		case len(b.page) == 0 && !b.readPage(), len(b.page) > 0 && !b.sendNext(queue):
			return false
		}
	}
}

// readPage reads the next page of b, and reports whether the task can continue.
func (b *importedBacklog) readPage() bool {
	log := b.out.env.opts.Store
	// The topic index covers only the queues that are being watched.
	if _, err := log.Watch(b.Topic); err != nil {
		return b.handleFailure(err)
	}
	defer log.Unwatch(b.Topic)
	recs, next, missed, err := log.Read(store.Position{Queue: b.Queue, Offset: b.pageEnds}, b.query, importedPageBytes)
	if err == nil && next <= b.pageEnds {
		err = store.ErrUnavailable // this node has not read the queue that far yet
	}
	if err != nil {
		return b.handleFailure(err)
	}
	if missed > 0 {
		b.out.dropDeleted(store.Position{Queue: b.Queue, Offset: b.pageEnds}, missed)
	}
	b.out.mu.Lock()
	defer b.out.mu.Unlock()
	b.page, b.pageEnds = recs, next
	b.advanceLocked()
	return true
}

// sendNext sends the first message of b.page, and reports whether the task can continue.
func (b *importedBacklog) sendNext(queue *backlog) bool {
	if b.page[0].Topic != b.Topic {
		return b.sendOwn()
	}
	var rec store.Record
	var err error
	skip := carrier.WasSent(&b.page[0])
	if !skip {
		rec, err = carrier.Unwrap(b.out.env.opts.Store, &b.page[0])
	}
	if errors.Is(err, store.ErrExpired) {
		b.out.env.stats.Dropped.DropUnread(b.out.id, b.page[0].Position, 1, drop.Expired)
		skip = true
	} else if err != nil {
		return b.handleFailure(err)
	}
	b.out.mu.Lock()
	defer b.out.mu.Unlock()
	if !b.mayContinueLocked() || (!skip && !b.deliverLocked(&rec, queue)) {
		b.out.awaitRoomLocked()
		if heldSize(&b.page[0]) > importedPageBytes { // no budget counts it, so it waits in the log
			b.page, b.pageEnds = nil, b.page[0].Offset
		}
		return false
	}
	b.page = b.page[1:]
	b.advanceLocked()
	return true
}

// mayContinueLocked reports whether the next message can be sent. The room that sendImported has
// found may be gone, because the lock was released since, and a bridge can shrink its window.
func (b *importedBacklog) mayContinueLocked() bool {
	return !b.out.hasEnded() && b.out.hasWindowRoomLocked()
}

// sendOwn is sendNext for a published message, which catch-up would miss if the cursor passes it.
func (b *importedBacklog) sendOwn() bool {
	b.out.mu.Lock()
	defer b.out.mu.Unlock()
	if !b.mayContinueLocked() {
		b.out.awaitRoomLocked()
		return false
	}
	if p := b.out.cursors.Find(b.Queue); p != nil && p.Next == b.From {
		b.out.consumer().backlog.deliverMissedLocked(b.out.addressLocked(&b.page[0]), readAllowed)
	}
	b.page = b.page[1:]
	b.advanceLocked()
	return true
}

// deliverLocked sends rec, or drops it if the client must not receive it. It returns false
// if the message has to wait.
func (b *importedBacklog) deliverLocked(rec *store.Record, queue *backlog) bool {
	if rec.QoS == 2 && !waitsInLog(rec.Position, rec.QoS, b.out.qos2.resumedLocked()) {
		return true
	}
	read, why := b.out.checkAssignedLocked(rec, "")
	if read == readDenied {
		b.out.drop(rec, why)
		return true
	}
	if read == readPending || !b.out.holdPayloadLocked(rec, false) {
		return false
	}
	switch d := b.out.importedDeliveryLocked(rec); {
	case b.Size > 0 && !queue.countQueuedLocked(rec): // the source of an import had its own limit
		b.out.drop(rec, drop.QueueLimit)
	case d.qos > 0:
		b.out.send(rec, &d)
	default:
		for i := range d.countPackets() {
			b.out.writeQoS0Locked(rec, d.packet(i))
		}
	}
	b.out.releasePayloadsLocked()
	return true
}

// importedDeliveryLocked returns the delivery of an imported message. Its QoS and RETAIN flag were
// decided when it was queued, and it is delivered even if no subscription matches any longer.
func (out *sender) importedDeliveryLocked(rec *store.Record) delivery {
	// The subscriptions start after the carrier, so only a record without an offset matches them.
	unplaced := store.Record{Position: noPosition, Topic: rec.Topic, QoS: rec.QoS, Origin: rec.Origin, Queued: rec.Queued}
	matching, _ := out.mergeMatchingLocked(&unplaced)
	// An export does not say which group a message in flight came through.
	for _, s := range out.subs.indexLocked(out.id).shared {
		matching.withPublisher = matching.withPublisher || (s.WithPublisher && topic.Match(s.Filter, rec.Topic))
	}
	d := delivery{qos: rec.QoS, retain: rec.Retain, ids: matching.ids, copies: matching.copies, withPublisher: matching.withPublisher}
	if matching.qos != rec.QoS { // the subscriptions have changed, so they cannot decide for a copy
		d.setQoS(rec.QoS)
	}
	if rec.QoS == 0 && out.subs.queuing.isAcknowledged {
		d.setQoS(1)
	}
	for i := range d.copies {
		d.copies[i].retain = rec.Retain
	}
	return d
}

// oldestCopyLocked returns the copy for the oldest subscription that matches a renewed message. If
// the message was sent whole, the others were made later, which its carrier no longer shows.
func (out *sender) oldestCopyLocked(rec *store.Record) store.Copy {
	var oldest *subscription
	for _, s := range out.subs.all {
		if s.share == "" && !s.p2p() && topic.Match(s.Filter, rec.Topic) && (oldest == nil || s.Since < oldest.Since) {
			oldest = s
		}
	}
	if oldest == nil {
		return store.Whole
	}
	return store.CopyFor(oldest.ID)
}

// advanceLocked moves b.From and the session's cursor to the first unsent carrier.
func (b *importedBacklog) advanceLocked() {
	next := b.pageEnds
	if len(b.page) > 0 {
		next = b.page[0].Offset
	}
	next = min(next, b.To)
	// A subscription that asked for history may have moved the cursor back.
	if p := b.out.cursors.Find(b.Queue); p != nil && p.Next == b.From {
		p.MoveTo(next)
	}
	b.From = next
	b.out.progress.noteReadLocked()
	if next == b.To {
		b.page = nil
		b.out.continueDeliveryLocked()
	}
}

// handleFailure handles a failed read, and returns false because the task cannot continue.
func (b *importedBacklog) handleFailure(err error) bool {
	b.out.mu.Lock()
	defer b.out.mu.Unlock()
	switch {
	case errors.Is(err, store.ErrPending): // store.Query.Ready schedules the task
	case errors.Is(err, store.ErrUnavailable):
		b.out.resend.retryLaterLocked(err)
	default:
		b.out.endForStoreLocked(err)
	}
	return false
}

// retireImported removes the pseudo subscription of a backlog that has been sent, once its messages
// have been acknowledged. Until then, the subscription keeps the embedded store from deleting them.
func (out *sender) retireImported(b *importedBacklog) {
	out.changeMu.Lock()
	defer out.changeMu.Unlock()
	out.mu.Lock()
	pending := out.hasEnded()
	for e := range out.window.All() {
		pending = pending || (e.At.Queue == b.Queue && e.At.Offset < b.To)
	}
	if pending {
		out.resend.retryLaterLocked(nil)
		out.mu.Unlock()
		return
	}
	out.imported = nil
	progress := out.progress.buildChangeLocked()
	out.mu.Unlock()
	out.env.opts.Store.Change(progress, nil, 0)
	out.env.opts.Store.Change(&store.Change{Kind: store.Unsubscribe, Client: out.id, Subscription: store.Subscription{Filter: b.Topic}},
		nil, 0)
}
