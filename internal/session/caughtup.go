package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// CaughtUpTopic is the topic of the marker, a message that tells a client that it has received
// everything that was due when it subscribed to this topic. Such a SUBSCRIBE is a request for one
// marker on the current connection. It is neither routed nor stored, and needs no permission.
const CaughtUpTopic = "$SYS/caught-up"

// This user property of CONNACK tells a client that it can ask for a marker. Every MQTT 5 client
// gets it, because a bridge must not send a request for it to a broker that it does not know.
const serverProperty, serverName = "server", "rocketmqtt"

// IsServerProperty reports whether a user property of CONNACK identifies the broker as rocketmqtt.
func IsServerProperty(u mqtt.UserProperty) bool {
	return string(u.Key) == serverProperty && string(u.Value) == serverName
}

// markerStage is what a markerRequest waits for. Each stage fixes its goal when it begins, so that
// a steady flow of newer messages cannot postpone the marker forever.
type markerStage byte

const (
	awaitsSuback markerStage = iota
	// Retained messages come before the store is asked, because a replay skips a topic whose newer
	// value will arrive through the log.
	awaitsRetained
	awaitsStore   // live delivery has to reach the end of the log
	awaitsCursors // catch-up has to reach the same point
	// A client library may pass a QoS 2 message to the application only at PUBREL, and a device
	// that sleeps before it has acknowledged a message gets it again.
	awaitsAcks
)

// markerRequest is one SUBSCRIBE to CaughtUpTopic. link.mu guards it.
type markerRequest struct {
	stage          markerStage
	subscriptionID uint32
	received       time.Time
	ends           []store.Position // the positions that the cursors have yet to reach
	inFlight       []inflight.Entry // the deliveries that have yet to end, oldest first
}

// marker serves the requests of one connection. link.mu guards it.
type marker struct {
	out     *sender
	request *markerRequest // nil if none is pending
	// asking is set during a call to the store and the delay after a failed one. It outlasts a
	// replaced request, so that a client cannot pile up calls.
	asking bool
}

// requestMarker replaces any pending request. The new one starts when its SUBACK has been sent.
func (o *ordering) requestMarker(subscriptionID uint32) *markerRequest {
	o.out.mu.Lock()
	defer o.out.mu.Unlock()
	s, r := o.state.edit(), &markerRequest{stage: awaitsSuback, subscriptionID: subscriptionID, received: o.out.env.opts.Clock.Wall()}
	if s.marker == nil {
		s.marker = &marker{out: o.out}
	}
	s.marker.replaceLocked(r)
	return r
}

// cancelMarker reports whether a request was pending.
func (o *ordering) cancelMarker() bool {
	o.out.mu.Lock()
	defer o.out.mu.Unlock()
	m := o.state.get().marker
	return m != nil && m.replaceLocked(nil)
}

func (m *marker) replaceLocked(r *markerRequest) (existed bool) {
	existed, m.request = m.request != nil, r
	return existed
}

// advanceMarker moves a pending request as far as it can go. The client's task calls it last.
func (o *ordering) advanceMarker() {
	var ask func()
	o.out.mu.Lock()
	if m := o.state.get().marker; m != nil && m.request != nil && !o.out.hasEnded() {
		ask = m.advanceLocked(m.request)
	}
	o.out.mu.Unlock()
	if ask != nil {
		ask()
	}
}

// advanceLocked may return a call to the store, which has to be made without the lock.
func (m *marker) advanceLocked(r *markerRequest) (ask func()) {
	out := m.out
	if m.asking { // its end schedules the task
		return nil
	}
	replayed := len(out.retained.replays) == 0 && !out.hasImportedLocked()
	if r.stage == awaitsRetained && replayed && !out.subs.hasHeld() {
		r.stage, m.asking = awaitsStore, true
		var filters []string
		for _, s := range out.subs.all {
			if s.share == "" {
				filters = append(filters, s.Filter)
			}
		}
		return func() { out.env.opts.Store.AfterDelivery(filters, func(err error) { m.storeAnswered(r, err) }) }
	}
	if r.stage == awaitsStore { // the store has answered
		r.stage, r.ends = awaitsCursors, m.findEndsLocked()
	}
	if r.stage == awaitsCursors && replayed && m.reachEndsLocked(r) && len(out.order.state.get().unchecked) == 0 {
		r.stage, r.inFlight = awaitsAcks, out.window.InOrder()
	}
	if r.stage == awaitsAcks && m.isAcknowledgedLocked(r) {
		m.sendLocked(r)
	} else {
		out.awaitRoomLocked()
	}
	return nil
}

func (m *marker) storeAnswered(r *markerRequest, err error) {
	if err != nil {
		time.AfterFunc(cursor.RetryAfter, func() { m.continueAt(r, awaitsRetained) })
		return
	}
	m.continueAt(r, awaitsStore)
}

func (m *marker) continueAt(r *markerRequest, stage markerStage) {
	m.out.mu.Lock()
	defer m.out.mu.Unlock()
	r.stage, m.asking = stage, false
	if !m.out.hasEnded() {
		m.out.schedule()
	}
}

// findEndsLocked returns how far live delivery has come in the queue of each cursor.
func (m *marker) findEndsLocked() (ends []store.Position) {
	log, cursors := m.out.env.opts.Store, &m.out.cursors
	known := map[store.Queue]bool{}
	for _, s := range m.out.subs.all {
		if s.share != "" {
			continue
		}
		for _, q := range log.Queues(s.Filter) {
			// A queue that was discovered after the session was resumed may hold a backlog too.
			if !known[q] && cursors.isResumed() && cursors.Find(q) == nil {
				cursors.add(q, m.out.subs.all)
				m.out.schedule()
			}
			known[q] = true
		}
	}
	for _, p := range cursors.List {
		// This node does not know the queues of a broker that has been down since it started.
		end := store.Position{Queue: p.Queue, Offset: store.UnknownEnd}
		if known[p.Queue] {
			end.Offset = log.Next(p.Queue)
		}
		ends = append(ends, end)
	}
	return ends
}

// reachEndsLocked forgets the queues that the session has read far enough, after sending the QoS 0
// messages that were held for them. It reports whether no queue is left.
func (m *marker) reachEndsLocked(r *markerRequest) bool {
	r.ends = slices.DeleteFunc(r.ends, func(end store.Position) bool {
		p := m.out.cursors.Find(end.Queue)
		reached := p == nil || p.Live || (p.Since == 0 && p.Next >= end.Offset)
		return reached && m.out.order.sendHeldBeforeLocked(end)
	})
	return len(r.ends) == 0
}

func (m *marker) isAcknowledgedLocked(r *markerRequest) bool {
	for ; len(r.inFlight) > 0; r.inFlight = r.inFlight[1:] {
		if e := m.out.window.Get(r.inFlight[0].PacketID); e != nil && e.At == r.inFlight[0].At {
			return false
		}
	}
	return true
}

// sendLocked sends the marker. Like an acknowledgment, it is queued even on a full connection.
func (m *marker) sendLocked(r *markerRequest) {
	m.request = nil
	rec := store.Record{Position: noPosition, Topic: CaughtUpTopic, Payload: r.received.UTC().AppendFormat(nil, timeLayout)}
	var d delivery
	if r.subscriptionID != 0 { // [MQTT-3.3.4-3]
		d.ids = []uint32{r.subscriptionID}
	}
	if m.out.writer.fits(&rec, &d) {
		m.out.writer.write(&rec, &d, 0)
	}
}
