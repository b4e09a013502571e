package session

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// delivery describes how one message is sent to one client.
type delivery struct {
	qos    byte
	retain bool
	dup    bool
	queued bool     // the message waits in the log even at QoS 0; see queued.go
	ids    []uint32 // subscription identifiers; valid while link.mu is held
	group  string   // the shared subscription that the message came through, if any
	p2p    bool     // only the p2p subscription matches

	unidentified bool       // a subscription of the client without an identifier matches
	copy         store.Copy // the subscriptions that the packet is for
	copies       []delivery // sent in its place, if any; valid as long as ids; see copies.go

	retained bool // a retained message that is sent for a new subscription
	unsent   bool // counted in orderingState.unsent

	withPublisher bool // a matching subscription asks for the publisher; see provenance.go
	forbiddenQoS  byte // the highest QoS among the subscriptions that may not read the message
}

// pendingDelivery is a delivery that cannot be sent yet, such as a QoS 2 delivery whose Send2
// change is not durable yet.
type pendingDelivery struct {
	delivery
	id    uint16
	rec   store.Record
	perms *acl.Permissions // the permissions when the delivery was created
}

// postponeLocked copies a delivery so that it can be sent later.
func (out *sender) postponeLocked(rec *store.Record, d *delivery, id uint16) pendingDelivery {
	b := pendingDelivery{delivery: *d, id: id, perms: out.authz.perms.Load()}
	if d.qos == 0 { // the limit on held QoS 0 messages counts only their own bytes
		b.rec = rec.Clone()
	} else {
		b.rec = rec.Keep()
	}

	// The next merge overwrites the buffers of d.
	b.ids, b.copies, b.rec.Order.Time = slices.Clone(d.ids), nil, out.env.storeTimeOf(rec)
	return b
}

// deliverLocked handles a message that arrives through live delivery.
func (out *sender) deliverLocked(rec *store.Record, subs []*router.Subscription) {
	if out.hasEnded() || (rec.Queued && !out.subs.queuing.takes(rec)) {
		return
	}
	if rec.Addresses != nil {
		if other := out.addressLocked(rec); other != rec {
			rec, subs = other, out.subs.indexLocked(out.id).match(nil, other.Topic)
		}
	}

	// While the session is being resumed, the router may know only some of its subscriptions. If
	// another one asks for QoS 1 or 2, catch-up would deliver the message a second time.
	d, result := out.merge(rec, subs)
	isDowngraded := result == selected && d.qos == 0 && rec.QoS > 0
	if isDowngraded && len(out.subs.all) > 1 {
		d, result = out.mergeMatchingLocked(rec)
	}

	switch {
	case result == unwanted:
		if out.env.opts.Tracer.Enabled() {
			out.traceDeliveryLocked(rec, rec.QoS, trace.Excluded, "excluded by No Local, or published before the subscription")
		}
	case result == forbidden:
		out.denyLiveLocked(rec, &d)
	case d.queued && rec.IsEarly():
		out.deliverEarlyLocked(rec, &d)
	case d.qos > 0 || d.queued:
		out.deliverLive(rec, &d)
	case out.cursors.hadPassed(rec.Position): // QoS 0 means at most once
	default:
		for i := range d.countPackets() {
			if !out.order.holdLiveLocked(rec, d.packet(i), subs) {
				out.sendQoS0(rec, d.packet(i))
			}
		}
	}
}

// denyLiveLocked drops a live message that the client may not read, unless catch-up decides about
// it. Catch-up skips QoS 0 deliveries that are not queued, so those are always counted here.
func (out *sender) denyLiveLocked(rec *store.Record, d *delivery) {
	if (d.queued && rec.IsEarly()) || out.early.p.HasSent(rec) { // the other copy decides
		return
	}
	if p := out.cursors.Find(rec.Queue); (d.qos > 0 || d.queued) && p != nil {
		leftToCatchUp, alreadyCounted := !p.Live, rec.Offset < p.Next
		if leftToCatchUp || alreadyCounted {
			return
		}
		p.MoveTo(rec.Offset + 1) // or catch-up could find the message, and count it again
	}
	out.drop(rec, drop.Denied)
}

// merge applies the rule to rec and the subscriptions that match it.
func (out *sender) merge(rec *store.Record, subs []*router.Subscription) (d delivery, result selection) {
	if out.merged.p != nil {
		d.ids = out.merged.p.ids[:0]
	}
	result = d.apply(rec, subs, out.subs, out.origin, out.retained.sentEarly)
	if len(d.ids) == 0 {
		return d, result
	}

	out.merged.edit().ids = d.ids
	hasSeveralIdentifiers := len(d.ids) > 1 || d.unidentified
	if hasSeveralIdentifiers && out.sendsCopies() {
		d.copies = out.splitLocked(rec, subs, d.ids)
	}
	return d, result
}

// mergeMatchingLocked looks up all non-shared subscriptions that match rec and merges them.
func (out *sender) mergeMatchingLocked(rec *store.Record) (d delivery, result selection) {
	matched := &out.merged.edit().matched
	*matched = out.subs.indexLocked(out.id).match((*matched)[:0], rec.Topic)
	d, result = out.merge(rec, *matched)
	clear(*matched)
	return d, result
}

// selectRetainedLocked applies the rule to a retained message for the new subscription s, and drops
// the message if it is forbidden.
func (out *sender) selectRetainedLocked(rec *store.Record, s *subscription) (d delivery, ok bool) {
	// without a position, the message does not predate the subscription
	d, result := out.merge(&store.Record{Position: noPosition, Topic: rec.Topic, QoS: rec.QoS, Origin: rec.Origin},
		[]*router.Subscription{&s.Subscription})
	if result == forbidden {
		out.drop(rec, drop.Denied)
	}
	d.retained = true
	if out.sendsCopies() { // a resend must not go to the other matching subscriptions
		d.copy = store.CopyFor(s.ID)
	}
	return d, result == selected
}

// sendQoS0 sends a QoS 0 message, or drops it if the client cannot keep up.
func (out *sender) sendQoS0(rec *store.Record, d *delivery) {
	if out.conn.Congested() || !out.retained.hasRoomToNoteLocked(rec) || !out.env.hasRoomFor(rec.Payload, false) {
		out.drop(rec, drop.Full)
		return
	}
	out.retained.noteOvertakenLocked(rec)
	out.writeQoS0Locked(rec, d)
}

func (out *sender) writeQoS0Locked(rec *store.Record, d *delivery) {
	if !out.dropIfExpired(rec) && out.writer.fits(rec, d) && (!out.policy.checkDeliveries || out.order.passesReadCheckLocked(rec, d)) {
		out.order.writeLocked(rec, d, 0)
	}
}

// deliverLive sends a live message that can wait in the log. If the message cannot be sent now, it
// stays there and the session switches to catch-up.
func (out *sender) deliverLive(rec *store.Record, d *delivery) {
	if out.early.p.HasSent(rec) {
		out.cursors.passLive(rec.Position)
		return
	}
	p := out.cursors.Find(rec.Queue)
	if p == nil {
		p = out.cursors.addForLive(rec.Queue, d.p2p, out.subs.all)
		if !p.Live { // nothing else would start catch-up in a queue that was just discovered
			out.schedule()
		}
	}

	if !p.Live {
		out.postponed++
		out.publishers.edit().Add(rec.Publisher.Client, 1)
		return
	}
	if rec.Offset < p.Next { // catch-up was ahead of the router
		return
	}

	// Held QoS 0 messages can outlast the backlog if the connection was full. They go first, and
	// may use up the room. affordsLocked comes last, because it may charge the payload budget.
	read := out.authz.checkReadLocked(rec.Topic)
	if !out.order.sendHeldBeforeLocked(rec.Position) || !out.hasRoomForLocked(rec, d) || read == readPending || !out.affordsLocked(rec) {
		out.cursors.fallBehind(p, rec.Offset)
		out.awaitRoomLocked()
		out.env.stats.Lagging.Add(1)
		if out.env.opts.Tracer.Enabled() {
			out.traceDeliveryLocked(rec, d.qos, trace.Waits, "the client is reading too slowly or has too many unacknowledged messages")
		}
		return
	}

	p.MoveTo(rec.Offset + 1)
	if read == readAllowed {
		out.send(rec, d)
	} else {
		out.drop(rec, drop.DeniedByServer)
	}
	out.releasePayloadsLocked()
}

// send adds a QoS 1 or 2 message to the window and sends it. For a persistent session, a QoS 2
// delivery is recorded in the store first. A queued QoS 0 message is only written. The caller must
// have checked that there is room.
func (out *sender) send(rec *store.Record, d *delivery) {
	if invariant.Enabled && d.qos > 0 {
		out.checkAdmissionLocked()
	}

	if !d.retained {
		out.retained.noteOvertakenLocked(rec)
	}
	out.order.sendUncheckedLocked(rec.Topic)
	if out.dropIfExpired(rec) || !out.writer.fits(rec, d) {
		return
	}
	if d.qos == 0 {
		for i := range d.countPackets() {
			out.writeLocked(rec, d.packet(i), 0)
		}
		return
	}

	e := inflight.Entry{Inflight: store.Inflight{QoS: d.qos, At: rec.Position, Group: d.group, Retained: d.retained, Copy: d.copy}}
	out.progress.trackLocked(&e, rec.Topic)
	id := out.window.Add(e, out.window.limit)
	if receipt.IsMarked(rec) {
		out.expectReceiptLocked(rec, id)
	}

	if out.needsRecord(d) && len(d.copies) == 0 {
		out.qos2.startLocked(rec, d, id)
		return
	}

	// A retained message is new to its subscription, even if its position is old.
	d.dup = !d.retained && out.resend.mayHaveSentLocked(rec.Position) // [MQTT-3.3.1-1]
	out.writeOrHoldLocked(rec, d, id)
}

// needsRecord reports whether a new delivery has to be durable before it is sent.
func (out *sender) needsRecord(d *delivery) bool { return d.qos == 2 && out.expiry != 0 }

// writeOrHoldLocked sends a message that is in the window, unless it has to wait for older ones.
func (out *sender) writeOrHoldLocked(rec *store.Record, d *delivery, id uint16) {
	switch {
	case len(d.copies) > 0:
		out.writeCopiesLocked(rec, d, *out.window.Get(id))
	case d.qos == 2:
		out.qos2.writeLocked(rec, d, id)
	default:
		out.order.writeLocked(rec, d, id)
	}
}

func (out *sender) isExpired(rec *store.Record) bool {
	return rec.Expires != 0 && out.env.now() > rec.Expires
}

// dropIfExpired reports whether rec has expired and, if so, counts it as dropped [MQTT-3.3.2-5].
func (out *sender) dropIfExpired(rec *store.Record) bool {
	if receipt.IsMarked(rec) {
		out.noteSending(rec)
	}
	if !out.isExpired(rec) {
		return false
	}
	out.drop(rec, drop.Expired)
	return true
}

// sendStatusLocked sends the $SYS values that match a new subscription, as retained messages.
func (out *sender) sendStatusLocked(s *subscription, all []store.Record) {
	// [MQTT-3.3.1-10] [MQTT-3.3.1-11]
	declinesRetained := s.retainHandling == retainNever || (s.retainHandling == retainIfNew && s.replaces)
	if s.share != "" || !strings.HasPrefix(s.Filter, "$SYS") || declinesRetained {
		return
	}

	for i := range all {
		rec := &all[i]
		if !topic.Match(s.Filter, rec.Topic) {
			continue
		}
		d, ok := out.selectRetainedLocked(rec, s)
		if !ok {
			continue
		}
		d.retain = out.env.opts.Capabilities.Retain
		if out.conn.Congested() {
			out.drop(rec, drop.Full)
		} else {
			out.writeQoS0Locked(rec, &d)
		}
	}
}

// mayReceiveLocked reports whether the client is still allowed to receive a message that was
// assigned to it earlier. group is the shared subscription that the message came through, if any.
func (out *sender) mayReceiveLocked(rec *store.Record, group string) bool {
	may := out.authz.perms.Load()
	if may == nil {
		return true
	}

	// A filter can be denied although no rule forbids the topic, so the topic decides only if no
	// subscription matches any longer.
	allowed, matched := out.subs.mayReadLocked(out.id, rec.Topic, group)
	return allowed || (!matched && may.MayRead(rec.Topic).Allowed)
}

// checkAssignedLocked is mayReceiveLocked for a message that this connection has not checked yet,
// so it also consults the authorization server. why is the reason for readDenied.
func (out *sender) checkAssignedLocked(rec *store.Record, group string) (read readState, why drop.Reason) {
	if !out.mayReceiveLocked(rec, group) {
		return readDenied, drop.Denied
	}
	if out.authz.remote != nil {
		// After an import or an UNSUBSCRIBE, no answer about a subscription may cover this topic.
		if _, matched := out.subs.mayReadLocked(out.id, rec.Topic, group); !matched {
			return out.authz.lookUpReadLocked(rec.Topic), drop.DeniedByServer
		}
	}
	return out.authz.checkReadLocked(rec.Topic), drop.DeniedByServer
}

// mayContinueLocked reports whether a QoS 1 or 2 delivery that had to wait is still to be sent. The
// client may have acknowledged a QoS 2 resend in the meantime, which removes or releases its entry.
func (out *sender) mayContinueLocked(b *pendingDelivery) bool {
	e := out.window.Get(b.id)
	return e != nil && e.At == b.rec.Position && !e.Released && !out.isRevokedLocked(b, e)
}

// isRevokedLocked reports whether the client has lost permission to read the message in b since the
// delivery was created, or whether a QoS 1 message has expired since. If so, it queues the delivery
// for the resender, which abandons it.
func (out *sender) isRevokedLocked(b *pendingDelivery, e *inflight.Entry) bool {
	// A QoS 2 exchange is completed even if the message has expired [MQTT-4.3.3-7]. Comparing the
	// permissions only saves matching the topic again.
	hasExpired := b.qos != 2 && out.isExpired(&b.rec)
	if !hasExpired && (b.perms == out.authz.perms.Load() || out.mayReceiveLocked(&b.rec, b.group)) {
		return false
	}

	out.resend.enqueueLocked(*e)
	out.schedule()
	return true
}

// sharedDeliveryLocked returns the delivery of rec for s, which is the client's shared subscription
// to the given group.
func (out *sender) sharedDeliveryLocked(rec *store.Record, s *router.Subscription, group string) delivery {
	d := delivery{qos: min(s.QoS, rec.QoS), retain: s.RetainAsPublished && rec.Retain, group: group, withPublisher: s.WithPublisher}
	if s.ID != 0 {
		buffers := out.merged.edit()
		buffers.ids = append(buffers.ids[:0], s.ID)
		d.ids = buffers.ids
	}
	return d
}
