package session

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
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
func (c *Client) resendAll() bool {
	for sent := false; ; sent = true {
		c.mu.Lock()
		if c.ended || len(c.out.resend) == 0 {
			ended := c.ended
			if sent {
				c.continueDeliveryLocked() // shared subscriptions waited for these packets
			}
			c.mu.Unlock()
			return !ended
		}
		e := c.out.resend[0]
		if c.conn.Full() || c.out.oldQoS2.heldBytes > maxHeldBytes || !e.Released && c.countUnacknowledgedLocked() >= c.sendWindow {
			c.out.waiting = true
			c.mu.Unlock()
			return false
		}
		c.out.resend = c.out.resend[1:]
		if !e.Released && c.isBehindAsideLocked(e.At.Queue) {
			c.out.aside = append(c.out.aside, e)
			c.mu.Unlock()
			continue
		}
		c.mu.Unlock()
		if !c.resend(&e) {
			return false
		}
	}
}

func (c *Client) resend(e *inflight.Entry) bool {
	if e.Released {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: e.PacketID})
		return true
	}
	rec, err := c.m.opts.Store.Get(e.At)
	switch {
	case errors.Is(err, store.ErrExpired):
		c.report(notSent, &mqtt.Error{Reason: "it was deleted from the store before the client acknowledged it"})
		c.m.stats.MissedOffsets.Add(1)
		c.abandon(e)
		return true
	case errors.Is(err, store.ErrAway):
		c.mu.Lock()
		defer c.mu.Unlock()
		c.setAsideLocked(e)
		return true
	case err != nil:
		return c.readFailed(e.At, err)
	}
	c.mu.Lock()
	if !c.holdPayloadLocked(&rec, false) {
		c.out.resend = slices.Insert(c.out.resend, 0, *e)
		c.mu.Unlock()
		return false
	}
	may := c.mayHaveLocked(&rec, e.Group)
	d := c.redeliveryLocked(&rec, e)
	ok := may && (e.QoS == 2 || !c.expired(&rec)) && c.fits(&rec, &d) // a QoS 2 exchange is ended, whatever has expired [MQTT-4.3.3-7]
	if ok {
		c.writeOrHoldLocked(&rec, &d, e.PacketID)
	}
	c.releasePayloadsLocked()
	c.mu.Unlock()
	if !ok {
		c.abandon(e)
	}
	return true
}

// setAsideLocked has a message sent again later, since its queue is out of reach. Newer messages of that queue wait for it, even if the queue is back
// sooner [MQTT-4.6.0-1]. Other queues go on.
func (c *Client) setAsideLocked(e *inflight.Entry) {
	c.out.aside = append(c.out.aside, *e)
	queues := c.queuesInOrderWith(e.At.Queue)
	c.out.cursors.FallBack(queues, c.m.opts.Router.Done)
	for _, q := range queues {
		if p := c.out.cursors.Find(q); p != nil {
			p.Away = true
		}
	}
	c.retryLaterLocked()
}

// isBehindAsideLocked reports whether messages of q wait for one that was set aside.
func (c *Client) isBehindAsideLocked(q store.Queue) bool {
	if len(c.out.aside) == 0 {
		return false
	}
	queues := c.queuesInOrderWith(q)
	return slices.ContainsFunc(c.out.aside, func(e inflight.Entry) bool { return slices.Contains(queues, e.At.Queue) })
}

// queuesInOrderWith lists q and the queues whose messages share one order with the messages of q.
func (c *Client) queuesInOrderWith(q store.Queue) []store.Queue {
	if spread := c.m.opts.Store.Spread(q); spread != nil {
		return spread
	}
	return []store.Queue{q}
}

// hasEndsToFindLocked reports whether findUnknownEnds is due.
func (c *Client) hasEndsToFindLocked() bool {
	return !c.ended && !c.out.retrying && slices.ContainsFunc(c.out.old, func(end store.Position) bool { return end.Offset == store.UnknownEnd })
}

// findUnknownEnds asks how far each queue went when this connection began, where the store could not tell then. Until a queue answers, all its messages get DUP,
// also over later connections. No error ends the connection: an unknown end costs only that flag.
func (c *Client) findUnknownEnds() {
	c.mu.Lock()
	ends, began := slices.Clone(c.out.old), c.since // deliveries read the old ends meanwhile
	c.mu.Unlock()
	away := false
	for i, end := range ends {
		if end.Offset != store.UnknownEnd {
			continue
		}
		if offset, err := c.m.opts.Store.At(end.Queue, began+store.ClockSkew); err == nil {
			ends[i].Offset = offset
		} else {
			away = true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.old = ends
	if away {
		c.retryLaterLocked()
	}
}

// redeliveryLocked returns the delivery as it was, as far as the subscriptions are still what they were.
func (c *Client) redeliveryLocked(rec *store.Record, e *inflight.Entry) delivery {
	var d delivery
	if s := c.subs[e.Group]; s != nil {
		d = c.sharedDeliveryLocked(rec, &s.Subscription, e.Group)
	} else if e.Group == "" {
		d, _ = c.mergeMatchingLocked(rec)
	}
	d.qos, d.dup = e.QoS, true
	d.retain = d.retain || e.Retained
	return d
}

// abandon ends a delivery that cannot be made any more.
func (c *Client) abandon(e *inflight.Entry) {
	c.mu.Lock()
	_, was := c.out.window.Remove(e.PacketID)
	c.writeHeldLocked(e.PacketID)
	c.mu.Unlock()
	if was && e.QoS == 2 {
		c.m.opts.Store.Change(&store.Change{Kind: store.Done2, Client: c.id, Inflight: []store.Inflight{e.Inflight}}, nil, 0)
	}
}
