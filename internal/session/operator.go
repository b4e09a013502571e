package session

import (
	"context"
	"errors"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// byOperator is the reason string for a client that an operator disconnects.
const byOperator = "disconnected by an operator"

// Disconnect closes the connection with reason code 0x98 (Administrative action). A persistent
// session is kept, and the will is published, as with any disconnect that the client did not
// request.
func (c *Client) Disconnect() { c.end(mqtt.AdministrativeAction, byOperator) }

// EndSession disconnects a client if it is connected to this node, and deletes its session. found
// is false if there was neither a connection nor a session. It returns store.ErrTakenOver if the
// client is connected to another node. A consumer of this node loses only its backlog.
func (m *Manager) EndSession(ctx context.Context, id string) (found bool, err error) {
	own, found, err := m.evict(ctx, id)
	if err != nil {
		return found, err
	}
	defer m.forget(own)
	old, err := m.opts.Store.Load(id)
	switch {
	case err != nil || old == nil:
		return found, err
	case old.ConnectedElsewhere:
		return true, store.ErrTakenOver
	case old.Kind().IsConsumer() && m.consumers.has(id):
		return true, m.discardBacklog(old)
	}
	return true, m.remove(old)
}

// EndOfflineSession deletes the session of an offline client, but only if the session still has the
// given store.Sessions.Revision. It never disconnects a client, and never deletes the session of a
// consumer. It reports whether it has deleted the session.
func (m *Manager) EndOfflineSession(id string, revision uint64) (deleted bool, err error) {
	m.withOfflineSession(id, func(old *store.Session) {
		var current uint64
		current, err = m.opts.Store.Revision(id)
		if err != nil || current != revision || old.ConnectedElsewhere || old.Kind() != store.KindClient {
			return
		}
		// The store checks the revision again, because the client may connect to another node.
		err = m.removeRevision(old, revision)
		deleted = err == nil
	})
	if errors.Is(err, store.ErrTakenOver) {
		return false, nil
	}
	return deleted, err
}

// removeRevision is remove with a store.Change.Revision.
func (m *Manager) removeRevision(old *store.Session, revision uint64) error {
	ch := &store.Change{Kind: store.Remove, Client: old.Client, Revision: revision}
	if m.opts.Capabilities.Will && old.Will != nil && old.WillAt != 0 {
		ch.WillAt = store.Immediately
	}
	if err := m.change(ch); err != nil {
		return err
	}
	m.groups.Forget(old)
	return nil
}

// evict disconnects a client if it is connected to this node, and holds its ID until the caller
// passes own to forget. found reports whether the ID was in use.
func (m *Manager) evict(ctx context.Context, id string) (own *Client, found bool, err error) {
	own = newPlaceholder(m, id)
	for {
		m.mu.Lock()
		old := m.clients[id]
		if old == nil && m.closing {
			m.mu.Unlock()
			return nil, found, store.ErrClosed
		}
		if old == nil {
			// a client that reconnects from now on has to wait
			m.clients[id] = own
			m.mu.Unlock()
			return own, found, nil
		}
		m.mu.Unlock()
		found = true
		old.Disconnect()
		select {
		case <-old.whenGone():
		case <-ctx.Done():
			return nil, found, ctx.Err()
		}
	}
}

// Publish publishes msg on behalf of an operator. The topic is validated, but permissions are not
// checked. Publish waits until the message is as durable as a client's message would be. If there
// is no room to retain the message, it is refused or retained is false, as for an MQTT 5 client.
func (m *Manager) Publish(msg *store.Message) (retained bool, fault *mqtt.Error) {
	_, fault = m.PublishAt(msg)
	return fault == nil && msg.Retains(), fault
}

// PublishAt is like Publish, but returns the message's position, and sets msg.NotRetained if there
// is no room to retain it. The offset is -1 for a QoS 0 message and for a delayed message.
func (m *Manager) PublishAt(msg *store.Message) (store.Position, *mqtt.Error) {
	return m.publishChecked(msg, true)
}

// publishChecked implements PublishAt. See applyRetainQuota for canRefuse.
func (m *Manager) publishChecked(msg *store.Message, canRefuse bool) (store.Position, *mqtt.Error) {
	about := []any{"topic", msg.Topic}
	name, fault := m.checkDelayed(msg.Topic)
	if fault == nil {
		fault = m.checkName(name)
	}
	switch {
	case !topic.ValidName(msg.Topic) || !utf8.ValidString(msg.Topic):
		return noPosition, &mqtt.Error{
			Code: mqtt.TopicNameInvalid, Reason: "invalid topic name",
			LogFields: append(about, "hint", "a topic name must be 1 to 65535 bytes long and contain no wildcards"),
		}
	case fault != nil:
		return noPosition, fault
	case msg.Retain && !m.opts.Capabilities.Retain:
		return noPosition, &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, LogFields: append(about, "hint", enableHint)}
	}
	return m.publishUnchecked(msg, canRefuse)
}

// publishUnchecked is publishChecked without the validation.
func (m *Manager) publishUnchecked(msg *store.Message, canRefuse bool) (store.Position, *mqtt.Error) {
	delay := m.isDelayed(msg.Topic)
	if msg.Retain && !delay {
		store.PaceRetained(m.opts.Store, msg.Topic)
		if isRefused, err := m.applyRetainQuota(msg, canRefuse); isRefused {
			return noPosition, storeFault(err)
		}
	}
	at, err := m.appendAt(msg, delay)
	// A bridge's own message needs no acknowledgment, and would be repeated after an error.
	if !canRefuse && errors.Is(err, store.ErrNotDurable) {
		err = nil
	}
	if err != nil {
		return noPosition, storeFault(err)
	}
	if delay || msg.QoS == 0 {
		at = noPosition
	}
	return at, nil
}

// SetStatus replaces the $SYS values, which are keyed by topic, and sends the changed ones to their
// subscribers at QoS 0.
func (m *Manager) SetStatus(values map[string]string) {
	if changed := m.sys.Set(values); len(changed) > 0 {
		m.opts.Router.Deliver(changed)
	}
}
