package session

import (
	"slices"
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MQTT orders only messages of the same QoS. Presence needs more: a device's "online" must not
// reach a subscriber before the will of its previous connection, whatever the QoS of the two. A
// message could overtake an older one of its topic in two ways, and is delayed in both:
//
//   - The older message has QoS 2 and waits for its record in the store, or for room in the window
//     of an MQTT 3 client. Or some of its copies wait for room; see copies.go.
//   - The subscriber lags, so the older message waits in the log, while QoS 0 is delivered live.
//     The backlog's topics are not known, so this applies to every QoS 0 message with the RETAIN
//     flag. Other QoS 0 messages are delayed only if the subscriber is keeping up, and its session
//     is looking for older messages in a new queue.

const (
	maxHeldQoS0 = 4 << 20 // bytes of QoS 0 messages held for one client
	// memory that a held message uses in addition to its topic and payload
	heldOverhead = 256
	// Above this value of orderingState.unsentBytes, the send window counts as full. Those messages
	// are later written even to a full connection.
	maxUnsentBytes = 2 << 20
)

// ordering holds the messages that wait for older messages on the same topic. link.mu guards it.
type ordering struct {
	out   *sender
	state rare[orderingState]
}

type orderingState struct {
	unsent      map[string]unsentOnTopic // by topic
	unsentBytes int                      // size of those deliveries and the messages behind them
	copies      []pendingDelivery        // the copies of one message that wait for room
	// QoS 0 messages that wait for the session to catch up
	backlog       map[store.Queue][]*heldMessage
	backlogTopics map[string]int // the number of messages in backlog, by topic
	// QoS 0 messages that wait for the authorization server
	unchecked       []heldMessage
	uncheckedTopics map[string]int // the number of messages in unchecked, by topic
	bytes           int            // total size of the held QoS 0 messages

	marker *marker // waits for the older messages on all topics; see caughtup.go
}

// unsentOnTopic tracks the deliveries on one topic that have started but have not been sent yet.
type unsentOnTopic struct {
	begun, sent int64
	held        []heldMessage
}

// heldMessage is a delivery that waits until a counter reaches the value of its after field. The
// counter is either unsentOnTopic.sent or the offset at which the session is reading the log.
type heldMessage struct {
	pendingDelivery
	after int64
}

func heldSize(rec *store.Record) int {
	return heldOverhead + len(rec.Topic) + len(rec.Payload) + len(rec.Forward)
}

// isFullLocked reports whether so much is unsent that no further delivery may start. Only the
// copies of one message can wait, and they may do so for an older message although there is room.
func (o *ordering) isFullLocked() bool {
	return o.state.p != nil && (o.state.p.unsentBytes > maxUnsentBytes || o.holdsCopiesLocked())
}

// holdLocked copies a delivery so that it can be sent later. It returns false if a QoS 0 message
// would exceed the memory limits. QoS 1 and 2 messages are already limited by the send window.
func (o *ordering) holdLocked(rec *store.Record, d *delivery, id uint16, after int64) (heldMessage, bool) {
	if d.qos == 0 {
		size := heldSize(rec)
		if o.state.get().bytes+size > maxHeldQoS0 || o.out.env.heldQoS0.Load() > o.out.env.opts.Limits.HeldQoS0Bytes {
			return heldMessage{}, false
		}
		o.countHeldLocked(size)
	}
	return heldMessage{o.out.postponeLocked(rec, d, id), after}, true
}

func (o *ordering) countHeldLocked(size int) {
	o.state.edit().bytes += size
	o.out.env.heldQoS0.Add(int64(size))
}

// releaseQoS0Locked releases the memory quota of a held QoS 0 message, and reports whether the
// message is unexpired and the client may still read it. If not, it drops the message.
func (o *ordering) releaseQoS0Locked(h *heldMessage) bool {
	o.countHeldLocked(-heldSize(&h.rec))
	if h.perms == o.out.authz.perms.Load() || o.out.mayReceiveLocked(&h.rec, h.group) {
		return !o.out.dropIfExpired(&h.rec)
	}
	o.out.drop(&h.rec, drop.Denied)
	return false
}

// discardLocked discards the held messages when the connection ends. It may be called repeatedly,
// and must return their bytes to the node's budget only once.
func (o *ordering) discardLocked() {
	o.out.env.heldQoS0.Add(-int64(o.state.get().bytes))
	o.state = rare[orderingState]{}
}

// noteUnsentLocked registers a delivery that cannot be sent immediately.
// noteSentLocked must be called for it later.
func (o *ordering) noteUnsentLocked(rec *store.Record, d *delivery) {
	s := o.state.edit()
	if d.unsent {
		return
	}
	if s.unsent == nil {
		s.unsent = map[string]unsentOnTopic{}
	}
	t := s.unsent[rec.Topic]
	t.begun++
	s.unsentBytes += heldSize(rec)
	s.unsent[rec.Topic], d.unsent = t, true
}

// noteSentLocked notes that a delivery was sent or abandoned, and sends the messages that were
// waiting for it.
func (o *ordering) noteSentLocked(rec *store.Record, d *delivery) {
	t, found := o.state.get().unsent[rec.Topic]
	if !d.unsent || !found { // the topic is missing only after discardLocked
		return
	}

	s := o.state.edit()
	wasFull := s.unsentBytes > maxUnsentBytes
	s.unsentBytes -= heldSize(rec)
	t.sent++
	for ; len(t.held) > 0 && t.held[0].after <= t.sent; t.held = t.held[1:] {
		h := &t.held[0]
		s.unsentBytes -= heldSize(&h.rec)
		if o.releaseHeldLocked(h) {
			o.out.writeLocked(&h.rec, &h.delivery, h.id)
		}
		*h = heldMessage{}
	}

	if wasFull && s.unsentBytes <= maxUnsentBytes {
		o.out.continueDeliveryLocked()
	}
	if t.sent == t.begun {
		delete(s.unsent, rec.Topic)
		o.out.resumeQueuedLocked()
	} else {
		s.unsent[rec.Topic] = t
	}
}

// hasUnsentLocked reports whether a delivery on a topic has started but has not been sent yet.
func (o *ordering) hasUnsentLocked(topic string) bool {
	return o.state.p != nil && o.state.p.unsent[topic].begun > 0
}

// releaseHeldLocked reports whether a message that has waited for an older one is still to be sent.
func (o *ordering) releaseHeldLocked(h *heldMessage) bool {
	if h.qos == 0 {
		return o.releaseQoS0Locked(h)
	}
	return o.out.mayContinueLocked(&h.pendingDelivery)
}

// writeLocked sends a QoS 0 or 1 message, or holds it until the unsent messages on its topic have
// been sent.
func (o *ordering) writeLocked(rec *store.Record, d *delivery, id uint16) {
	t, found := o.state.get().unsent[rec.Topic]
	if !found {
		o.out.writeLocked(rec, d, id)
		return
	}
	h, ok := o.holdLocked(rec, d, id, t.begun)
	if !ok {
		o.out.drop(rec, drop.Full)
		return
	}
	t.held = append(t.held, h)
	o.state.edit().unsentBytes += heldSize(rec)
	o.state.edit().unsent[h.rec.Topic] = t // this also replaces the key, which must not be lent
}

// holdLiveLocked holds a live QoS 0 message that might overtake one in the session's backlog. It
// returns false if the message is to be sent now.
func (o *ordering) holdLiveLocked(rec *store.Record, d *delivery, subs []*router.Subscription) bool {
	follows := o.state.get().backlogTopics[rec.Topic] > 0
	if !follows && !o.waitsForBacklogLocked(rec, subs) {
		return false
	}

	after := rec.Offset
	if after < 0 { // the embedded store assigns no offset to a QoS 0 message
		after = o.out.env.opts.Store.Next(rec.Queue)
		if at := rec.PublishedAt(); at.Offset >= 0 { // its successors may be in the same batch
			after = min(after, at.Offset)
		}
	}

	if o.holdForBacklogLocked(rec, d, after) {
		o.out.retained.noteOvertakenLocked(rec) // or a pending replay would send it a second time
		// It may wait in memory for a whole outage, and a restart must not lose the change.
		if c := o.out.consumer(); c != nil && rec.Retain {
			c.inbox.noteMissed(rec.Topic)
		}
		return true
	}
	if follows { // drop it rather than let it overtake a held QoS 0 message [MQTT-4.6.0-5]
		o.out.drop(rec, drop.Full)
	}
	return follows
}

// holdReplayedLocked is like holdLiveLocked, but for a retained QoS 0 message that is sent for a
// new subscription.
func (o *ordering) holdReplayedLocked(r *replay, rec *store.Record, d *delivery) bool {
	after := rec.Offset
	if after < 0 {
		after = r.readAt
	}

	// A subscription without a backlog need not wait for the backlog of another one.
	p := o.out.cursors.Find(rec.Queue)
	hasOlderUnread := p != nil && !p.Live && p.Next < after
	return o.out.subs.queuing.hasBacklog(&r.sub.Subscription) && hasOlderUnread && o.holdForBacklogLocked(rec, d, after)
}

// holdForBacklogLocked holds a QoS 0 message until the session has read the message's queue up to
// the given offset. It returns false if holding the message would exceed the memory limits.
func (o *ordering) holdForBacklogLocked(rec *store.Record, d *delivery, after int64) bool {
	s := o.state.edit()
	h, ok := o.holdLocked(rec, d, 0, after)
	if !ok {
		return false
	}
	if s.backlog == nil {
		s.backlog, s.backlogTopics = map[store.Queue][]*heldMessage{}, map[string]int{}
	}
	held := s.backlog[rec.Queue]
	i := sort.Search(len(held), func(i int) bool { return held[i].after > after })
	s.backlog[rec.Queue] = slices.Insert(held, i, &h)
	s.backlogTopics[h.rec.Topic]++
	return true
}

// waitsForBacklogLocked reports whether older messages for any of the given subscriptions may be
// waiting in the queue of the live QoS 0 message rec, and rec must not overtake them.
func (o *ordering) waitsForBacklogLocked(rec *store.Record, subs []*router.Subscription) bool {
	p := o.out.cursors.Find(rec.Queue)
	if p == nil || p.Live {
		return false
	}
	keepsUp := p.Probing && o.out.hasRoomLocked()
	return (rec.Retain || keepsUp) && slices.ContainsFunc(subs, o.out.subs.queuing.hasBacklog)
}

// sendHeldBeforeLocked sends the held QoS 0 messages that come before the given position. It
// returns false if the connection does not have room for all of them.
func (o *ordering) sendHeldBeforeLocked(at store.Position) bool {
	s := o.state.p
	if s == nil {
		return true
	}
	for held := s.backlog[at.Queue]; len(held) > 0 && held[0].after <= at.Offset; held = s.backlog[at.Queue] {
		if o.out.conn.Full() {
			return false
		}
		h := held[0]
		held[0], s.backlog[at.Queue] = nil, held[1:]
		s.backlogTopics[h.rec.Topic]--
		if s.backlogTopics[h.rec.Topic] == 0 {
			delete(s.backlogTopics, h.rec.Topic)
		}
		if o.releaseQoS0Locked(h) {
			o.out.writeQoS0Locked(&h.rec, &h.delivery)
		}
	}
	if len(s.backlogTopics) == 0 {
		s.backlog, s.backlogTopics = nil, nil
	}
	return true
}

// sendCaughtUpLocked sends the held QoS 0 messages whose positions catch-up has now reached. If
// the connection is full, the rest are sent after Drained is called.
func (o *ordering) sendCaughtUpLocked() {
	for q := range o.state.get().backlog {
		// A live cursor does not follow the messages of other topics, so it may never reach the
		// offset that a message waits for. An UNSUBSCRIBE may have removed the cursor.
		at := store.Position{Queue: q, Offset: store.UnknownEnd}
		if p := o.out.cursors.Find(q); p != nil && !p.Live {
			at.Offset = p.Next
		}
		o.sendHeldBeforeLocked(at)
	}
}

// passesReadCheckLocked reports whether the client is authorized to receive a QoS 0 message now. If
// the message has to wait for the authorization server, it is queued.
func (o *ordering) passesReadCheckLocked(rec *store.Record, d *delivery) bool {
	state := o.out.authz.checkReadLocked(rec.Topic)
	if state == readDenied {
		o.out.drop(rec, drop.DeniedByServer)
		return false
	}

	// An allowed message also waits, because an older one on its topic may be in the queue.
	if state == readAllowed && len(o.state.get().unchecked) == 0 {
		return true
	}

	if h, ok := o.holdLocked(rec, d, 0, 0); ok {
		s := o.state.edit()
		if s.uncheckedTopics == nil {
			s.uncheckedTopics = map[string]int{}
		}
		s.unchecked = append(s.unchecked, h)
		s.uncheckedTopics[h.rec.Topic]++
	} else {
		o.out.drop(rec, drop.Full)
	}
	return false
}

// sendCheckedLocked sends the held QoS 0 messages whose topics have been authorized in the
// meantime.
func (o *ordering) sendCheckedLocked() {
	s := o.state.p
	for s != nil && !o.out.hasEnded() && len(s.unchecked) > 0 {
		h := &s.unchecked[0]
		state := o.out.authz.checkReadLocked(h.rec.Topic)
		if state == readPending {
			// Asking about the following topics now saves a round trip for each of them.
			for i := range min(len(s.unchecked), maxReadBatch) {
				o.out.authz.checkReadLocked(s.unchecked[i].rec.Topic)
			}
			break
		}

		switch {
		case !o.releaseQoS0Locked(h):
		case state == readDenied:
			o.out.drop(&h.rec, drop.DeniedByServer)
		default:
			o.writeLocked(&h.rec, &h.delivery, 0)
		}

		s.uncheckedTopics[h.rec.Topic]--
		if s.uncheckedTopics[h.rec.Topic] == 0 {
			delete(s.uncheckedTopics, h.rec.Topic)
		}
		*h, s.unchecked = heldMessage{}, s.unchecked[1:]
	}
}

// sendUncheckedLocked sends the QoS 0 messages on an authorized topic that wait behind other
// topics, so that a QoS 1 or 2 message does not overtake them.
func (o *ordering) sendUncheckedLocked(topic string) {
	s := o.state.p
	if s == nil || s.uncheckedTopics[topic] == 0 {
		return
	}
	delete(s.uncheckedTopics, topic)
	s.unchecked = slices.DeleteFunc(s.unchecked, func(h heldMessage) bool {
		if h.rec.Topic != topic {
			return false
		}
		if o.releaseQoS0Locked(&h) {
			o.writeLocked(&h.rec, &h.delivery, 0)
		}
		return true
	})
}
