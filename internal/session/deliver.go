package session

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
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
	ids    []uint32 // subscription identifiers; valid while link.mu is held
	group  string   // shared subscription it comes through
	p2p    bool     // no filter of the client matches: it is addressed to the client

	retained bool // the retained message of a new subscription
	unsent   bool // it counts in ordering.unsent2
}

// deliver is the live path.
func (out *sender) deliver(rec *store.Record, subs []*router.Subscription) {
	out.mu.Lock()
	defer out.mu.Unlock()
	if out.hasEnded() {
		return
	}
	d, ok := out.merge(rec, subs)
	if ok && d.qos == 0 && rec.QoS > 0 && len(out.subs.byName) > 1 { // the router knows but some of them while the session resumes
		d, ok = out.mergeMatchingLocked(rec)
	}
	switch {
	case !ok:
		if out.env.opts.Follow.On() {
			out.noteStationLocked(rec, rec.QoS, trace.Excluded, "by No Local or permissions, or the subscription is newer")
		}
	case d.qos > 0:
		out.deliverLive(rec, &d)
	case !out.holdLiveLocked(rec, &d, subs):
		out.sendQoS0(rec, &d)
	}
}

// merge makes one delivery of all subscriptions that match: the highest QoS, every identifier [MQTT-3.3.4-2] [MQTT-3.3.4-4].
func (out *sender) merge(rec *store.Record, subs []*router.Subscription) (d delivery, ok bool) {
	d.ids = out.ids[:0]
	d.p2p = true
	for _, s := range subs {
		if s.Ended || !s.Wants(rec.Position) || s.NoLocal && rec.Origin == out.origin || s.Only != nil && !s.Only(rec.Topic) { // [MQTT-3.8.3-3]
			continue
		}
		if rec.Retain && out.retained.wasAheadLocked(s, rec.Position) {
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
	out.ids = d.ids
	return d, ok
}

// mergeMatchingLocked is merge with all subscriptions that match.
func (out *sender) mergeMatchingLocked(rec *store.Record) (d delivery, ok bool) {
	out.matched = out.subs.indexLocked(out.id).match(out.matched[:0], rec.Topic)
	d, ok = out.merge(rec, out.matched)
	clear(out.matched)
	return d, ok
}

// sendQoS0 sends at most once, now: the client is connected and takes it, or it is dropped.
func (out *sender) sendQoS0(rec *store.Record, d *delivery) {
	if out.conn.Full() || len(out.retained.overtaken) >= maxOvertaken {
		out.env.stats.Dropped[DropFull].Add(1)
		if out.env.opts.Follow.On() {
			out.noteStationLocked(rec, 0, trace.Dropped, "the client reads too slowly for QoS 0")
		}
		return
	}
	out.retained.noteOvertakenLocked(rec)
	out.writeQoS0Locked(rec, d)
}

func (out *sender) writeQoS0Locked(rec *store.Record, d *delivery) {
	if !out.expired(rec) && out.fits(rec, d) && (!out.env.opts.CheckDeliveries || out.passesReadCheckLocked(rec, d)) {
		out.writeInOrderLocked(rec, d, 0)
	}
}

// deliverLive sends what the tail hands over, or leaves the tail: then the message waits in the store.
func (out *sender) deliverLive(rec *store.Record, d *delivery) {
	p := out.cursors.Find(rec.Queue)
	if p == nil {
		if p = out.beginCursorLocked(rec.Queue, d); !p.Live {
			out.schedule()
		}
	}
	if !p.Live || rec.Offset < p.Next {
		return
	}
	read := out.authz.checkReadLocked(rec.Topic)
	if !out.sendHeldBeforeLocked(rec.Position) || !out.hasRoomLocked() || read == readPending {
		p.Live, p.Next = false, rec.Offset
		out.cursors.FallBack(out.env.opts.Store.Spread(rec.Queue), out.env.opts.Router.Done)
		out.waiting = true
		out.env.stats.Lagging.Add(1)
		if out.env.opts.Follow.On() {
			out.noteStationLocked(rec, d.qos, trace.Waits, "the client reads too slowly, or has too much that it did not acknowledge")
		}
		return
	}
	p.Next = rec.Offset + 1
	if read == readAllowed {
		out.send(rec, d)
	}
}

// beginCursorLocked adds the cursor of a queue of which d is the first that is handed over.
func (out *sender) beginCursorLocked(q store.Queue, d *delivery) *cursor.Cursor {
	if d.p2p && !slices.Contains(out.env.opts.Store.Queues(store.P2P), q) {
		return out.cursors.At(q) // it is read because of others: what was there before is not for this session
	}
	return out.addCursor(q)
}

// hasRoomLocked reports whether one more message of QoS 1 or 2 may be sent [MQTT-3.3.4-9].
func (out *sender) hasRoomLocked() bool {
	return out.hasWindowRoomLocked() && len(out.resend) == 0 && len(out.retained.overtaken) < maxOvertaken
}

// hasWindowRoomLocked reports whether a message may be sent that comes before new ones, such as a retained message.
func (out *sender) hasWindowRoomLocked() bool {
	return out.countFreeLocked() > 0 && out.oldQoS2.heldBytes <= maxHeldBytes && !out.conn.Full()
}

// countFreeLocked returns how many messages may be sent before one is acknowledged.
func (out *sender) countFreeLocked() int { return out.sendWindow - out.countUnacknowledgedLocked() }

// countUnacknowledgedLocked counts the messages that were sent over this connection and that the client has not acknowledged.
func (out *sender) countUnacknowledgedLocked() int { return out.window.Len() - len(out.resend) }

// continueDeliveryLocked lets deliveries go on after an acknowledgement.
func (out *sender) continueDeliveryLocked() {
	if out.waiting {
		out.waiting = false
		out.schedule()
	}
	for _, g := range out.groups {
		g.Resume()
	}
}

// send puts a message of QoS 1 or 2 into the window and sends it; QoS 2 of a session that outlives its connection is
// recorded first. There is room.
func (out *sender) send(rec *store.Record, d *delivery) {
	if !d.retained {
		out.retained.noteOvertakenLocked(rec)
	}
	if out.expired(rec) || !out.fits(rec, d) {
		return
	}
	in := store.Inflight{QoS: d.qos, At: rec.Position, Group: d.group, Retained: d.retained}
	id := out.window.Add(inflight.Entry{Inflight: in}, out.sendWindow)
	if d.qos == 2 && out.expiry != 0 {
		b := beginning{id: id, rec: *rec, delivery: *d, may: out.authz.may.Load()}
		b.ids = append([]uint32(nil), d.ids...)
		out.noteUnsent2Locked(rec.Topic, &b.delivery)
		out.records = append(out.records, b)
		out.noteBegun2Locked(rec.Position)
		out.schedule()
		return
	}
	d.dup = !d.retained && cursor.Below(rec.Position, out.old) // [MQTT-3.3.1-1]
	out.writeOrHoldLocked(rec, d, id)
}

func (out *sender) isExpired(rec *store.Record) bool {
	return rec.Expires != 0 && out.env.now() > rec.Expires
}

// expired reports that rec has expired, and counts it as dropped [MQTT-3.3.2-5].
func (out *sender) expired(rec *store.Record) bool {
	if !out.isExpired(rec) {
		return false
	}
	out.env.stats.Dropped[DropExpired].Add(1)
	if out.env.opts.Follow.On() {
		out.noteStationLocked(rec, rec.QoS, trace.Dropped, "it has expired")
	}
	return true
}

// fits reports whether the client takes a packet of this size; else the message is dropped for it [MQTT-3.1.2-25].
func (out *sender) fits(rec *store.Record, d *delivery) bool {
	if out.clientMax == 0 {
		return true
	}
	o := out.header(rec, d, 1)
	if o.Size() <= int(out.clientMax) {
		return true
	}
	out.env.stats.Dropped[DropLarge].Add(1)
	out.report(notSent, &mqtt.Error{Reason: "it is larger than the client's Maximum Packet Size", Facts: []any{"topic", rec.Topic, "size", o.Size(), "limit", out.clientMax}})
	return false
}

// write queues the PUBLISH.
func (out *sender) write(rec *store.Record, d *delivery, id uint16) {
	o := out.header(rec, d, id)
	out.alias(&o)
	b := o.AppendHeader(out.scratch[:0])
	out.keepScratch(b)
	out.conn.SendPublish(b, rec.Payload)
	out.env.stats.Out.publish(d.qos, len(rec.Payload))
	out.count++
	if out.env.opts.Follow.On() {
		out.noteStationLocked(rec, d.qos, trace.Sent, "")
	}
}

func (out *sender) header(rec *store.Record, d *delivery, id uint16) mqtt.Outgoing {
	o := mqtt.Outgoing{
		Version:         out.version,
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
		o.MessageExpiry = uint32((max(0, rec.Expires-out.env.now()) + 999) / 1000)
	}
	return o
}

// alias replaces the topic by an alias; the first topics sent to a client get theirs for the length of the connection.
func (out *sender) alias(o *mqtt.Outgoing) {
	if out.clientAliases == 0 {
		return
	}
	if a, known := out.aliases[o.Topic]; known {
		o.TopicAlias, o.Topic = a, ""
		return
	}
	if len(out.aliases) >= out.clientAliases {
		return
	}
	if out.aliases == nil {
		out.aliases = map[string]uint16{}
	}
	o.TopicAlias = uint16(len(out.aliases) + 1)
	out.aliases[strings.Clone(o.Topic)] = o.TopicAlias // the topic shares its memory with the payload
}

// sendStatusLocked sends the values that a new subscription matches, as retained messages.
func (out *sender) sendStatusLocked(s *subscription) {
	if s.share != "" || !strings.HasPrefix(s.Filter, "$SYS") || s.retainHandling == retainNever || s.retainHandling == retainIfNew && s.replaces {
		return
	}
	all := out.env.sys.All()
	for i := range all {
		rec := &all[i]
		if !topic.Match(s.Filter, rec.Topic) || s.Only != nil && !s.Only(rec.Topic) {
			continue
		}
		d := delivery{retain: out.env.opts.Capabilities.Retain, retained: true}
		if s.ID != 0 {
			d.ids = []uint32{s.ID}
		}
		if out.conn.Full() {
			out.env.stats.Dropped[DropFull].Add(1)
		} else {
			out.writeQoS0Locked(rec, &d)
		}
	}
}

// mayHaveLocked reports whether the client may get rec, which was meant for it before: through a shared subscription, or, with group empty, its own.
func (out *sender) mayHaveLocked(rec *store.Record, group string) bool {
	may := out.authz.may.Load()
	if may == nil {
		return true
	}
	if s := out.subs.byName[group]; s != nil {
		return s.Only == nil || s.Only(rec.Topic)
	}
	_, ok := out.mergeMatchingLocked(rec)
	return ok || may.MayRead(rec.Topic).Allowed
}

// isWithdrawnLocked reports whether the client has lost the right to b since b was made for it. Then resend ends the delivery.
func (out *sender) isWithdrawnLocked(b *beginning, e *inflight.Entry) bool {
	if b.may == out.authz.may.Load() || out.mayHaveLocked(&b.rec, b.group) {
		return false
	}
	out.resend = append(out.resend, *e)
	out.schedule()
	return true
}

// sharedDeliveryLocked is the delivery of rec through the shared subscription s to a group.
func (out *sender) sharedDeliveryLocked(rec *store.Record, s *router.Subscription, group string) delivery {
	d := delivery{qos: min(s.QoS, rec.QoS), retain: s.RetainAsPublished && rec.Retain, group: group}
	if s.ID != 0 {
		out.ids = append(out.ids[:0], s.ID)
		d.ids = out.ids
	}
	return d
}
