package session

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// delivery says how one message goes to one client.
type delivery struct {
	qos    byte
	retain bool
	dup    bool
	ids    []uint32 // subscription identifiers; valid while Client.mu is held
	group  string   // shared subscription it comes through
	p2p    bool     // no filter of the client matches: it is addressed to the client

	retained bool // the retained message of a new subscription
	unsent   bool // it counts in ordering.unsent2
}

// Deliver implements router.Target: the live path.
func (c *Client) Deliver(rec *store.Record, subs []*router.Subscription) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	d, ok := c.merge(rec, subs)
	if ok && d.qos == 0 && rec.QoS > 0 && len(c.subs) > 1 { // the router knows but some of them while the session resumes
		d, ok = c.mergeMatchingLocked(rec)
	}
	switch {
	case !ok:
		if c.m.opts.Follow.On() {
			c.noteStationLocked(rec, rec.QoS, trace.Excluded, "by No Local or permissions, or the subscription is newer")
		}
	case d.qos > 0:
		c.deliverLive(rec, &d)
	case !c.holdLiveLocked(rec, &d, subs):
		c.sendQoS0(rec, &d)
	}
}

// merge makes one delivery of all subscriptions that match: the highest QoS, every identifier [MQTT-3.3.4-2] [MQTT-3.3.4-4].
func (c *Client) merge(rec *store.Record, subs []*router.Subscription) (d delivery, ok bool) {
	d.ids = c.out.ids[:0]
	d.p2p = true
	for _, s := range subs {
		if s.Ended || !s.Wants(rec.Position) || s.NoLocal && rec.Origin == c.origin || s.Only != nil && !s.Only(rec.Topic) { // [MQTT-3.8.3-3]
			continue
		}
		if rec.Retain && c.wasAheadLocked(s, rec.Position) {
			continue
		}
		ok = true
		d.p2p = d.p2p && s.Filter == store.P2P
		d.qos = max(d.qos, min(s.QoS, rec.QoS)) // [MQTT-3.8.4-8]
		d.retain = d.retain || s.RetainAsPublished && rec.Retain
		if s.ID != 0 {
			d.ids = append(d.ids, s.ID)
		}
	}
	c.out.ids = d.ids
	return d, ok
}

// mergeMatchingLocked is merge with all subscriptions that match.
func (c *Client) mergeMatchingLocked(rec *store.Record) (d delivery, ok bool) {
	c.out.matched = c.subscriptionIndexLocked().match(c.out.matched[:0], rec.Topic)
	d, ok = c.merge(rec, c.out.matched)
	clear(c.out.matched)
	return d, ok
}

// sendQoS0 sends at most once, now: the client is connected and takes it, or it is dropped.
func (c *Client) sendQoS0(rec *store.Record, d *delivery) {
	if c.conn.Full() || len(c.out.overtaken) >= maxOvertaken {
		c.m.stats.Dropped[DropFull].Add(1)
		if c.m.opts.Follow.On() {
			c.noteStationLocked(rec, 0, trace.Dropped, "the client reads too slowly for QoS 0")
		}
		return
	}
	c.noteOvertakenLocked(rec)
	c.writeQoS0Locked(rec, d)
}

func (c *Client) writeQoS0Locked(rec *store.Record, d *delivery) {
	if !c.expired(rec) && c.fits(rec, d) && (!c.m.opts.CheckDeliveries || c.passesReadCheckLocked(rec, d)) {
		c.writeInOrderLocked(rec, d, 0)
	}
}

// deliverLive sends what the tail hands over, or leaves the tail: then the message waits in the store.
func (c *Client) deliverLive(rec *store.Record, d *delivery) {
	p := c.out.cursors.Find(rec.Queue)
	if p == nil {
		if p = c.beginCursorLocked(rec.Queue, d); !p.Live {
			c.m.work.schedule(c)
		}
	}
	if !p.Live || rec.Offset < p.Next {
		return
	}
	read := c.checkReadLocked(rec.Topic)
	if !c.sendHeldBeforeLocked(rec.Position) || !c.hasRoomLocked() || read == readPending {
		p.Live, p.Next = false, rec.Offset
		c.out.cursors.FallBack(c.m.opts.Store.Spread(rec.Queue), c.m.opts.Router.Done)
		c.out.waiting = true
		c.m.stats.Lagging.Add(1)
		if c.m.opts.Follow.On() {
			c.noteStationLocked(rec, d.qos, trace.Waits, "the client reads too slowly, or has too much that it did not acknowledge")
		}
		return
	}
	p.Next = rec.Offset + 1
	if read == readAllowed {
		c.send(rec, d)
	}
}

// beginCursorLocked adds the cursor of a queue of which d is the first that is handed over.
func (c *Client) beginCursorLocked(q store.Queue, d *delivery) *cursor.Cursor {
	if d.p2p && !slices.Contains(c.m.opts.Store.Queues(store.P2P), q) {
		return c.out.cursors.At(q) // it is read because of others: what was there before is not for this session
	}
	return c.out.addCursor(q)
}

// hasRoomLocked reports whether one more message of QoS 1 or 2 may be sent [MQTT-3.3.4-9].
func (c *Client) hasRoomLocked() bool {
	return c.hasWindowRoomLocked() && len(c.out.resend) == 0 && len(c.out.overtaken) < maxOvertaken
}

// hasWindowRoomLocked reports whether a message may be sent that comes before new ones, such as a retained message.
func (c *Client) hasWindowRoomLocked() bool {
	return c.countFreeLocked() > 0 && c.out.oldQoS2.heldBytes <= maxHeldBytes && !c.conn.Full()
}

// countFreeLocked returns how many messages may be sent before one is acknowledged.
func (c *Client) countFreeLocked() int { return c.sendWindow - c.countUnacknowledgedLocked() }

// countUnacknowledgedLocked counts the messages that were sent over this connection and that the client has not acknowledged.
func (c *Client) countUnacknowledgedLocked() int { return c.out.window.Len() - len(c.out.resend) }

// continueDeliveryLocked lets deliveries go on after an acknowledgement.
func (c *Client) continueDeliveryLocked() {
	if c.out.waiting {
		c.out.waiting = false
		c.m.work.schedule(c)
	}
	for _, g := range c.out.groups {
		g.Resume()
	}
}

// send puts a message of QoS 1 or 2 into the window and sends it; QoS 2 of a session that outlives its connection is
// recorded first. There is room.
func (c *Client) send(rec *store.Record, d *delivery) {
	if !d.retained {
		c.noteOvertakenLocked(rec)
	}
	if c.expired(rec) || !c.fits(rec, d) {
		return
	}
	in := store.Inflight{QoS: d.qos, At: rec.Position, Group: d.group, Retained: d.retained}
	id := c.out.window.Add(inflight.Entry{Inflight: in}, c.sendWindow)
	if d.qos == 2 && c.expiry != 0 {
		b := beginning{id: id, rec: *rec, delivery: *d, may: c.may.Load()}
		b.ids = append([]uint32(nil), d.ids...)
		c.noteUnsent2Locked(rec.Topic, &b.delivery)
		c.out.records = append(c.out.records, b)
		c.out.noteBegun2Locked(rec.Position)
		c.m.work.schedule(c)
		return
	}
	d.dup = !d.retained && cursor.Below(rec.Position, c.out.old) // [MQTT-3.3.1-1]
	c.writeOrHoldLocked(rec, d, id)
}

func (c *Client) isExpired(rec *store.Record) bool {
	return rec.Expires != 0 && c.m.now() > rec.Expires
}

// expired reports that rec has expired, and counts it as dropped [MQTT-3.3.2-5].
func (c *Client) expired(rec *store.Record) bool {
	if !c.isExpired(rec) {
		return false
	}
	c.m.stats.Dropped[DropExpired].Add(1)
	if c.m.opts.Follow.On() {
		c.noteStationLocked(rec, rec.QoS, trace.Dropped, "it has expired")
	}
	return true
}

// fits reports whether the client takes a packet of this size; else the message is dropped for it [MQTT-3.1.2-25].
func (c *Client) fits(rec *store.Record, d *delivery) bool {
	if c.clientMax == 0 {
		return true
	}
	o := c.header(rec, d, 1)
	if o.Size() <= int(c.clientMax) {
		return true
	}
	c.m.stats.Dropped[DropLarge].Add(1)
	c.report(notSent, &mqtt.Error{Reason: "it is larger than the client's Maximum Packet Size", Facts: []any{"topic", rec.Topic, "size", o.Size(), "limit", c.clientMax}})
	return false
}

// write queues the PUBLISH.
func (c *Client) write(rec *store.Record, d *delivery, id uint16) {
	o := c.header(rec, d, id)
	c.alias(&o)
	b := o.AppendHeader(c.scratch[:0])
	c.keepScratch(b)
	c.conn.SendPublish(b, rec.Payload)
	c.m.stats.Out.publish(d.qos, len(rec.Payload))
	c.out.count++
	if c.m.opts.Follow.On() {
		c.noteStationLocked(rec, d.qos, trace.Sent, "")
	}
}

func (c *Client) header(rec *store.Record, d *delivery, id uint16) mqtt.Outgoing {
	o := mqtt.Outgoing{
		Version:         c.version,
		Dup:             d.dup,
		QoS:             d.qos,
		Retain:          d.retain,
		Topic:           rec.Topic,
		PacketID:        id,
		Forward:         rec.Forward,
		SubscriptionIDs: d.ids,
		PayloadLen:      len(rec.Payload),
	}
	if rec.Expires != 0 { // what is left of it [MQTT-3.3.2-6], in full seconds begun
		o.HasMessageExpiry = true
		o.MessageExpiry = uint32((max(0, rec.Expires-c.m.now()) + 999) / 1000)
	}
	return o
}

// alias replaces the topic by an alias; the first topics sent to a client get theirs for the length of the connection.
func (c *Client) alias(o *mqtt.Outgoing) {
	if c.clientAliases == 0 {
		return
	}
	if a, known := c.out.aliases[o.Topic]; known {
		o.TopicAlias, o.Topic = a, ""
		return
	}
	if len(c.out.aliases) >= c.clientAliases {
		return
	}
	if c.out.aliases == nil {
		c.out.aliases = map[string]uint16{}
	}
	o.TopicAlias = uint16(len(c.out.aliases) + 1)
	c.out.aliases[strings.Clone(o.Topic)] = o.TopicAlias // the topic shares its memory with the payload
}

// beginning is a QoS 2 delivery that is about to be recorded.
type beginning struct {
	delivery
	id  uint16
	rec store.Record
	may *acl.Permissions // by which it was made
}
