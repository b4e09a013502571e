package session

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// orderForResend returns the PUBRELs in the order of their PUBRECs, then the PUBLISH packets of each QoS in the order in which they were sent [MQTT-4.6.0-1] [MQTT-4.6.0-4].
// The store keeps both orders. Offsets only merge QoS 1 with QoS 2, since the offsets of two queues do not say which message is older.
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

// resendAll sends the unacknowledged packets of earlier connections again, messages with DUP [MQTT-4.4.0-1] [MQTT-3.3.1-1]. It reports whether all packets were sent.
func (out *sender) resendAll() bool {
	for sent := false; ; sent = true {
		out.mu.Lock()
		if out.hasEnded() || len(out.resend) == 0 {
			ended := out.hasEnded()
			if sent {
				out.continueDeliveryLocked() // shared subscriptions waited for these packets
			}
			out.mu.Unlock()
			return !ended
		}
		e := out.resend[0]
		if out.conn.Full() || out.oldQoS2.heldBytes > maxHeldBytes || !e.Released && out.countUnacknowledgedLocked() >= out.sendWindow {
			out.waiting = true
			out.mu.Unlock()
			return false
		}
		out.resend = out.resend[1:]
		if !e.Released && out.isBehindAsideLocked(e.At.Queue) {
			out.aside = append(out.aside, e)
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
	rec, err := out.env.opts.Store.Get(e.At)
	switch {
	case errors.Is(err, store.ErrExpired):
		out.report(notSent, &mqtt.Error{Reason: "it was deleted from the store before the client acknowledged it"})
		out.env.stats.MissedOffsets.Add(1)
		out.abandon(e)
		return true
	case errors.Is(err, store.ErrAway):
		out.mu.Lock()
		defer out.mu.Unlock()
		out.setAsideLocked(e)
		return true
	case err != nil:
		return out.readFailed(e.At, err)
	}
	out.mu.Lock()
	if !out.holdPayloadLocked(&rec, false) {
		out.resend = slices.Insert(out.resend, 0, *e)
		out.mu.Unlock()
		return false
	}
	may := out.mayHaveLocked(&rec, e.Group)
	d := out.redeliveryLocked(&rec, e)
	ok := may && (e.QoS == 2 || !out.expired(&rec)) && out.fits(&rec, &d) // a QoS 2 exchange is ended, whatever has expired [MQTT-4.3.3-7]
	if ok {
		out.writeOrHoldLocked(&rec, &d, e.PacketID)
	}
	out.releasePayloadsLocked()
	out.mu.Unlock()
	if !ok {
		out.abandon(e)
	}
	return true
}

// setAsideLocked has a message sent again later, since its queue is out of reach. Newer messages of that queue wait for it, even if the queue is back
// sooner [MQTT-4.6.0-1]. Other queues go on.
func (out *sender) setAsideLocked(e *inflight.Entry) {
	out.aside = append(out.aside, *e)
	queues := out.queuesInOrderWith(e.At.Queue)
	out.cursors.FallBack(queues, out.env.opts.Router.Done)
	for _, q := range queues {
		if p := out.cursors.Find(q); p != nil {
			p.Away = true
		}
	}
	out.retryLaterLocked()
}

// isBehindAsideLocked reports whether messages of q wait for one that was set aside.
func (out *sender) isBehindAsideLocked(q store.Queue) bool {
	if len(out.aside) == 0 {
		return false
	}
	queues := out.queuesInOrderWith(q)
	return slices.ContainsFunc(out.aside, func(e inflight.Entry) bool { return slices.Contains(queues, e.At.Queue) })
}

// queuesInOrderWith lists q and the queues whose messages share one order with the messages of q.
func (out *sender) queuesInOrderWith(q store.Queue) []store.Queue {
	if spread := out.env.opts.Store.Spread(q); spread != nil {
		return spread
	}
	return []store.Queue{q}
}

// hasEndsToFindLocked reports whether findUnknownEnds is due.
func (out *sender) hasEndsToFindLocked() bool {
	return !out.hasEnded() && !out.retrying && slices.ContainsFunc(out.old, func(end store.Position) bool { return end.Offset == store.UnknownEnd })
}

// findUnknownEnds asks how far each queue went when this connection began, where the store could not tell then. Until a queue answers, all its messages get DUP,
// also over later connections. No error ends the connection: an unknown end costs only that flag.
func (out *sender) findUnknownEnds() {
	out.mu.Lock()
	ends, began := slices.Clone(out.old), out.since // deliveries read the old ends meanwhile
	out.mu.Unlock()
	away := false
	for i, end := range ends {
		if end.Offset != store.UnknownEnd {
			continue
		}
		if offset, err := out.env.opts.Store.At(end.Queue, began+store.ClockSkew); err == nil {
			ends[i].Offset = offset
		} else {
			away = true
		}
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.old = ends
	if away {
		out.retryLaterLocked()
	}
}

// redeliveryLocked returns the delivery as it was, as far as the subscriptions are still what they were.
func (out *sender) redeliveryLocked(rec *store.Record, e *inflight.Entry) delivery {
	var d delivery
	if s := out.subs.byName[e.Group]; s != nil {
		d = out.sharedDeliveryLocked(rec, &s.Subscription, e.Group)
	} else if e.Group == "" {
		d, _ = out.mergeMatchingLocked(rec)
	}
	d.qos, d.dup = e.QoS, true
	d.retain = d.retain || e.Retained
	return d
}

// abandon ends a delivery that cannot be made any more.
func (out *sender) abandon(e *inflight.Entry) {
	out.mu.Lock()
	_, was := out.window.Remove(e.PacketID)
	out.writeHeldLocked(e.PacketID)
	out.mu.Unlock()
	if was && e.QoS == 2 {
		out.env.opts.Store.Change(&store.Change{Kind: store.Done2, Client: out.id, Inflight: []store.Inflight{e.Inflight}}, nil, 0)
	}
}

// readFailed: what is out of reach is tried again later, and holds up nothing else; anything else ends the connection.
// It reports whether there is more to do at once.
func (out *sender) readFailed(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrAway) {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.cursors.At(from.Queue).Away = true
		out.retryLaterLocked()
		return true
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.endForStoreLocked(err)
	return false
}

// retryLaterLocked has the session read again, later, the queues whose broker did not answer.
func (out *sender) retryLaterLocked() {
	if out.retrying || out.hasEnded() {
		return
	}
	out.retrying = true
	time.AfterFunc(cursor.RetryAfter, func() {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.retrying = false
		out.cursors.Retry()
		out.resend = slices.Insert(out.resend, 0, out.aside...)
		out.aside = nil
		out.schedule()
	})
}
