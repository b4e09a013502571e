// Package will publishes will messages.
//
// A will is stored with the session before CONNACK, even if the session ends with its connection.
// It is published exactly once, because appending the message also removes the will
// (store.Message.Will).
//
//   - A will is published when the connection ends, if it has no delay or the session ends with the
//     connection.
//   - Otherwise it is published when its delay has passed or the session expires, unless the client
//     has reconnected by then [MQTT-3.1.3-9].
//   - A DISCONNECT with reason code 0 discards it [MQTT-3.14.4-3].
//
// The store decides which wills are pending as it applies each change to a session, and this
// package publishes the wills that the store lists. A node never decides from its own state,
// because the client may already be connected to another node.
//
// A node's shutdown or crash does not mean that its clients have failed, so they get Options.Grace
// to reconnect. No will is published during that period, even if its delay is shorter, and the
// wills of clients that reconnect are discarded. In a cluster, the period starts at the shutdown
// or, after a crash, at the node's last heartbeat. On a standalone node, it starts at the next
// startup. Until a node claims such a will, the will is said to be held. held.go describes how a
// program withdraws it under a new client ID.
package will

import (
	"math/rand/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"

	"github.com/cespare/xxhash/v2"
)

// FromConnect converts the will in a CONNECT of the given user to its stored form. It returns nil
// if there is no will.
func FromConnect(p *mqtt.Connect, user string) *store.Will {
	if !p.HasWill {
		return nil
	}
	w := &p.Will
	return &store.Will{
		ID:        bindID(rand.Uint64(), user),
		Topic:     string(w.Topic),
		Payload:   append([]byte(nil), w.Payload...),
		QoS:       w.QoS,
		Retain:    w.Retain,
		Delay:     w.Delay,
		HasExpiry: w.HasMessageExpiry,
		Expiry:    w.MessageExpiry,
		Forward:   append([]byte(nil), w.Forward...),
	}
}

// bindID replaces the low 24 bits of a will's ID with a hash of its other bits and of the user.
//
// A cluster knows only the current user of a client ID. If another user has taken the client ID
// while the will was pending, the hash keeps the will from being published in that user's name.
func bindID(id uint64, user string) uint64 {
	const hashBits = 1<<24 - 1
	var h xxhash.Digest
	h.ResetWithSeed(id &^ hashBits)
	_, _ = h.WriteString(user) // cannot fail
	return id&^hashBits | h.Sum64()&hashBits
}

// Delay returns the number of seconds from the end of the connection until the will is due. expiry
// is the session expiry interval.
func Delay(w *store.Will, expiry uint32) uint32 { return min(w.Delay, expiry) }

// willMessage builds the message to publish for a client's will.
func (p *Publisher) willMessage(o *store.PendingWill) *store.Message {
	w, user := o.Will, o.Principal
	if w.ID != bindID(w.ID, user) {
		user = ""
	}
	msg := &store.Message{
		Topic: w.Topic, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Origin: store.OriginOf(o.Client), Forward: w.Forward,
		Publisher: store.NewPublisher(o.Client, user),
	}
	if w.HasExpiry {
		msg.Expires = p.opts.Now().UnixMilli() + 1000*int64(w.Expiry)
	}
	return msg
}

// MayCancel reports whether a new CONNECT might cancel the will of the stored session s, rather
// than cause it to be published.
func MayCancel(s *store.Session) bool {
	return s != nil && s.Will != nil && (s.Will.Delay > 0 || s.Stopped || s.Connected)
}
