package session

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A will is durable before CONNACK, with the session, also when that ends with its connection. It is published once: the store ends the will with its message
// (store.Message.Will). When it is published:
//
//   - at the end of the connection, when it has no delay or the session ends with the connection;
//   - else when its delay is over, or the session; not if the client is back by then [MQTT-3.1.3-9];
//   - not after DISCONNECT with code 0 [MQTT-3.14.4-3].
//
// The store settles at each change of the session which wills are owed, and this package publishes those that it is told of (pendingwills.go). What a process believes of a session
// decides nothing: the client may be connected to another process by now.
//
// A server that stops says nothing of its clients. They have Options.WillGrace to come back: from the stop on where other processes share the store, else from the next start on.
// Of those that do no will is published; nor is one before that time is over, also when its delay
// is shorter. The same holds after a crash. Where other processes share the store, the time then
// counts from the last heartbeat.

// willOf is what the store keeps of the will in CONNECT; nil: there is none.
func willOf(p *mqtt.Connect) *store.Will {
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

// admitWill checks the will of a CONNECT. Not nil: it is refused.
func (c *Client) admitWill(p *mqtt.Connect) *mqtt.Error {
	about := []any{"topic", string(p.Will.Topic)}
	switch {
	case !p.HasWill:
		return nil
	case !c.m.opts.Capabilities.Will || p.Will.Retain && !c.m.opts.Capabilities.Retain:
		return refusedWill(p, append(about, "hint", turnOn))
	case !c.m.printable(string(p.Will.Topic)):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, Facts: append(about, "key", "allowControlCharacters")}
	case !topic.ValidName(p.Will.Topic) || !c.m.mayPublish(string(p.Will.Topic)):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: "the topic of the will is not valid, or its first level is reserved", Facts: about}
	}
	return nil
}

// refusedWill: a server that cannot keep a will refuses the connection instead of forgetting it.
func refusedWill(p *mqtt.Connect, about []any) *mqtt.Error {
	switch {
	case p.Version != mqtt.V5:
		return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: noWills, Facts: about} // 3 would make clients try for ever
	case p.Will.Retain:
		return &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, Facts: about} // [MQTT-3.2.2-13]
	}
	return &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: noWills, Facts: about}
}

// willDelay is how long after its connection a session's will is due, in seconds.
func willDelay(w *store.Will, expiry uint32) uint32 { return min(w.Delay, expiry) }

// willMessage is the message that the will of client is.
func (m *Manager) willMessage(client string, w *store.Will) *store.Message {
	msg := &store.Message{Topic: w.Topic, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Origin: xxhash.Sum64String(client), Forward: w.Forward}
	if w.HasExpiry {
		msg.Expires = m.now() + 1000*int64(w.Expiry)
	}
	return msg
}

// appendWill publishes msg, which is the will of client; without RETAIN where it cannot be retained.
func (m *Manager) appendWill(client string, msg *store.Message) error {
	if err := m.settleRetain(msg); err != nil {
		m.log.Warn("a will is published, but not retained", "client", client, "topic", msg.Topic, "err", err)
	}
	return m.append(msg)
}

// settleRetain takes RETAIN from msg when it cannot be retained, and says why: those who are subscribed shall get it.
func (m *Manager) settleRetain(msg *store.Message) error {
	if !msg.Retain {
		return nil
	}
	err := m.opts.Store.RoomToRetain(msg)
	if err != nil {
		m.stats.Dropped[DropRetained].Add(1)
		msg.Retain = false
	}
	return err
}

// append appends msg and waits until it is durable, or this process stops.
func (m *Manager) append(msg *store.Message) error {
	w := waiter{make(chan error, 1)}
	m.opts.Store.Append(msg, w, 0)
	select {
	case err := <-w.err:
		return err
	case <-m.stop:
		return errStopping
	}
}

// errStopping says that what became of a message was not waited for.
var errStopping = errors.New("the server stops")

// willAtEnd is called at the end of the connection. due is when the will is to be published, in Unix milliseconds, or store.AtOnce; 0: there is none any more. spare: not if
// the client is back by then.
func (c *Client) willAtEnd() (due int64, spare bool) {
	c.mu.Lock()
	w, expiry, stops := c.will, c.expiry, c.ending.Code == mqtt.ServerShuttingDown && c.ending.By == ByServer
	c.mu.Unlock()
	if w == nil || c.judged != nil && c.judged.noWill.Load() || !c.may.Load().MayPublish(w.Topic).Allowed && !c.m.stillWill(c.id, c.principal, w) {
		return 0, false
	}
	delay := time.Duration(willDelay(w, expiry)) * time.Second
	if spare = stops && c.m.opts.WillGrace > 0; spare {
		delay = max(delay, c.m.opts.WillGrace)
	}
	if delay > 0 {
		return c.m.opts.Now().Add(delay).UnixMilli(), spare
	}
	return store.AtOnce, false
}

// inGrace says that this process has just started, and the clients of the one before have not had the time to come back.
func (m *Manager) inGrace() bool { return m.opts.Now().Before(m.graceEnds) }
