package session

import (
	"bytes"
	"slices"
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MQTT orders only messages of the same QoS. Presence needs more: a device's "online" must not
// reach a subscriber before the will of its previous connection, whatever the QoS of the two. A
// message could overtake an older one of its topic in two ways, and is delayed in both:
//
//   - The older message has QoS 2 and waits for its record in the store, or for room in the window
//     of an MQTT 3 client.
//   - The subscriber lags, so the older message waits in the log, while QoS 0 is delivered live.
//     The backlog's topics are not known, so this applies to every QoS 0 message with the RETAIN
//     flag. Other QoS 0 messages are not delayed.

const (
	maxHeldQoS0    = 4 << 20  // bytes of QoS 0 messages held for one client
	maxAllHeldQoS0 = 64 << 20 // and for all clients
	heldOverhead   = 256      // bytes that a held message takes beside its topic and payload
)

// ordering holds the messages that wait for older ones of their topic. Client.mu guards it.
type ordering struct {
	unsent2       map[string]unsent2             // by topic
	backlog       map[store.Queue][]*heldMessage // QoS 0 messages that wait for the session to catch up
	backlogTopics map[string]int                 // how many of those each topic has
	unchecked     []heldMessage                  // QoS 0 messages that wait for the authorization server
	bytes         int                            // of all held QoS 0 messages
}

// unsent2 tracks the QoS 2 deliveries of one topic that have begun but are not yet sent.
type unsent2 struct {
	begun, sent int64
	held        []heldMessage
}

// heldMessage is a delivery that waits until a counter reaches after: unsent2.sent, or the offset
// at which the session reads the log.
type heldMessage struct {
	beginning
	after int64
}

func heldSize(rec *store.Record) int {
	return heldOverhead + len(rec.Topic) + len(rec.Payload) + len(rec.Forward)
}

// holdLocked copies a delivery. It returns false for a QoS 0 message that exceeds the limits; the
// send window bounds the others.
func (c *Client) holdLocked(rec *store.Record, d *delivery, id uint16, after int64) (heldMessage, bool) {
	h := heldMessage{beginning{delivery: *d, id: id, rec: *rec, may: c.may.Load()}, after}
	h.ids = slices.Clone(d.ids)
	if d.qos > 0 {
		return h, true
	}
	size := heldSize(rec)
	if c.out.order.bytes+size > maxHeldQoS0 || c.m.heldQoS0.Load() > maxAllHeldQoS0 {
		return h, false
	}
	c.countHeldLocked(size)
	h.rec.Payload, h.rec.Forward = bytes.Clone(rec.Payload), bytes.Clone(rec.Forward) // the store only lends them
	return h, true
}

func (c *Client) countHeldLocked(size int) {
	c.out.order.bytes += size
	c.m.heldQoS0.Add(int64(size))
}

// releaseQoS0Locked ends the hold on a QoS 0 message, and reports whether the client may still
// read it.
func (c *Client) releaseQoS0Locked(h *heldMessage) bool {
	c.countHeldLocked(-heldSize(&h.rec))
	return h.may == c.may.Load() || c.mayHaveLocked(&h.rec, h.group)
}

// dropHeldLocked discards the held messages when the connection ends.
func (c *Client) dropHeldLocked() {
	c.countHeldLocked(-c.out.order.bytes)
	c.out.order = ordering{}
}

// noteUnsent2Locked notes a QoS 2 delivery that cannot be sent at once. noteSent2Locked must
// follow.
func (c *Client) noteUnsent2Locked(topic string, d *delivery) {
	o := &c.out.order
	if d.unsent {
		return
	}
	if o.unsent2 == nil {
		o.unsent2 = map[string]unsent2{}
	}
	t := o.unsent2[topic]
	t.begun++
	o.unsent2[topic], d.unsent = t, true
}

// noteSent2Locked notes that a QoS 2 delivery was sent or given up, and sends what waited for it.
func (c *Client) noteSent2Locked(topic string, d *delivery) {
	o := &c.out.order
	t, found := o.unsent2[topic]
	if !d.unsent || !found {
		return
	}
	for t.sent++; len(t.held) > 0 && t.held[0].after <= t.sent; t.held = t.held[1:] {
		h := &t.held[0]
		e := c.out.window.Get(h.id)
		if h.qos == 0 && c.releaseQoS0Locked(h) || h.qos > 0 && e != nil && !c.isWithdrawnLocked(&h.beginning, e) {
			c.write(&h.rec, &h.delivery, h.id)
		}
		*h = heldMessage{}
	}
	if t.sent == t.begun {
		delete(o.unsent2, topic)
	} else {
		o.unsent2[topic] = t
	}
}

// writeInOrderLocked writes a message of QoS 0 or 1 after the unsent QoS 2 messages of its topic.
func (c *Client) writeInOrderLocked(rec *store.Record, d *delivery, id uint16) {
	t, found := c.out.order.unsent2[rec.Topic]
	if !found {
		c.write(rec, d, id)
		return
	}
	h, ok := c.holdLocked(rec, d, id, t.begun)
	if !ok {
		c.m.stats.Dropped[DropFull].Add(1)
		return
	}
	t.held = append(t.held, h)
	c.out.order.unsent2[rec.Topic] = t
}

// holdLiveLocked holds a live QoS 0 message that might overtake one in the session's backlog. It
// returns false if the message is to be sent now.
func (c *Client) holdLiveLocked(rec *store.Record, d *delivery, subs []*router.Subscription) bool {
	follows := c.out.order.backlogTopics[rec.Topic] > 0
	if !follows && (!rec.Retain || !c.hasBacklogLocked(rec.Queue, subs)) {
		return false
	}
	after := rec.Offset
	if after < 0 { // the embedded store does not give QoS 0 an offset
		after = c.m.opts.Store.Next(rec.Queue)
	}
	if c.holdForBacklogLocked(rec, d, after) {
		c.noteOvertakenLocked(rec)
		return true
	}
	if follows { // it must not overtake another QoS 0 message [MQTT-4.6.0-5]
		c.m.stats.Dropped[DropFull].Add(1)
	}
	return follows
}

// holdReplayedLocked is holdLiveLocked for a retained QoS 0 message that a subscription begins
// with.
func (c *Client) holdReplayedLocked(r *replay, rec *store.Record, d *delivery) bool {
	after := rec.Offset
	if after < 0 {
		after = r.readAt
	}
	p := c.out.cursors.Find(rec.Queue)
	return r.sub.QoS > 0 && p != nil && !p.Live && p.Next < after && c.holdForBacklogLocked(rec, d, after)
}

// holdForBacklogLocked holds a QoS 0 message until the session has read its queue up to after. It
// returns false if too much is held already.
func (c *Client) holdForBacklogLocked(rec *store.Record, d *delivery, after int64) bool {
	o := &c.out.order
	h, ok := c.holdLocked(rec, d, 0, after)
	if !ok {
		return false
	}
	if o.backlog == nil {
		o.backlog, o.backlogTopics = map[store.Queue][]*heldMessage{}, map[string]int{}
	}
	held := o.backlog[rec.Queue]
	i := sort.Search(len(held), func(i int) bool { return held[i].after > after })
	o.backlog[rec.Queue] = slices.Insert(held, i, &h)
	o.backlogTopics[rec.Topic]++
	return true
}

// hasBacklogLocked reports whether older messages for one of subs may be waiting in queue q.
func (c *Client) hasBacklogLocked(q store.Queue, subs []*router.Subscription) bool {
	p := c.out.cursors.Find(q)
	return p != nil && !p.Live && slices.ContainsFunc(subs, func(s *router.Subscription) bool { return s.QoS > 0 })
}

// sendHeldBeforeLocked sends the held QoS 0 messages that come before the position at. It returns
// false if the connection has no room for all of them.
func (c *Client) sendHeldBeforeLocked(at store.Position) bool {
	o := &c.out.order
	for held := o.backlog[at.Queue]; len(held) > 0 && held[0].after <= at.Offset; held = o.backlog[at.Queue] {
		if c.conn.Full() {
			return false
		}
		h := held[0]
		held[0], o.backlog[at.Queue] = nil, held[1:]
		if o.backlogTopics[h.rec.Topic]--; o.backlogTopics[h.rec.Topic] == 0 {
			delete(o.backlogTopics, h.rec.Topic)
		}
		if c.releaseQoS0Locked(h) {
			c.writeQoS0Locked(&h.rec, &h.delivery)
		}
	}
	if len(o.backlogTopics) == 0 {
		o.backlog, o.backlogTopics = nil, nil
	}
	return true
}

// sendCaughtUpHeldLocked sends the held QoS 0 messages that the session has caught up with. If the
// connection is full, Drained schedules the rest.
func (c *Client) sendCaughtUpHeldLocked() {
	for q := range c.out.order.backlog {
		at := store.Position{Queue: q, Offset: store.UnknownEnd}
		if p := c.out.cursors.Find(q); p != nil && !p.Live {
			at.Offset = p.Next
		}
		c.sendHeldBeforeLocked(at)
	}
}
