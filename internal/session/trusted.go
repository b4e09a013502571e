package session

import (
	"errors"
	"net/netip"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// The local end of an outgoing bridge is a persistent MQTT 5 session that runs inside this process.
// The operator configured it, so it is trusted: authentication, permissions, bans, quotas and the
// limit on session expiry do not apply to it.

// TrustedConn is the connection of a bridge to its session.
type TrustedConn interface {
	Conn
	// MissedRetained reports that the session or the store has dropped a message that changes the
	// retained message of a topic. The rules for the methods of Conn apply.
	MissedRetained(name string)
	// QueueLimit returns the bridge's counterpart of Limits.QueuedMessages, and the number of
	// messages after the stored cursor that the store has to keep now. 0 means no limit.
	QueueLimit() (limit, keep int)
	// ExceededQueueLimit reports that n messages were dropped because of that limit. unread means
	// that the store has deleted them.
	ExceededQueueLimit(n int64, unread bool)
}

// Trusted is the connected session of an outgoing bridge. Its owner drives it through Packet,
// Drained and Closed, as the server does for a network client.
type Trusted struct {
	*Client
	// Before is the stored session as Attach found it. It is empty if the session is new.
	Before store.Session
	ends   []store.Position // where the queues of the backlog ended at that time
}

// Attach connects conn to the session of the named bridge. It takes the session over if another
// node has it. window is the number of QoS 1 and 2 messages that conn accepts at a time, and expiry
// is the Session Expiry Interval.
func (m *Manager) Attach(conn TrustedConn, name string, window int, expiry uint32) (*Trusted, error) {
	c := newClient(m, conn, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:0"), Listener: store.ConsumerPrincipal})
	c.trusted, c.version, c.wantsReasons = true, mqtt.V5, true
	c.out.window.setLimit(window)
	c.id, c.principal = store.ConsumerPrefix+name, store.ConsumerPrincipal
	c.origin = xxhash.Sum64String(c.id)
	old, err := c.beginTrusted(expiry)
	if err != nil {
		c.Closed(err.Error())
		return nil, err
	}
	t := &Trusted{Client: c}
	if old != nil {
		t.Before = *old
	}
	t.ends = t.findEnds()
	return t, nil
}

// bridgeQueueLimit returns the limit that the store may apply to the unread messages of a connected
// bridge, or 0.
func (c *Client) bridgeQueueLimit() int {
	if conn, ok := c.conn.(TrustedConn); ok {
		_, keep := conn.QueueLimit()
		return keep
	}
	return 0
}

// findEnds returns where the queues of the session's subscriptions end.
func (t *Trusted) findEnds() (all []store.Position) {
	for _, f := range t.Filters() {
		if ends, err := t.m.opts.Store.Watch(f.Filter); err == nil {
			t.m.opts.Store.Unwatch(f.Filter)
			all = append(all, ends...)
		}
	}
	return all
}

// LimitQueue applies TrustedConn.QueueLimit to the messages that are in the log now. Unless restart
// is set, it does nothing while the session is reading those of the previous call.
func (t *Trusted) LimitQueue(restart bool) {
	ends := t.findEnds()
	t.mu.Lock()
	defer t.mu.Unlock()
	if restart || !t.backlog.readsQueuedLocked() {
		t.backlog.limitQueueLocked(ends, t.out.window.Len())
	}
}

// beginTrusted is beginSession without the checks. It returns the resumed session, if any.
func (c *Client) beginTrusted(expiry uint32) (*store.Session, error) {
	if fault := c.m.claim(c); fault != nil {
		return nil, fault
	}
	c.mu.Lock()
	c.acquire(holdsClientID)
	c.mu.Unlock()
	// A client may have used the ID before the bridge was configured.
	if other, err := c.m.opts.Store.Load(c.id); err == nil && other != nil && other.Principal != c.principal {
		if err := c.deleteOtherUsersSession(other); err != nil {
			return nil, err
		}
	}
	old, err := c.m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: expiry})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.expiry = expiry
	c.acquire(holdsSession)
	c.mu.Unlock()
	if old != nil {
		if err := c.watchSubscriptions(old); err != nil {
			c.restoreSession(old)
			return nil, err
		}
	}
	if !c.accept(&mqtt.Connect{ClientID: []byte(c.id), SessionExpiry: expiry}, old, nil) {
		return nil, errors.New("the session was taken over, or the node is shutting down")
	}
	return old, nil
}

// checkReservedID refuses a network client that uses the client ID of a bridge. A node without
// bridges protects only the sessions of bridges that run elsewhere or were removed, and refuses a
// user who could create such a session. stored may be nil.
func (c *Client) checkReservedID(stored *store.Session) *mqtt.Error {
	reserved := !c.m.opts.NoBridges || c.principal == store.ConsumerPrincipal || stored != nil && stored.Principal == store.ConsumerPrincipal
	if reserved && strings.HasPrefix(c.id, store.ConsumerPrefix) {
		return &mqtt.Error{Code: mqtt.ClientIDNotValid, Reason: "the client ID is reserved for outgoing bridges"}
	}
	return nil
}

// Admit prepares p, whose topic is name, for Packet. It clears the RETAIN flag if retained messages
// are disabled, and returns an error if no client may publish p.
func (t *Trusted) Admit(p *mqtt.Publish, name string) *mqtt.Error {
	p.Retain = p.Retain && t.m.opts.Capabilities.Retain
	if policy := &t.m.opts.Policy; policy.exceedsPayload(p.Payload) {
		return policy.payloadTooLarge(mqtt.PacketTooLarge, name, p.Payload)
	}
	name, malformed := t.m.checkDelayed(name)
	if malformed != nil {
		return malformed
	}
	return t.m.checkTopic(p, name, "")
}

// Drop records that the bridge does not forward p, which this session has sent to it.
func (t *Trusted) Drop(p *mqtt.Publish, why drop.Reason) {
	rec := store.Record{Position: noPosition, Topic: string(p.Topic), QoS: p.QoS, Forward: p.Forward}
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.out.window.Get(p.PacketID); e != nil && p.QoS > 0 {
		rec.Position = e.At
	}
	t.drop(&rec, why)
}

// StopDeliveries ends the connection, so that later messages stay unread. SaveFacts still works
// until Closed is called.
func (t *Trusted) StopDeliveries() { t.end(mqtt.ServerShuttingDown, "the bridge has stopped") }

// DropIncoming records that the bridge does not publish a message from the remote broker.
func (t *Trusted) DropIncoming(name string) {
	t.drop(&store.Record{Position: noPosition, Topic: name}, drop.BridgeIncoming)
}

// SetWindow changes the number of QoS 1 and 2 messages that the connection accepts at a time.
func (t *Trusted) SetWindow(window int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.out.window.setLimit(window)
	t.out.continueDeliveryLocked()
}

// Position returns where the unacknowledged message with the given packet ID is stored. The offset
// is negative if there is no such message.
func (t *Trusted) Position(id uint16) store.Position {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.out.window.Get(id); e != nil {
		return e.At
	}
	return noPosition
}

// PredatesAttach reports whether an unacknowledged message was published before Attach.
func (t *Trusted) PredatesAttach(id uint16) bool { return cursor.Below(t.Position(id), t.ends) }

// Reload reads an unacknowledged message from the store again. The errors are those of Log.Get.
func (t *Trusted) Reload(id uint16) (store.Record, error) {
	at := t.Position(id)
	if at.Offset < 0 {
		return store.Record{}, store.ErrExpired
	}
	rec, _, err := carrier.Get(t.m.opts.Store, at)
	return rec, err
}

// Release forgets the packet IDs of incoming QoS 2 messages as PUBREL does, but waits until that
// is durable, and sends no PUBCOMP. No packet with one of these IDs may be awaiting its response.
func (t *Trusted) Release(ids []uint16) error {
	changes := make([]store.Change, len(ids))
	for i, id := range ids {
		changes[i] = store.Change{Kind: store.Release, Client: t.id, PacketID: id}
	}
	if err := t.m.changeAll(changes); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		t.in.forget(id)
	}
	return nil
}

// PublishState publishes a retained QoS 1 message, and waits until it is durable. The session gets
// the message too if it subscribes to the topic.
func (t *Trusted) PublishState(name, payload string) *mqtt.Error {
	_, fault := t.m.Publish(&store.Message{
		Topic: name, Payload: []byte(payload), QoS: 1, Retain: t.m.opts.Capabilities.Retain,
		Publisher: store.NewPublisher(t.id, t.principal),
	})
	return fault
}

// ExpireBridge makes the session of a bridge that no node is running expire after the given time.
// It reports whether it changed the session. Attach cancels the expiry.
func (m *Manager) ExpireBridge(name string, after time.Duration) (changed bool, err error) {
	m.withOfflineSession(store.ConsumerPrefix+name, func(old *store.Session) {
		if old.ConnectedElsewhere || old.Expiry != neverExpires {
			return
		}
		expiry := uint32(after / time.Second)
		old, err = m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: old.Client, Principal: old.Principal, Expiry: expiry})
		if err != nil {
			return
		}
		// another node has just deleted the session
		ch := &store.Change{Kind: store.Remove, Client: store.ConsumerPrefix + name}
		if old != nil {
			old.Expiry, old.ExpiresAt = expiry, 0
			ch = m.restoringDetach(old)
		}
		err = m.change(ch)
		changed = err == nil && old != nil
	})
	return changed, err
}
