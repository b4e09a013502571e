// Package will publishes will messages.
//
// A will is durable before CONNACK, with the session, also when that ends with its connection. It is published once: the store ends the will with its message
// (store.Message.Will). When it is published:
//
//   - at the end of the connection, when it has no delay or the session ends with the connection;
//   - else when its delay is over, or the session; not if the client is back by then [MQTT-3.1.3-9];
//   - not after DISCONNECT with code 0 [MQTT-3.14.4-3].
//
// The store settles at each change of the session which wills are owed, and this package publishes those that it is told of (publisher.go). What a process believes of a session
// decides nothing: the client may be connected to another process by now.
//
// A server that stops says nothing of its clients. They have Options.WillGrace to come back: from the stop on where other processes share the store, else from the next start on.
// Of those that do no will is published; nor is one before that time is over, also when its delay
// is shorter. The same holds after a crash. Where other processes share the store, the time then
// counts from the last heartbeat.
package will

import (
	"math/rand/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"

	"github.com/cespare/xxhash/v2"
)

// FromConnect is what the store keeps of the will in CONNECT; nil: there is none.
func FromConnect(p *mqtt.Connect) *store.Will {
	if !p.HasWill {
		return nil
	}
	w := &p.Will
	return &store.Will{
		ID:        rand.Uint64(),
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

// Delay is how long after its connection a session's will is due, in seconds.
func Delay(w *store.Will, expiry uint32) uint32 { return min(w.Delay, expiry) }

// willMessage is the message that the will of client is.
func (p *Publisher) willMessage(client string, w *store.Will) *store.Message {
	msg := &store.Message{Topic: w.Topic, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Origin: xxhash.Sum64String(client), Forward: w.Forward}
	if w.HasExpiry {
		msg.Expires = p.opts.Now().UnixMilli() + 1000*int64(w.Expiry)
	}
	return msg
}

// MayCancel reports whether a CONNECT may cancel the will of the stored session s, instead of
// causing it to be published.
func MayCancel(s *store.Session) bool {
	return s != nil && s.Will != nil && (s.Will.Delay > 0 || s.Stopped || s.Connected)
}
