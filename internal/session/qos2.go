package session

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// qos2Sender runs the QoS 2 exchanges with a subscriber. For a persistent session, each step is
// durable before the next packet is sent. link.mu guards it.
type qos2Sender struct {
	out   *sender
	state rare[outgoingQoS2]
}

type outgoingQoS2 struct {
	mqtt3         mqtt3QoS2
	unrecorded    []unrecordedQoS2 // messages in the window that still need a Send2 change
	recording     int              // Send2 changes that the store has not completed
	recordingDone chan struct{}    // if not nil, closed when recording reaches 0
	resumed       []store.Position // store.Session.Sent2 of the resumed session
	// deliveries have started only below these positions; see Client.rewindLocked
	startedBelow []store.Position
}

// unrecordedQoS2 is a message that waits for its Send2 change.
type unrecordedQoS2 struct {
	pendingDelivery
	// The packet IDs of its QoS 2 copies, if it is split. ordering then holds all of its packets.
	copyIDs []uint16
}

// resumeLocked restores store.Session.Sent2.
func (q *qos2Sender) resumeLocked(sent []store.Position) {
	if len(sent) > 0 {
		q.state.edit().resumed = sent
	}
	for _, at := range sent {
		q.noteStartedLocked(at)
	}
}

// resumedLocked returns the positions up to which earlier connections have started deliveries.
func (q *qos2Sender) resumedLocked() []store.Position { return q.state.get().resumed }

// hasStartedFromLocked reports whether a delivery has started at p or later in the same queue.
func (q *qos2Sender) hasStartedFromLocked(p store.Position) bool {
	return p.Below(q.state.get().startedBelow)
}

// hasUnrecordedLocked reports whether recordAll has work to do.
func (q *qos2Sender) hasUnrecordedLocked() bool { return len(q.state.get().unrecorded) > 0 }

// awaitsStoreLocked reports whether the Send2 change of any delivery is not durable yet.
func (q *qos2Sender) awaitsStoreLocked() bool {
	return q.hasUnrecordedLocked() || q.state.get().recording > 0
}

// isFullLocked reports whether so much is held that no further delivery may start.
func (q *qos2Sender) isFullLocked() bool { return q.state.p != nil && q.state.p.mqtt3.isFull() }

// startLocked starts a delivery to a persistent session, and schedules the task that records it.
// ids has its packet ID, or one packet ID for each of its QoS 2 copies.
func (q *qos2Sender) startLocked(rec *store.Record, d *delivery, ids ...uint16) {
	b := unrecordedQoS2{pendingDelivery: q.out.postponeLocked(rec, d, ids[0])}
	if len(d.copies) > 0 {
		b.copyIDs = slices.Clone(ids)
	}
	q.out.order.noteUnsentLocked(&b.rec, &b.delivery) // rec is lent if it is a queued QoS 0 message
	s := q.state.edit()
	s.unrecorded = append(s.unrecorded, b)
	q.noteStartedLocked(rec.Position)
	q.out.schedule()
}

// recordAll writes a Send2 change for every QoS 2 delivery that is waiting for one. Each
// message is sent once its change is durable. It reports whether the connection is still open.
func (q *qos2Sender) recordAll() bool {
	for {
		more, alive := q.recordNext()
		if !more {
			return alive
		}
	}
}

func (q *qos2Sender) recordNext() (more, alive bool) {
	q.out.changeMu.Lock()
	defer q.out.changeMu.Unlock()
	q.out.mu.Lock()
	if q.out.hasEnded() || !q.hasUnrecordedLocked() {
		ended := q.out.hasEnded()
		q.out.mu.Unlock()
		return false, !ended
	}

	s := q.state.edit()
	b := s.unrecorded[0]
	s.unrecorded[0] = unrecordedQoS2{} // or the array would keep the payload in memory
	s.unrecorded = s.unrecorded[1:]
	progress := q.out.progress.buildChangeBeforeLocked(q.out.window.Get(b.id))
	ch := store.Change{Kind: store.Send2, Client: q.out.id, Inflight: q.setRecordedLocked(&b, true)}
	s.recording++
	q.out.mu.Unlock()

	if progress != nil {
		q.out.env.opts.Store.Change(progress, nil, 0)
	}
	q.out.env.opts.Store.Change(&ch, &qos2Recorded{q.out, b}, 0)
	return true, true
}

// setRecordedLocked sets inflight.Entry.Recorded for the QoS 2 packets of b, and returns them.
func (q *qos2Sender) setRecordedLocked(b *unrecordedQoS2, recorded bool) (packets []store.Inflight) {
	ids := b.copyIDs
	if ids == nil {
		ids = []uint16{b.id}
	}
	for _, id := range ids {
		e := q.out.window.Get(id) // the client cannot acknowledge it before it is sent
		e.Recorded = recorded
		packets = append(packets, e.Inflight)
	}
	return packets
}

// qos2Recorded sends a QoS 2 message once its Send2 change is durable.
type qos2Recorded struct {
	out *sender
	b   unrecordedQoS2
}

// Appended implements store.Completion.
func (r *qos2Recorded) Appended(_ uint64, _ store.Position, err error) {
	out := r.out
	out.mu.Lock()
	defer out.mu.Unlock()

	out.qos2.noteRecordedLocked()
	if err != nil {
		// The delivery has not started, so the next connection has to read the message again.
		out.qos2.setRecordedLocked(&r.b, false)
	}

	if !out.continuesAfterLocked(err) {
		return
	}
	if r.b.copyIDs == nil {
		out.qos2.writePendingLocked(&r.b.pendingDelivery)
	} else {
		out.order.noteSentLocked(&r.b.rec, &r.b.delivery)
		out.order.sendCopiesLocked()
	}
	out.releasePayloadsLocked()
}

// noteRecordedLocked notes that the store has completed a Send2 change.
func (q *qos2Sender) noteRecordedLocked() {
	s := q.state.edit()
	s.recording--
	if s.recording == 0 && s.recordingDone != nil {
		close(s.recordingDone)
		s.recordingDone = nil
	}
}

// awaitRecords waits until the store has completed all Send2 changes. The wait is needed
// because a clustered store may reject such a change, and the Detach must then not treat that
// delivery as started. Deliveries must have stopped before the call.
func (q *qos2Sender) awaitRecords() {
	q.out.mu.Lock()
	var begun chan struct{}
	if q.state.get().recording > 0 {
		begun = make(chan struct{})
		q.state.edit().recordingDone = begun
	}
	q.out.mu.Unlock()
	if begun != nil {
		<-begun
	}
}

// noteStartedLocked notes, for Client.rewindLocked, that the QoS 2 delivery of the message at p
// has started.
func (q *qos2Sender) noteStartedLocked(p store.Position) {
	s := q.state.edit()
	for i := range s.startedBelow {
		if s.startedBelow[i].Queue == p.Queue {
			s.startedBelow[i].Offset = max(s.startedBelow[i].Offset, p.Offset+1)
			return
		}
	}
	s.startedBelow = append(s.startedBelow, store.Position{Queue: p.Queue, Offset: p.Offset + 1})
}

// writeLocked sends a message, or holds it if an MQTT 3 client already has too many in flight.
func (q *qos2Sender) writeLocked(rec *store.Record, d *delivery, id uint16) {
	if q.out.version != mqtt.V5 {
		if w := &q.state.edit().mqtt3; !w.admit(id, q.out.env.opts.Limits.OldSendWindow) {
			q.out.order.noteUnsentLocked(rec, d)
			w.hold(q.out.postponeLocked(rec, d, id))
			return
		}
	}
	q.out.writeLocked(rec, d, id)
	q.out.order.noteSentLocked(rec, d)
}

// writePendingLocked continues a QoS 2 delivery that had to wait. The message is not sent if the
// client has lost permission to read it. It is also not sent if the client received it on an
// earlier connection and has acknowledged it in the meantime.
func (q *qos2Sender) writePendingLocked(b *pendingDelivery) {
	if q.out.mayContinueLocked(b) {
		q.writeLocked(&b.rec, &b.delivery, b.id)
	} else {
		q.out.order.noteSentLocked(&b.rec, &b.delivery)
	}
}

// writeHeldLocked sends the next held messages. It is called when PUBREL has been sent for the
// given packet ID, or when that delivery has ended.
func (q *qos2Sender) writeHeldLocked(id uint16) {
	if q.state.p == nil {
		return
	}
	w := &q.state.p.mqtt3
	w.release(id)
	for w.hasNext(q.out.env.opts.Limits.OldSendWindow) && !q.out.hasEnded() {
		b := w.takeNext()
		q.writePendingLocked(&b)
	}
}

// pubrec handles PUBREC. A reason code of 0x80 or above ends the delivery [MQTT-4.3.3-4].
func (q *qos2Sender) pubrec(id uint16, code mqtt.ReasonCode) error {
	q.out.mu.Lock()
	switch e := q.out.window.Get(id); {
	case e == nil:
		q.out.sendAckLocked(q.out.ackPacketLocked(mqtt.PUBREL, id, mqtt.PacketIDNotFound))
		q.out.mu.Unlock()
	case !q.out.isAnswerLocked(mqtt.PUBREC, e):
		q.out.mu.Unlock()
	case e.QoS != 2:
		q.out.mu.Unlock()
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBREC for a QoS 1 message"}
	case code >= mqtt.UnspecifiedError:
		q.out.mu.Unlock()
		return q.complete(mqtt.PUBREC, id)
	default:
		q.releaseAndUnlock(e)
	}
	return nil
}

// release sends PUBREL for a delivery whose message will not be sent.
func (q *qos2Sender) release(id uint16) {
	q.out.mu.Lock()
	if e := q.out.window.Get(id); e != nil {
		q.releaseAndUnlock(e)
		return
	}
	q.out.mu.Unlock()
}

// releaseAndUnlock sends PUBREL for e. For a persistent session, it first makes that step durable.
func (q *qos2Sender) releaseAndUnlock(e *inflight.Entry) {
	id := e.PacketID
	e.Released = true
	// A session that was resumed with an expiry of 0 is never resumed again. Its old deliveries
	// must not wait for the store, because the new ones would overtake them [MQTT-4.6.0-4]. The
	// store would ignore the PUBREC for a delivery that it has no record of.
	waitsForStore := e.Recorded && q.out.expiry != 0
	if !waitsForStore {
		q.out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
		q.writeHeldLocked(id)
		q.out.mu.Unlock()
		return
	}

	ch := store.Change{Kind: store.Pubrec, Client: q.out.id, Inflight: []store.Inflight{e.Inflight}}
	q.out.mu.Unlock()
	q.out.env.opts.Store.Change(&ch, pubrecStored{q.out}, uint64(id))
}

// pubrecStored sends PUBREL once the client's PUBREC is durable. The token is the packet ID.
type pubrecStored struct{ out *sender }

// Appended implements store.Completion.
func (p pubrecStored) Appended(id uint64, _ store.Position, err error) {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	if p.out.continuesAfterLocked(err) {
		p.out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: uint16(id)})
		p.out.qos2.writeHeldLocked(uint16(id))
	}
}

func (q *qos2Sender) pubcomp(id uint16) error { return q.complete(mqtt.PUBCOMP, id) }

// complete ends a QoS 2 delivery after a packet of type t. It holds changeMu so that the completion
// reaches the session log before the next delivery that reuses the packet ID. If the order were
// reversed, the completion would apply to the new delivery.
func (q *qos2Sender) complete(t mqtt.Type, id uint16) error {
	if !q.out.changeMu.TryLock() {
		q.out.conn.Waits() // the holder of changeMu may be waiting for the store
		q.out.changeMu.Lock()
	}
	defer q.out.changeMu.Unlock()

	q.out.mu.Lock()
	e := q.out.window.Get(id)
	if e == nil || !q.out.isAnswerLocked(t, e) {
		q.out.mu.Unlock()
		return nil
	}
	if e.QoS != 2 {
		q.out.mu.Unlock()
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBCOMP for a QoS 1 message"}
	}

	done := q.out.completeLocked(id)
	q.writeHeldLocked(id) // an MQTT 3 client that has skipped PUBREC would never free its slot
	q.out.continueDeliveryLocked()
	q.out.mu.Unlock()

	if done.Recorded {
		q.out.env.opts.Store.Change(&store.Change{Kind: store.Done2, Client: q.out.id, Inflight: []store.Inflight{done.Inflight}}, nil, 0)
	}
	q.out.acknowledged(&done)
	return nil
}
