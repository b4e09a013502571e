package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// puback ends a QoS 1 delivery, whatever its code says [MQTT-4.4.0-2]. An id that is not under way is ignored.
func (out *sender) puback(id uint16) error {
	out.mu.Lock()
	e := out.window.Get(id)
	if e == nil {
		out.mu.Unlock()
		return nil
	}
	if e.QoS != 1 {
		out.mu.Unlock()
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBACK for a message of QoS 2"}
	}
	done, _ := out.window.Remove(id)
	out.stale = out.stale || done.Recorded
	out.overdue = true
	out.continueDeliveryLocked()
	out.mu.Unlock()
	out.settled(&done)
	return nil
}

// pubrec: the client has the message; that is recorded before it is told PUBREL. A code of 0x80 and above ends the delivery [MQTT-4.3.3-4].
func (out *sender) pubrec(id uint16, code mqtt.ReasonCode) error {
	out.mu.Lock()
	e := out.window.Get(id)
	if e == nil {
		out.sendAckLocked(out.ackPacketLocked(mqtt.PUBREL, id, mqtt.PacketIDNotFound))
		out.mu.Unlock()
		return nil
	}
	if e.QoS != 2 {
		out.mu.Unlock()
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBREC for a message of QoS 1"}
	}
	if code >= mqtt.UnspecifiedError {
		out.mu.Unlock()
		return out.pubcomp(id)
	}
	e.Released = true
	if !e.Recorded {
		out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
		out.writeHeldLocked(id)
		out.mu.Unlock()
		return nil
	}
	ch := store.Change{Kind: store.Pubrec, Client: out.id, Inflight: []store.Inflight{e.Inflight}}
	out.mu.Unlock()
	out.env.opts.Store.Change(&ch, pubrecStored{out}, uint64(id))
	return nil
}

// pubcomp ends a QoS 2 delivery. With order held, that is in the log before what its id is used for next: else it would end that.
func (out *sender) pubcomp(id uint16) error {
	if !out.order.TryLock() {
		out.conn.Waits() // its holder may be waiting for the store
		out.order.Lock()
	}
	defer out.order.Unlock()
	out.mu.Lock()
	e := out.window.Get(id)
	if e == nil {
		out.mu.Unlock()
		return nil
	}
	if e.QoS != 2 {
		out.mu.Unlock()
		return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBCOMP for a message of QoS 1"}
	}
	done, _ := out.window.Remove(id)
	out.writeHeldLocked(id)
	out.continueDeliveryLocked()
	out.mu.Unlock()
	if done.Recorded {
		out.env.opts.Store.Change(&store.Change{Kind: store.Done2, Client: out.id, Inflight: []store.Inflight{done.Inflight}}, nil, 0)
	}
	out.settled(&done)
	return nil
}

// settled is told when the client has acknowledged a message. A shared subscription's group is told, too.
func (out *sender) settled(e *inflight.Entry) {
	if out.env.opts.Follow.On() {
		out.noteAcknowledged(e.At, e.QoS)
	}
	if e.Group != "" {
		out.env.groups.Acked(e.Group, e.At)
	}
}

// pubrecStored sends PUBREL once the client's PUBREC is durable. The token is the packet ID.
type pubrecStored struct{ out *sender }

// Appended implements store.Completion.
func (p pubrecStored) Appended(id uint64, _ store.Position, err error) {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	if p.out.continuesAfterLocked(err) {
		p.out.sendAckLocked(mqtt.Ack{Type: mqtt.PUBREL, PacketID: uint16(id)})
		p.out.writeHeldLocked(uint16(id))
	}
}
