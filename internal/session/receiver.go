package session

import (
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// receiver handles the messages that a client publishes, and acknowledges them in order.
type receiver struct {
	*link
	authz *authorizer

	count          atomic.Int64 // PUBLISH packets received on this connection
	throttledUntil atomic.Int64 // Unix nanoseconds; 0 if the client was never throttled

	qos1      inflight.AckRing
	qos2      rare[incomingQoS2]
	positions map[uint16]store.Position // for acknowledgments; see receiver_positions.go
	extra     rare[receiverExtra]
	space     *sync.Cond // signaled when the rings have room; may be nil

	// Only the reader goroutine uses these fields.
	lastTopic string      // the last topic that passed checkTopic
	batch     *inputBatch // nil between batches
	bucket    rare[publishBucket]

	// Only the reader goroutine sets this field; see store.Message.BeforeWill.
	beforeWill *sync.WaitGroup
}

// receiverExtra is the state that few publishers need, and that lasts for the whole connection.
// link.mu guards it.
type receiverExtra struct {
	aliases    []string // aliases[i] is the topic of alias i+1
	aliasBytes int      // their total length

	refused inflight.IDSet // QoS 2 messages; see notePubrecLocked

	isSkipping bool // the reader is inside a skipped PUBLISH
	hasSkipped bool // closeAfterSkipLocked has been called

	inherited inflight.IDSet // see receiver_inherited.go

	validation validation
}

// incomingQoS2 is the state of the QoS 2 messages from a client. link.mu guards it.
type incomingQoS2 struct {
	acks     inflight.AckRing
	received inflight.Incoming // messages that are not released yet
	// the packet IDs in received that were carried over from an earlier connection
	resumed map[uint16]bool
	// the other packet IDs in received whose PUBREL has arrived
	releasing int
}

// resumeLocked adds an incoming QoS 2 message that an earlier connection has stored.
func (in *receiver) resumeLocked(id uint16) {
	q := in.qos2.edit()
	q.received.Set(id, inflight.Stored)
	if q.resumed == nil {
		q.resumed = map[uint16]bool{}
	}
	q.resumed[id] = true
}

// beginReceivingLocked adds an incoming QoS 2 message that is about to be stored.
func (in *receiver) beginReceivingLocked(id uint16) {
	received := &in.qos2.edit().received
	size := received.Size()
	received.Set(id, inflight.Storing)
	if received.Size() != size {
		in.owner.recountMemoryLocked()
	}
}

// forget releases the packet ID of an incoming QoS 2 message.
func (in *receiver) forget(id uint16) {
	q := in.qos2.edit()
	if step := q.received.Get(id); step != nil && *step == inflight.Releasing && !q.resumed[id] {
		q.releasing--
	}
	q.received.Remove(id)
	delete(q.resumed, id)
}

// countReceiving returns the number of messages from the client that are not fully acknowledged.
func (in *receiver) countReceiving() int {
	qos2 := in.qos2.get()
	return in.qos1.Len() + qos2.received.Len()
}

// countPendingAcks returns the number of entries in both rings.
func (in *receiver) countPendingAcks() int {
	if q := in.qos2.p; q != nil {
		return in.qos1.Len() + q.acks.Len()
	}
	return in.qos1.Len()
}

func (in *receiver) wake() {
	if in.space != nil {
		in.space.Broadcast()
	}
}

// pubrel handles PUBREL. For a persistent session, the release of the packet ID is made durable
// before PUBCOMP is sent.
func (in *receiver) pubrel(id uint16) error {
	if in.takeInherited(id) {
		in.unmarkInherited(id)
	}
	intents, ok := in.env.opts.Store.(store.Intents)
	durably, err := in.release(id, ok && intents.HasOpenIntent(in.id, id))
	if err != nil || !durably {
		return err
	}
	in.env.opts.Store.Change(&store.Change{Kind: store.Release, Client: in.id, PacketID: id}, pubrelStored{in}, uint64(id))
	return nil
}

// release answers a PUBREL immediately if it can. Otherwise it may set durably, which means that
// the caller has to record the release in the store before PUBCOMP is sent.
func (in *receiver) release(id uint16, hasOpenIntent bool) (durably bool, err error) {
	in.mu.Lock()
	defer in.mu.Unlock()
	// The client's previous node sent PUBREC, but lost the session before it could record that.
	if hasOpenIntent && in.qos2.edit().received.Get(id) == nil {
		in.resumeLocked(id)
	}
	step := in.qos2.edit().received.Get(id)
	wasSkipped := step == nil && in.version != mqtt.V5 && in.extra.get().refused.Has(id)
	switch {
	case step == nil && !wasSkipped:
		// MQTT 3 omits the reason code
		in.sendAckLocked(in.ackPacketLocked(mqtt.PUBCOMP, id, in.unknownReleaseCodeLocked(id)))
	case wasSkipped || *step == inflight.Storing:
		return false, &mqtt.Error{Code: mqtt.ProtocolError, Reason: "PUBREL before PUBREC"}
	case *step == inflight.Releasing: // a duplicate; the PUBCOMP for the first PUBREL is pending
	case in.expiry == 0:
		in.forget(id)
		in.sendAckLocked(mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: id})
	default:
		*step = inflight.Releasing
		if q := in.qos2.edit(); !q.resumed[id] {
			q.releasing++
		}
		in.otherAcks++
		return true, nil
	}
	return false, nil
}

// unknownReleaseCodeLocked returns the answer to a PUBREL whose packet ID is not in flight. A
// message is published when it is stored, which is before its PUBREC, so a client that repeats its
// PUBREL can truthfully be told of success. MQTT.js would otherwise report the message as failed.
func (in *receiver) unknownReleaseCodeLocked(id uint16) mqtt.ReasonCode {
	if in.extra.get().refused.Has(id) {
		return mqtt.PacketIDNotFound
	}
	return mqtt.Success
}

// notePubrecLocked remembers whether the last QoS 2 message with a packet ID was refused. Paho for
// Python sends PUBREL even then, and reports only the reason code of the PUBCOMP to its program.
func (in *receiver) notePubrecLocked(id uint16, code mqtt.ReasonCode) {
	switch {
	case code >= mqtt.UnspecifiedError:
		in.extra.edit().refused.Add(id)
	case in.extra.p != nil:
		in.extra.p.refused.Remove(id)
	}
}

// pubrelStored sends PUBCOMP once the client's PUBREL is durable. The token is the packet ID.
type pubrelStored struct{ in *receiver }

// Appended implements store.Completion.
func (p pubrelStored) Appended(id uint64, _ store.Position, err error) {
	p.in.mu.Lock()
	defer p.in.mu.Unlock()
	if p.in.continuesAfterLocked(err) {
		p.in.forget(uint16(id))
	}
	if err == nil && p.in.mayAckLocked() {
		p.in.sendAckLocked(mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: uint16(id)})
	}
	p.in.otherAcks--
	p.in.closeAfterLastAckLocked()
}
