package session

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// resender sends the unacknowledged packets of earlier connections again, and knows which other
// messages need the DUP flag. It also retries the queues that were unavailable. link.mu guards it.
type resender struct {
	out      *sender
	state    rare[resendState]
	dupBelow []store.Position // store.Session.SentUpTo; messages below it are sent with DUP
}

type resendState struct {
	queue    []inflight.Entry // sent before any other message, in order [MQTT-4.4.0-1]
	deferred []inflight.Entry // resends that wait for an unavailable queue
	retrying bool             // the timer of retryLaterLocked is running
	err      error            // why it was last started; nil once the session has caught up

	lookahead store.Lookahead // for queue
}

// resumeLocked puts the in-flight messages of a stored session into the window, and queues them.
func (r *resender) resumeLocked(old *store.Session) {
	for _, in := range orderForResend(old) {
		r.out.window.Restore(inflight.Entry{Inflight: in, Recorded: true, Resumed: true})
	}
	r.queueWindowLocked()
	r.dupBelow = old.SentUpTo
}

// adoptLocked is like resumeLocked, but for QoS 1 messages that have no packet IDs yet.
func (r *resender) adoptLocked(messages []store.Position) {
	for _, at := range messages {
		r.out.window.Add(inflight.Entry{Inflight: store.Inflight{QoS: 1, At: at}}, len(messages))
	}
	r.queueWindowLocked()
}

func (r *resender) queueWindowLocked() {
	if r.out.window.Len() > 0 {
		r.state.edit().queue = r.out.window.InOrder()
	}
}

// enqueueLocked queues an entry of the window. The caller must schedule the client's task.
func (r *resender) enqueueLocked(e inflight.Entry) {
	s := r.state.edit()
	s.queue = append(s.queue, e)
}

// cancelLocked forgets the resend of a delivery that the client has completed. It would otherwise
// count as room in the window; see sender.countUnacknowledgedLocked.
func (r *resender) cancelLocked(id uint16) {
	if s := r.state.p; s != nil {
		s.queue, s.deferred = withoutPacketID(s.queue, id), withoutPacketID(s.deferred, id)
	}
}

// withoutPacketID moves the entries before the one that it removes, which is usually the first.
func withoutPacketID(list []inflight.Entry, id uint16) []inflight.Entry {
	i := slices.IndexFunc(list, func(e inflight.Entry) bool { return e.PacketID == id })
	if i < 0 {
		return list
	}
	copy(list[1:], list[:i])
	return list[1:]
}

// countQueuedLocked returns the number of pending resends, without the deferred ones.
func (r *resender) countQueuedLocked() int {
	if r.state.p == nil {
		return 0
	}
	return len(r.state.p.queue)
}

// queuedMessagesLocked returns the positions of the queued PUBLISH packets.
func (r *resender) queuedMessagesLocked() (all []store.Position) {
	for _, e := range r.state.get().queue {
		if !e.Released {
			all = append(all, e.At)
		}
	}
	return all
}

// hasPendingLocked reports whether any resend is queued or deferred.
func (r *resender) hasPendingLocked() bool {
	s := r.state.get()
	return len(s.queue)+len(s.deferred) > 0
}

// defersSharedLocked reports whether the resend of a message from a group is deferred.
func (r *resender) defersSharedLocked() bool {
	return slices.ContainsFunc(r.state.get().deferred, func(e inflight.Entry) bool { return e.Group != "" })
}

// noteCaughtUpLocked forgets the store's error, unless it still explains a wait. The resend of a
// group's message can be deferred although the session has no cursor to catch up with.
func (r *resender) noteCaughtUpLocked() {
	if r.state.p != nil && !r.hasPendingLocked() {
		r.state.p.err = nil
	}
}

func (r *resender) shrinkLocked() {
	s := r.state.get()
	awaitsRetry := s.retrying || s.err != nil // findCauseLocked reports these
	if !r.hasPendingLocked() && !awaitsRetry {
		r.state = rare[resendState]{}
	}
}

// orderForResend sorts in-flight messages for resending. PUBRELs come first, in the order of their
// PUBRECs, followed by the PUBLISH packets of each QoS in their original order [MQTT-4.6.0-1]
// [MQTT-4.6.0-4]. The store preserves both orders. Offsets are used only to interleave QoS 1 with
// QoS 2 within each queue, because offsets in different queues do not show which message is older.
// The exception is a carrier, which is older than any other message.
func orderForResend(s *store.Session) []store.Inflight {
	var all, qos1, qos2 []store.Inflight
	offsets2 := map[store.Queue][]int64{} // of the messages in qos2
	for _, in := range s.Inflight {
		switch {
		case in.Released:
			all = append(all, in)
		case in.QoS == 1:
			qos1 = append(qos1, in)
		default:
			qos2 = append(qos2, in)
			offsets2[in.At.Queue] = append(offsets2[in.At.Queue], in.At.Offset)
		}
	}

	carriers, _ := s.Imported()
	isCarried := func(in store.Inflight) bool { return in.At.Queue == carriers.Queue && in.At.Offset < carriers.To }
	for len(qos1) > 0 && len(qos2) > 0 {
		rivals := offsets2[qos1[0].At.Queue]
		isQoS1Next := len(rivals) == 0 || qos1[0].At.Offset <= rivals[0]
		if isCarried(qos1[0]) != isCarried(qos2[0]) {
			isQoS1Next = isCarried(qos1[0])
		}
		if isQoS1Next {
			all, qos1 = append(all, qos1[0]), qos1[1:]
		} else {
			q := qos2[0].At.Queue
			all, qos2, offsets2[q] = append(all, qos2[0]), qos2[1:], offsets2[q][1:]
		}
	}
	return slices.Concat(all, qos1, qos2)
}

// sendAll resends the unacknowledged packets of earlier connections, with DUP set on PUBLISH
// [MQTT-4.4.0-1] [MQTT-3.3.1-1]. It reports whether it has handled all of them.
func (r *resender) sendAll() bool {
	for tookAny := false; ; tookAny = true {
		switch e, step := r.takeNext(tookAny); step {
		case resendFinished:
			return true
		case resendStopped:
			return false
		case resendDeferred:
		case resendNow:
			if !r.sendOne(&e) {
				return false
			}
		}
	}
}

// resendStep is the result of takeNext.
type resendStep byte

const (
	resendNow      resendStep = iota // the caller has to send the packet
	resendDeferred                   // only this packet has to wait, for an unavailable queue
	resendStopped                    // the client has no room, or the connection has ended
	resendFinished                   // no packet is queued
)

// takeNext removes the next packet from the queue if the client has room for it. tookAny says
// whether the caller has already taken one.
func (r *resender) takeNext(tookAny bool) (e inflight.Entry, step resendStep) {
	r.out.mu.Lock()
	defer r.out.mu.Unlock()

	ended := r.out.hasEnded() // finishRead would discard every further message
	if ended || r.countQueuedLocked() == 0 {
		// Shared subscriptions were waiting for the resend to finish.
		if tookAny {
			r.out.continueDeliveryLocked()
		}
		if ended {
			return e, resendStopped
		}
		return e, resendFinished
	}

	// Waiting copies are normally sent after an acknowledgment. None comes if the messages before
	// them were revoked, and the copies would then keep those from leaving the queue.
	r.out.order.sendCopiesLocked()

	s := r.state.edit()
	e = s.queue[0]
	// This connection may have a lower Receive Maximum than the last one, but that limits only
	// PUBLISH packets [MQTT-3.3.4-9].
	isPublish := !e.Released
	exceedsWindow := isPublish && r.out.countUnacknowledgedLocked() >= r.out.window.limit
	// Each resend is read into memory, where it stays until the client takes it.
	buffersAreFull := r.out.conn.Full() || r.out.qos2.isFullLocked()
	if buffersAreFull || exceedsWindow {
		r.out.awaitRoomLocked()
		return e, resendStopped
	}

	s.queue = s.queue[1:]
	// A message must not overtake a deferred one, even if its queue has recovered [MQTT-4.6.0-1].
	if isPublish && r.isBlockedByDeferredLocked(e.At.Queue) {
		s.deferred = append(s.deferred, e)
		return e, resendDeferred
	}
	return e, resendNow
}

// sendOne resends the packet that takeNext has returned. It reports whether the caller may go on to
// the next one.
//
// It reads the message without link.mu, because the store may block, and then takes the lock once
// to check and send it. The steps after that take the lock themselves or call other components.
func (r *resender) sendOne(e *inflight.Entry) bool {
	if e.Released {
		r.sendPubrel(e.PacketID)
		return true
	}

	rec, err := carrier.Get(r.out.env.opts.Store, e.At)
	if err == nil {
		r.prefetchAfter(&rec)
	}
	switch r.finishRead(e, &rec, err) {
	case publishHandled:
	case publishWaits:
		return false
	case publishUnreadable:
		return r.out.readFailed(e.At, err)
	case publishDeleted:
		r.out.report(msgNotSent, &mqtt.Error{Reason: "the message was deleted from the store before the client acknowledged it"})
		r.out.env.stats.Dropped.DropUnread(r.out.id, e.At, 1, drop.Deleted)
		r.abandon(e, false)
	case publishDropped:
		r.abandon(e, false)
	case publishReturned:
		r.abandon(e, true)
	}
	return true
}

// prefetchAfter lets the store read the resends that follow rec, which has just been read.
func (r *resender) prefetchAfter(rec *store.Record) {
	prefetcher, ok := r.out.env.opts.Store.(store.Prefetcher)
	if !ok {
		return
	}

	var batch []inflight.Entry
	r.out.mu.Lock()
	if s := r.state.p; s != nil {
		batch = slices.Clone(s.queue[:s.lookahead.After(rec, len(s.queue))])
	}
	r.out.mu.Unlock()
	for _, e := range batch {
		if !e.Released {
			prefetcher.Prefetch(e.At)
		}
	}
}

func (r *resender) sendPubrel(id uint16) {
	r.out.mu.Lock()
	defer r.out.mu.Unlock()
	r.out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
}

// publishResult says what has become of a PUBLISH packet that was to be resent.
type publishResult byte

const (
	publishHandled    publishResult = iota // it was sent, is deferred, or is no longer needed
	publishWaits                           // it is back at the head of the queue
	publishUnreadable                      // the store has failed
	publishDeleted                         // the store no longer has the message
	publishDropped                         // it cannot be sent, and has been counted as dropped
	publishReturned                        // its group has to give the message to another member
)

// finishRead acts on the result of reading the message of e. The checks and the write share one
// critical section, so that no PUBREC can be handled between them.
func (r *resender) finishRead(e *inflight.Entry, rec *store.Record, err error) publishResult {
	r.out.mu.Lock()
	defer r.out.mu.Unlock()

	switch {
	// The next connection may already have the session. Abandoning the message now would release
	// whichever message has its packet ID there.
	case r.out.hasEnded():
		return publishHandled
	// The client may have sent PUBREC while e was queued or being read. The PUBLISH must not follow
	// the PUBREL [MQTT-4.3.3-6], and an error no longer matters.
	case r.wasReceivedLocked(e):
		return publishHandled
	case errors.Is(err, store.ErrUnavailable):
		r.deferLocked(e, err)
		return publishHandled
	case errors.Is(err, store.ErrExpired):
		return publishDeleted
	case err != nil:
		return publishUnreadable
	}
	return r.resendPublishLocked(e, rec)
}

// resendPublishLocked sends or drops the message of e, unless it has to wait for the authorization
// server, the copies of another message or the payload budget.
func (r *resender) resendPublishLocked(e *inflight.Entry, rec *store.Record) publishResult {
	// The subscriptions and permissions may have changed since the first delivery, or even during
	// the read, so the current ones decide.
	*rec = *r.out.addressResendLocked(rec, e.Group)
	read, why := r.out.checkAssignedLocked(rec, e.Group)
	// If the message were split, its copies would displace those that are waiting.
	if read == readPending || r.out.order.holdsCopiesLocked() || !r.out.holdPayloadLocked(rec, false) {
		r.putBackLocked(e)
		return publishWaits
	}
	defer r.out.releasePayloadsLocked()

	// Another member can get the message, unless a QoS 2 delivery has started [MQTT-4.8.2-4].
	requeue := read == readDenied && e.QoS == 1 && r.out.subs.find(e.Group) != nil
	if read == readDenied && !requeue {
		r.out.drop(rec, why)
	}

	d := r.redeliveryLocked(rec, e)
	switch {
	case requeue:
		return publishReturned
	case read != readAllowed:
		return publishDropped
	// A QoS 2 exchange is completed even if the message has expired [MQTT-4.3.3-7].
	case e.QoS != 2 && r.out.dropIfExpired(rec):
		return publishDropped
	case !r.out.writer.fits(rec, &d): // this connection may have a lower Maximum Packet Size
		return publishDropped
	}

	if receipt.IsMarked(rec) {
		r.out.expectReceiptLocked(rec, e.PacketID)
	}
	r.out.writeOrHoldLocked(rec, &d, e.PacketID)
	return publishHandled
}

// putBackLocked returns e to the head of the queue, so that no later packet overtakes it
// [MQTT-4.6.0-1]. The caller must still hold the lock under which it found that e has to wait, or
// the wait could end before it is noted.
func (r *resender) putBackLocked(e *inflight.Entry) {
	r.out.awaitRoomLocked()
	s := r.state.edit()
	s.queue = slices.Insert(s.queue, 0, *e)
}

// wasReceivedLocked reports whether the client has sent PUBREC for e since e was queued. If it has
// also completed e during the read, another message may already have the packet ID.
func (r *resender) wasReceivedLocked(e *inflight.Entry) bool {
	current := r.out.window.Get(e.PacketID)
	return current == nil || current.Released || current.At != e.At
}

// deferLocked postpones a resend whose queue is unavailable. Newer messages from that queue wait
// for it, even if the queue recovers before the retry [MQTT-4.6.0-1]. Other queues continue.
func (r *resender) deferLocked(e *inflight.Entry, err error) {
	s := r.state.edit()
	s.deferred = append(s.deferred, *e)
	r.out.cursors.block(e.At.Queue)
	r.retryLaterLocked(err)
}

// isBlockedByDeferredLocked reports whether the messages of q have to wait for a deferred resend.
func (r *resender) isBlockedByDeferredLocked(q store.Queue) bool {
	return slices.ContainsFunc(r.state.get().deferred, func(e inflight.Entry) bool {
		return e.At.Queue == q || slices.Contains(r.out.env.opts.Store.Spread(e.At.Queue), q)
	})
}

// redeliveryLocked reconstructs the original delivery of e from the current subscriptions, and sets
// DUP.
func (r *resender) redeliveryLocked(rec *store.Record, e *inflight.Entry) delivery {
	var d delivery
	if s := r.out.subs.find(e.Group); s != nil {
		d = r.out.sharedDeliveryLocked(rec, &s.Subscription, e.Group)
	} else if rec.Carried {
		d = r.out.importedDeliveryLocked(rec)
	} else if e.Group == "" {
		d, _ = r.out.mergeMatchingLocked(rec)
		// a retained message predates its subscription, so merging skips that subscription
		d.withPublisher = r.out.subs.asksForPublisherLocked(r.out.id, rec.Topic)
	}
	if e.Copy != store.Whole {
		d.narrowTo(e.Copy)
	} else if e.QoS == 2 || e.Retained {
		if isRenewed := rec.Carried && rec.Order.Time != 0; isRenewed && len(d.copies) > 0 {
			d.narrowTo(r.out.oldestCopyLocked(rec))
		}
		d.copies = nil // further copies would be duplicates, or go to the wrong subscriptions
	}
	d.setQoS(e.QoS)
	d.dup = true
	// A consumer's subscription may have been replaced by one that starts after the message.
	d.retain = d.retain || e.Retained || (rec.Retain && r.out.consumer() != nil)
	return d
}

// abandon ends a delivery whose message can no longer be sent. If requeue is set, its group gets
// the message back.
func (r *resender) abandon(e *inflight.Entry, requeue bool) {
	if e.QoS == 2 {
		// The client may have received the message on an earlier connection. Without a PUBREL it
		// would keep the packet ID, and discard the next message with that ID [MQTT-4.3.3-10].
		r.out.qos2.release(e.PacketID)
		return
	}

	r.out.mu.Lock()
	_, wasInFlight := r.out.window.Remove(e.PacketID)
	r.out.mu.Unlock()

	switch {
	case !wasInFlight: // the connection has ended, and has already returned it to its group
	case requeue:
		r.out.env.groups.Requeue(e.Group, []store.Position{e.At})
	case e.Group != "":
		r.out.env.groups.Acked(e.Group, e.At)
	}
}

// retryLaterLocked starts a timer that retries the unavailable queues and the deferred resends.
func (r *resender) retryLaterLocked(cause error) {
	r.state.edit().err = cause
	if r.state.get().retrying || r.out.hasEnded() {
		return
	}

	// With a timer for each failed read, the retries of several queues would multiply.
	r.state.edit().retrying = true
	time.AfterFunc(cursor.RetryAfter, func() {
		r.out.mu.Lock()
		defer r.out.mu.Unlock()
		s := r.state.edit()
		s.retrying = false
		r.out.cursors.Retry(r.out.env.opts.Store.Spread, r.out.env.opts.Router.Done)
		s.queue = slices.Insert(s.queue, 0, s.deferred...)
		s.deferred = nil
		r.out.schedule()
	})
}
