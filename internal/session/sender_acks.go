package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// writeLocked sends a PUBLISH packet. From then on, the client can acknowledge it.
func (out *sender) writeLocked(rec *store.Record, d *delivery, id uint16) {
	if e := out.window.Get(id); e != nil {
		e.Sent = true
	}
	out.writer.write(rec, d, id)
}

// isAnswerLocked reports whether an acknowledgment of type t can be meant for e. Any other one is
// ignored, so that e is still sent, and keeps its packet ID and its place in the window.
//
// A client that has reconnected may acknowledge what it got on its previous connection. That counts
// at QoS 2, whose packet IDs are stored exactly. At QoS 1, the packet ID may belong to another
// message after a crash, and a duplicate is better than a loss.
func (out *sender) isAnswerLocked(t mqtt.Type, e *inflight.Entry) bool {
	switch {
	case e.Released:
		return t != mqtt.PUBACK || e.Sent
	case e.Sent: // the resends are sent while the reader is still handling its first input
		conn, ok := out.conn.(PipelinedConn)
		return !ok || !conn.ArrivedWithConnect()
	}
	return t == mqtt.PUBREC && e.QoS == 2 && e.Resumed
}

// pubacks completes the QoS 1 deliveries in b, regardless of the reason codes [MQTT-4.4.0-2]. It
// ignores a packet ID that is not in flight.
func (out *sender) pubacks(b *inputBatch) (err error) {
	if len(b.pubacks) == 0 {
		return nil
	}
	out.env.stats.In.ack(mqtt.PUBACK, len(b.pubacks))
	out.mu.Lock()
	for _, id := range b.pubacks {
		e := out.window.Get(id)
		if e == nil || !out.isAnswerLocked(mqtt.PUBACK, e) {
			continue
		}
		if e.QoS != 1 {
			err = &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBACK for a QoS 2 message"}
			break
		}
		out.writeReceiptLocked(e, mqtt.Success) // unless writeReceipt has seen another code
		done := out.completeLocked(id)
		out.progress.notePubackLocked(done.Recorded)
		b.acked = append(b.acked, done)
	}
	if len(b.acked) > 0 {
		out.continueDeliveryLocked()
	}
	out.mu.Unlock()
	for i := range b.acked {
		out.acknowledged(&b.acked[i])
	}
	b.pubacks, b.acked = b.pubacks[:0], b.acked[:0]
	return err
}

// completeLocked removes a delivery that the client has acknowledged from the window.
func (out *sender) completeLocked(id uint16) inflight.Entry {
	done, _ := out.window.Remove(id)
	if !done.Sent {
		out.resend.cancelLocked(id)
	}
	out.acked++
	return done
}

// acknowledged traces a completed delivery and, if the message came through a shared subscription,
// notifies the group.
func (out *sender) acknowledged(e *inflight.Entry) {
	if out.env.opts.Tracer.Enabled() {
		out.traceAck(e.At, e.QoS)
	}
	if e.Group != "" {
		out.env.groups.Acked(e.Group, e.At)
	}
}
