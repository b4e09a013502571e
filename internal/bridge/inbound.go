package bridge

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// reply identifies an acknowledgment that the remote broker is waiting for.
type reply struct {
	kind mqtt.Type
	id   uint16
}

// inbox tracks the incoming messages. The number of packet IDs limits its size.
type inbox struct {
	order []reply         // in the order in which they have to be sent [MQTT-4.6.0-2]
	ready map[reply]bool  // for each reply in order, whether it can be sent
	held  map[uint16]bool // the QoS 2 messages that the session has stored and not released
	// why the store refused a message on this connection; later messages must not overtake it
	refusal   error
	refusedAt time.Time

	publish mqtt.Publish // reused
}

func newInbox(received []uint16) inbox {
	in := inbox{ready: map[reply]bool{}, held: map[uint16]bool{}}
	for _, id := range received {
		in.held[id] = true
	}
	return in
}

func (in *inbox) add(key reply, ready bool) { in.order, in.ready[key] = append(in.order, key), ready }

func (r *relay) handleBatch(b batch) {
	c := r.remote
	for i := 0; i < len(b.frames) && r.remote == c; i++ {
		if err := r.handleFrame(&b.frames[i]); err != nil {
			r.lose(fmt.Errorf("invalid %s from the remote broker: %w", b.frames[i].Type, err), false)
		}
	}
	switch {
	case b.err == nil || r.remote != c:
	case isEOF(b.err) || errors.Is(b.err, syscall.ECONNRESET) || client.IsWebSocketClose(b.err):
		r.lose(errClosed, true)
	case errors.Is(b.err, os.ErrDeadlineExceeded) || errors.Is(b.err, context.DeadlineExceeded) || errors.Is(b.err, net.ErrClosed):
		r.lose(errors.New("the remote broker stopped responding"), false)
	default:
		r.lose(b.err, false)
	}
}

func (r *relay) handleFrame(f *frame) error {
	v := r.remote.version
	if f.Type == mqtt.PINGRESP {
		return nil
	}
	r.active = time.Now()
	switch f.Type {
	case mqtt.PUBLISH:
		return r.handlePublish(f)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP:
		a := mqtt.Ack{Type: f.Type}
		switch err := a.Decode(v, f.Flags, f.body); {
		case err != nil:
			return err
		case a.Type == mqtt.PUBREL:
			r.releaseIncoming(a.PacketID)
		case r.setup.phase == phaseReady:
			r.handleAck(&a)
		default:
			r.handleStateAck(&a)
		}
	case mqtt.SUBACK, mqtt.UNSUBACK:
		a := mqtt.Suback{Type: f.Type}
		if err := a.Decode(v, f.Flags, f.body); err != nil {
			return err
		}
		r.handleSuback(&a)
	case mqtt.DISCONNECT:
		var d mqtt.Disconnect
		if err := d.Decode(v, f.Flags, f.body); err != nil {
			return err
		}
		r.lose(&client.Refusal{What: errClosed.Error(), Code: d.Code, Reason: d.Reason},
			d.Code != mqtt.SessionTakenOver && d.Code != mqtt.ServerShuttingDown && d.Code != mqtt.KeepAliveTimeout)
	default:
		return errors.New("the packet is not allowed here")
	}
	return nil
}

func (r *relay) handlePublish(f *frame) error {
	p, v := &r.inbox.publish, r.remote.version
	if f.truncated {
		v = mqtt.V311 // the properties were skipped
	}
	if err := p.Decode(v, f.Flags, f.body); err != nil {
		return err
	}
	if p.TopicAlias != 0 { // [MQTT-3.1.2-27]
		return errors.New("the bridge does not accept topic aliases")
	}
	key := reply{mqtt.PUBACK, p.PacketID}
	if p.QoS == 2 {
		key.kind = mqtt.PUBREC
	}
	_, repeated := r.inbox.ready[key]
	switch {
	case p.QoS == 0:
		r.forward(p, f.truncated)
	case repeated || r.draining || r.inbox.refusal != nil:
		// it stays unacknowledged, so the remote broker keeps it
	case p.QoS == 2 && r.inbox.held[p.PacketID]: // [MQTT-4.3.3-10]
		r.inbox.add(key, true)
	default:
		r.inbox.add(key, !r.forward(p, f.truncated))
	}
	return nil
}

// forward passes a message to the session. It returns false if it drops the message instead.
func (r *relay) forward(p *mqtt.Publish, truncated bool) bool {
	source := string(p.Topic)
	name, mapped := r.in.translate(source)
	switch {
	case truncated:
		r.dropIncoming(DropTooLarge, source, "the packet exceeds maxPacketSizeInByte")
		return false
	case r.echoes.consume(source, p.Payload):
		r.counters.echoes.Add(1)
		return false
	case !mapped:
		r.dropIncoming(DropUnmapped, source, "no topic rule maps the message to a valid topic")
		return false
	}
	if fault := r.local.session.Admit(p, name); fault != nil {
		r.dropIncoming(DropRefused, source, fault.Reason)
		return false
	}
	// If both sides have changed a retained message, ours is about to replace the remote broker's.
	// Retaining the incoming one would leave each side with the other side's value.
	if p.Retain && r.outbox.len() > 0 {
		if _, returns := r.out.translate(name); returns && r.local.session.HasPendingRetained(name) {
			p.Retain = false
		}
	}
	p.Topic, p.SubscriptionIDs = []byte(name), p.SubscriptionIDs[:0]
	r.local.submit(p)
	if p.QoS == 0 {
		r.counters.received.Add(1)
	}
	return true
}

// releaseIncoming passes a PUBREL to the session.
func (r *relay) releaseIncoming(id uint16) {
	key := reply{mqtt.PUBCOMP, id}
	if _, repeated := r.inbox.ready[key]; repeated {
		return
	}
	r.inbox.add(key, !r.inbox.held[id])
	if r.inbox.held[id] {
		r.local.submit(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: id})
	}
}

// releaseStale releases the QoS 2 packet IDs of a session that the remote broker has lost. New
// messages with the same IDs would otherwise be discarded as duplicates.
func (r *relay) releaseStale() {
	for id := range r.inbox.held {
		r.releaseIncoming(id)
	}
}

// stored handles a PUBACK, PUBREC or PUBCOMP from the session.
func (r *relay) stored(a *mqtt.Ack) {
	in := &r.inbox
	switch {
	case a.Type == mqtt.PUBCOMP:
		delete(in.held, a.PacketID)
	case a.Code < mqtt.UnspecifiedError:
		r.counters.received.Add(1)
		if a.Type == mqtt.PUBREC {
			in.held[a.PacketID] = true
		}
	case a.Code == mqtt.TopicNameInvalid:
		r.dropIncoming(DropRefused, "", "the store cannot hold the message because of its topic or size")
	case in.refusal == nil && r.remote != nil && r.setup.phase != phaseSettling:
		// The connection stays open for a while, because sending the backlog may free up space.
		in.refusal, in.refusedAt = &client.Refusal{What: "failed to store an incoming message", Code: a.Code}, time.Now()
		r.noteIncomingBlocked()
	}
	in.ready[reply{a.Type, a.PacketID}] = true
}

// flushReplies sends the acknowledgments that are ready. It discards those that belong to an
// earlier connection or follow a refused message.
func (r *relay) flushReplies() {
	in := &r.inbox
	for len(in.order) > 0 && in.ready[in.order[0]] {
		key := in.order[0]
		in.order = in.order[1:]
		delete(in.ready, key)
		if r.remote != nil && r.setup.phase != phaseSettling && in.refusal == nil {
			a := mqtt.Ack{Type: key.kind, PacketID: key.id}
			r.remote.out = a.Append(r.remote.out, r.remote.version)
		}
	}
}
