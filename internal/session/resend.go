package session

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// orderForResend sorts in-flight messages for resending. PUBRELs come first, in the order of their
// PUBRECs, followed by the PUBLISH packets of each QoS in their original order [MQTT-4.6.0-1]
// [MQTT-4.6.0-4]. The store preserves both orders. Offsets are used only to interleave QoS 1 with
// QoS 2, because offsets in different queues do not show which message is older.
func orderForResend(stored []store.Inflight) []store.Inflight {
	var all, qos1, qos2 []store.Inflight
	for _, in := range stored {
		switch {
		case in.Released:
			all = append(all, in)
		case in.QoS == 1:
			qos1 = append(qos1, in)
		default:
			qos2 = append(qos2, in)
		}
	}
	for len(qos1) > 0 && len(qos2) > 0 {
		if qos1[0].At.Offset <= qos2[0].At.Offset {
			all, qos1 = append(all, qos1[0]), qos1[1:]
		} else {
			all, qos2 = append(all, qos2[0]), qos2[1:]
		}
	}
	return slices.Concat(all, qos1, qos2)
}

// resendAll resends the unacknowledged packets of earlier connections, with DUP set on PUBLISH
// [MQTT-4.4.0-1] [MQTT-3.3.1-1]. It reports whether it has handled all of them.
func (out *sender) resendAll() bool {
	for sent := false; ; sent = true {
		out.mu.Lock()
		if out.hasEnded() || len(out.resend) == 0 {
			ended := out.hasEnded()
			if sent {
				// shared subscriptions were waiting for the resend to finish
				out.continueDeliveryLocked()
			}
			out.mu.Unlock()
			return !ended
		}
		e := out.resend[0]
		if out.conn.Full() || out.qos2.get().mqtt3.heldBytes > maxHeldBytes ||
			!e.Released && out.countUnacknowledgedLocked() >= out.sendWindow {
			out.waiting = true
			out.mu.Unlock()
			return false
		}
		out.resend = out.resend[1:]
		if !e.Released && out.isBlockedByDeferredLocked(e.At.Queue) {
			out.deferred = append(out.deferred, e)
			out.mu.Unlock()
			continue
		}
		out.mu.Unlock()
		if !out.resendOne(&e) {
			return false
		}
	}
}

func (out *sender) resendOne(e *inflight.Entry) bool {
	if e.Released {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: e.PacketID})
		return true
	}
	rec, imported, err := carrier.Get(out.env.opts.Store, e.At)
	switch {
	case errors.Is(err, store.ErrExpired):
		out.report(msgNotSent, &mqtt.Error{Reason: "the message was deleted from the store before the client acknowledged it"})
		out.env.stats.Dropped.DropUnread(out.id, e.At, 1, drop.Deleted)
		out.abandon(e, false)
		return true
	case errors.Is(err, store.ErrUnavailable):
		out.mu.Lock()
		defer out.mu.Unlock()
		out.deferResendLocked(e)
		return true
	case err != nil:
		return out.readFailed(e.At, err)
	}
	out.mu.Lock()
	read, why := out.checkAssignedLocked(&rec, e.Group, imported)
	if read == readPending || !out.holdPayloadLocked(&rec, false) {
		out.waiting = true
		out.resend = slices.Insert(out.resend, 0, *e)
		out.mu.Unlock()
		return false
	}
	// another member can get it, unless a QoS 2 delivery has started [MQTT-4.8.2-4]
	requeue := read == readDenied && e.QoS == 1 && out.subs.find(e.Group) != nil
	if read == readDenied && !requeue {
		out.drop(&rec, why)
	}
	d := out.redeliveryLocked(&rec, e, imported)
	// a QoS 2 exchange is completed even if the message has expired [MQTT-4.3.3-7]
	ok := read == readAllowed && (e.QoS == 2 || !out.dropIfExpired(&rec)) && out.fits(&rec, &d)
	if ok {
		out.writeOrHoldLocked(&rec, &d, e.PacketID)
	}
	out.releasePayloadsLocked()
	out.mu.Unlock()
	if !ok {
		out.abandon(e, requeue)
	}
	return true
}

// deferResendLocked postpones the resend of a message whose queue is unavailable. Newer messages
// from that queue wait for it, even if the queue recovers before the retry [MQTT-4.6.0-1]. Other
// queues are not affected.
func (out *sender) deferResendLocked(e *inflight.Entry) {
	out.deferred = append(out.deferred, *e)
	queues := out.queuesInOrderWith(e.At.Queue)
	out.cursors.FallBack(queues, out.env.opts.Router.Done)
	for _, q := range queues {
		if p := out.cursors.Find(q); p != nil {
			p.Unavailable = true
		}
	}
	out.retryLaterLocked()
}

// isBlockedByDeferredLocked reports whether the messages of q have to wait for a deferred resend.
func (out *sender) isBlockedByDeferredLocked(q store.Queue) bool {
	return slices.ContainsFunc(out.deferred, func(e inflight.Entry) bool {
		return e.At.Queue == q || slices.Contains(out.env.opts.Store.Spread(e.At.Queue), q)
	})
}

// queuesInOrderWith returns q and any other queues whose messages must stay in order with it. See
// store.Log.Spread.
func (out *sender) queuesInOrderWith(q store.Queue) []store.Queue {
	if spread := out.env.opts.Store.Spread(q); spread != nil {
		return spread
	}
	return []store.Queue{q}
}

// hasEndsToFindLocked reports whether findUnknownEnds should run now.
func (out *sender) hasEndsToFindLocked() bool {
	return !out.hasEnded() && !out.retrying && slices.ContainsFunc(out.dupBelow,
		func(end store.Position) bool { return end.Offset == store.UnknownEnd })
}

// findUnknownEnds resolves the entries of dupBelow whose offset is store.UnknownEnd. It asks the
// store where each of those queues ended when this connection started. Until that lookup succeeds,
// all messages from the queue are sent with DUP, even on later connections. Errors do not end the
// connection, because an unnecessary DUP flag is the only cost.
func (out *sender) findUnknownEnds() {
	out.mu.Lock()
	// a copy, because deliveries read dupBelow concurrently
	ends, began := slices.Clone(out.dupBelow), out.connectedAt
	out.mu.Unlock()
	away := false
	for i, end := range ends {
		if end.Offset != store.UnknownEnd {
			continue
		}
		if offset, err := out.env.endAfter(end.Queue, began); err == nil {
			ends[i].Offset = offset
		} else {
			away = true
		}
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.dupBelow = ends
	if away {
		out.retryLaterLocked()
	}
}

// redeliveryLocked reconstructs the original delivery of e from the current subscriptions, and sets
// DUP.
func (out *sender) redeliveryLocked(rec *store.Record, e *inflight.Entry, imported bool) delivery {
	var d delivery
	if s := out.subs.find(e.Group); s != nil {
		d = out.sharedDeliveryLocked(rec, &s.Subscription, e.Group)
	} else if imported {
		d = out.importedDeliveryLocked(rec)
	} else if e.Group == "" {
		d, _ = out.mergeMatchingLocked(rec)
	}
	d.qos, d.dup = e.QoS, true
	d.retain = d.retain || e.Retained
	return d
}

// abandon ends a delivery whose message can no longer be sent. If requeue is set, its group gets
// the message back.
func (out *sender) abandon(e *inflight.Entry, requeue bool) {
	if e.QoS == 2 {
		// The client may have received the message on an earlier connection. Without a PUBREL it
		// would keep the packet ID, and discard the next message with that ID [MQTT-4.3.3-10].
		_ = out.pubrec(e.PacketID, mqtt.Success) // fails only for a QoS 1 message
		return
	}
	out.mu.Lock()
	_, was := out.window.Remove(e.PacketID)
	out.mu.Unlock()
	if was && requeue {
		out.env.groups.Requeue(e.Group, []store.Position{e.At})
	} else if was && e.Group != "" {
		out.env.groups.Acked(e.Group, e.At)
	}
}

// readFailed handles a failed read from the store. An unavailable queue is retried later and does
// not block the others. Any other error ends the connection. It reports whether the task should run
// again immediately.
func (out *sender) readFailed(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrUnavailable) {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.cursors.At(from.Queue).Unavailable = true
		out.retryLaterLocked()
		return true
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.endForStoreLocked(err)
	return false
}

// retryLaterLocked starts a timer that retries the unavailable queues and the deferred resends.
func (out *sender) retryLaterLocked() {
	if out.retrying || out.hasEnded() {
		return
	}
	out.retrying = true
	time.AfterFunc(cursor.RetryAfter, func() {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.retrying = false
		out.cursors.Retry(out.env.opts.Store.Spread, out.env.opts.Router.Done)
		out.resend = slices.Insert(out.resend, 0, out.deferred...)
		out.deferred = nil
		out.schedule()
	})
}
