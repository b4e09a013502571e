package session

import (
	"context"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// byOperator is what a client is told that an operator has disconnected.
const byOperator = "an operator has ended the connection"

// Disconnect ends the connection (0x98). Its session goes on if it outlives that, and its will is published, as after any other end that the client did not ask for.
func (c *Client) Disconnect() { c.end(mqtt.AdministrativeAction, byOperator) }

// EndSession ends the connection of a client, if it is connected to this process, and deletes its session. It returns false when there is neither. store.ErrTaken: another
// process has the client connected.
func (m *Manager) EndSession(ctx context.Context, id string) (found bool, err error) {
	own := newPlaceholder(m, id)
	for {
		m.mu.Lock()
		old := m.clients[id]
		if old == nil && m.closing {
			m.mu.Unlock()
			return found, store.ErrClosed
		}
		if old == nil {
			m.clients[id] = own // a client that comes back meanwhile waits, and begins anew
			m.mu.Unlock()
			break
		}
		m.mu.Unlock()
		found = true
		old.Disconnect()
		select {
		case <-old.whenGone():
		case <-ctx.Done():
			return found, ctx.Err()
		}
	}
	defer m.forget(own)
	old, err := m.opts.Store.Load(id)
	switch {
	case err != nil || old == nil:
		return found, err
	case old.Served:
		return true, store.ErrTaken
	}
	return true, m.remove(old)
}

// Publish publishes msg as an operator does: the rules for topics hold, permissions do not. It waits until the message is as durable as one that a client publishes.
// Without RETAIN where there is no room to retain it: retained is false then.
func (m *Manager) Publish(msg *store.Message) (retained bool, fault *mqtt.Error) {
	about := []any{"topic", msg.Topic}
	switch {
	case !topic.ValidName(msg.Topic) || !utf8.ValidString(msg.Topic):
		return false, &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: "not a topic name", Facts: append(about, "hint", "a topic name has 1 to 65535 bytes and no wildcard")}
	case !m.printable(msg.Topic):
		return false, &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, Facts: append(about, "key", "allowControlCharacters")}
	case !m.mayPublish(msg.Topic):
		return false, &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: reservedTopic, Facts: about}
	case msg.Retain && !m.opts.Capabilities.Retain:
		return false, &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, Facts: append(about, "hint", turnOn)}
	}
	_ = m.settleRetain(msg) // the answer tells
	if err := m.append(msg); err != nil {
		return false, storeFault(err)
	}
	return msg.Retain, nil
}

// SetStatus replaces the $SYS values, which are keyed by topic, and sends those that have changed to
// their subscribers at QoS 0.
func (m *Manager) SetStatus(values map[string]string) {
	if changed := m.sys.Set(values); len(changed) > 0 {
		m.opts.Router.Deliver(changed)
	}
}
