package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// outgoingQoS2 is the state of the QoS 2 deliveries to a client. link.mu guards it.
type outgoingQoS2 struct {
	mqtt3         mqtt3QoS2
	unrecorded    []pendingDelivery // messages in the window that still need a Send2 change
	recording     int               // Send2 changes that the store has not completed
	recordingDone chan struct{}     // if not nil, closed when recording reaches 0
	resumed       []store.Position  // store.Session.Sent2 of the resumed session
	// deliveries have started only below these positions; see Client.rewindLocked
	startedBelow []store.Position
}

// recordAllQoS2 writes a Send2 change for every QoS 2 delivery that is waiting for one. Each
// message is sent once its change is durable. It reports whether the connection is still open.
func (out *sender) recordAllQoS2() bool {
	for {
		more, alive := out.recordNextQoS2()
		if !more {
			return alive
		}
	}
}

func (out *sender) recordNextQoS2() (more, alive bool) {
	out.changeMu.Lock()
	defer out.changeMu.Unlock()
	out.mu.Lock()
	if out.hasEnded() || len(out.qos2.get().unrecorded) == 0 {
		ended := out.hasEnded()
		out.mu.Unlock()
		return false, !ended
	}
	q := out.qos2.edit()
	b := q.unrecorded[0]
	q.unrecorded[0] = pendingDelivery{}
	q.unrecorded = q.unrecorded[1:]
	e := out.window.Get(b.id)
	if e == nil { // acknowledged before it was sent
		out.noteSentQoS2Locked(&b.rec, &b.delivery)
		out.mu.Unlock()
		return true, true
	}
	e.Recorded = true
	q.recording++
	ch := store.Change{Kind: store.Send2, Client: out.id, Inflight: []store.Inflight{e.Inflight}}
	out.mu.Unlock()
	out.env.opts.Store.Change(&ch, &qos2Recorded{out, b}, 0)
	return true, true
}

// qos2Recorded sends a QoS 2 message once its Send2 change is durable.
type qos2Recorded struct {
	out *sender
	b   pendingDelivery
}

// Appended implements store.Completion.
func (r *qos2Recorded) Appended(_ uint64, _ store.Position, err error) {
	out := r.out
	out.mu.Lock()
	defer out.mu.Unlock()
	out.noteQoS2RecordedLocked()
	e := out.window.Get(r.b.id)
	if e != nil && err != nil {
		// the delivery has not started, so the next connection has to read the message again
		e.Recorded = false
	}
	if !out.continuesAfterLocked(err) {
		return
	}
	out.writePendingLocked(&r.b)
	out.releasePayloadsLocked()
}

// noteQoS2RecordedLocked notes that the store has completed a Send2 change.
func (out *sender) noteQoS2RecordedLocked() {
	q := out.qos2.edit()
	if q.recording--; q.recording == 0 && q.recordingDone != nil {
		close(q.recordingDone)
		q.recordingDone = nil
	}
}

// awaitQoS2Records waits until the store has completed all Send2 changes. The wait is needed
// because a clustered store may reject such a change, and the Detach must then not treat that
// delivery as started. Deliveries must have stopped before the call.
func (out *sender) awaitQoS2Records() {
	out.mu.Lock()
	var begun chan struct{}
	if out.qos2.get().recording > 0 {
		begun = make(chan struct{})
		out.qos2.edit().recordingDone = begun
	}
	out.mu.Unlock()
	if begun != nil {
		<-begun
	}
}

// noteQoS2StartedLocked notes, for Client.rewindLocked, that the QoS 2 delivery of the message at p
// has started.
func (out *sender) noteQoS2StartedLocked(p store.Position) {
	q := out.qos2.edit()
	for i := range q.startedBelow {
		if q.startedBelow[i].Queue == p.Queue {
			q.startedBelow[i].Offset = max(q.startedBelow[i].Offset, p.Offset+1)
			return
		}
	}
	q.startedBelow = append(q.startedBelow, store.Position{Queue: p.Queue, Offset: p.Offset + 1})
}

// pendingDelivery is a delivery that cannot be sent yet, such as a QoS 2 delivery whose Send2
// change is not durable yet.
type pendingDelivery struct {
	delivery
	id    uint16
	rec   store.Record
	perms *acl.Permissions // the permissions when the delivery was created
}
