package session

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The local end of an outgoing bridge is a persistent MQTT 5 session that runs inside this process.
// The operator configured it, so it is trusted: authentication, permissions, bans, quotas and the
// limit on session expiry do not apply to it.
const (
	// BridgePrefix starts the client ID of every such session. See checkReservedID.
	BridgePrefix = "$bridge/"
	// BridgePrincipal is the user that owns these sessions.
	BridgePrincipal = "$bridge"
)

// Trusted is the connected session of an outgoing bridge. Its owner drives it through Packet,
// Drained and Closed, as the server does for a network client.
type Trusted struct {
	*Client
	Resumed  bool     // the session existed before
	Received []uint16 // the packet IDs of incoming QoS 2 messages that await PUBREL
}

// Attach connects conn to the session of the named bridge. It takes the session over if another
// node has it. window is the number of QoS 1 and 2 messages that conn accepts at a time.
func (m *Manager) Attach(conn Conn, name string, clean bool, window int) (*Trusted, error) {
	c := newClient(m, conn, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:0"), Listener: BridgePrincipal})
	c.trusted, c.version, c.wantsReasons, c.out.sendWindow = true, mqtt.V5, true, window
	c.id, c.principal = BridgePrefix+name, BridgePrincipal
	c.origin = xxhash.Sum64String(c.id)
	old, err := c.beginTrusted(clean)
	if err != nil {
		c.Closed(err.Error())
		return nil, err
	}
	t := &Trusted{Client: c}
	if old != nil {
		t.Resumed, t.Received = true, old.Received
	}
	return t, nil
}

// beginTrusted is beginSession without the checks. It returns the resumed session, if any.
func (c *Client) beginTrusted(clean bool) (*store.Session, error) {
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
	old, err := c.m.opts.Store.Connect(&store.Change{
		Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: neverExpires, Clean: clean,
	})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.expiry = neverExpires
	c.acquire(holdsSession)
	c.mu.Unlock()
	if old != nil {
		if err := c.watchSubscriptions(old); err != nil {
			c.restoreSession(old)
			return nil, err
		}
	}
	if !c.accept(&mqtt.Connect{ClientID: []byte(c.id), SessionExpiry: neverExpires}, old, nil) {
		return nil, errors.New("the session was taken over, or the node is shutting down")
	}
	return old, nil
}

// checkReservedID refuses a network client that uses the client ID of a bridge. A node without
// bridges protects only the sessions of bridges that run elsewhere or were removed, and refuses a
// user who could create such a session. stored may be nil.
func (c *Client) checkReservedID(stored *store.Session) *mqtt.Error {
	reserved := !c.m.opts.NoBridges || c.principal == BridgePrincipal || stored != nil && stored.Principal == BridgePrincipal
	if reserved && strings.HasPrefix(c.id, BridgePrefix) {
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

// PublishState publishes a retained QoS 1 message as this session, and waits until it is durable.
func (t *Trusted) PublishState(name, payload string) *mqtt.Error {
	_, fault := t.m.Publish(&store.Message{
		Topic: name, Payload: []byte(payload), QoS: 1, Retain: t.m.opts.Capabilities.Retain, Origin: t.origin,
		Publisher: store.NewPublisher(t.id, t.principal),
	})
	return fault
}

// ReplayRetained sends the retained messages of every subscription again. If onlyQoS0 is set, it
// sends only those that are delivered at QoS 0, which the session cannot get from the log.
func (t *Trusted) ReplayRetained(onlyQoS0 bool) {
	if !t.m.opts.Capabilities.Retain || !t.m.opts.Store.MayHaveRetained() {
		return
	}
	t.mu.Lock()
	subs := slices.Clone(t.subs.all)
	t.mu.Unlock()
	for _, s := range subs {
		end, from := t.retained.findLiveStart(s)
		t.mu.Lock()
		// a replay that has not started is replaced, so the new one has to cover it
		replacesFull := slices.ContainsFunc(t.retained.replays, func(r *replay) bool { return r.sub == s && !r.begun && !r.onlyQoS0 })
		r := t.retained.beginReplayLocked(s)
		r.routed, r.end, r.liveFrom, r.onlyQoS0 = true, end, slices.Clip(from), onlyQoS0 && !replacesFull
		t.mu.Unlock()
	}
	t.schedule()
}

// HasPendingRetained reports whether the retained message of a topic came from another client and
// has yet to be acknowledged by this session.
func (t *Trusted) HasPendingRetained(name string) bool {
	if !t.m.opts.Capabilities.Retain {
		return false
	}
	recs, _, err := t.m.opts.Store.FindRetained(name, "", nil, 1)
	if err != nil || len(recs) == 0 || recs[0].Origin == t.origin {
		return false
	}
	at := recs[0].Position
	t.mu.Lock()
	defer t.mu.Unlock()
	for e := range t.out.window.All() {
		if e.At == at {
			return true
		}
	}
	p := t.out.cursors.Find(at.Queue)
	return p != nil && !p.Live && recs[0].QoS > 0 && at.Offset >= p.Next
}

// ExpireBridge makes the session of a bridge that no node is running expire after the given time.
// It reports whether it changed the session. Attach cancels the expiry.
func (m *Manager) ExpireBridge(name string, after time.Duration) (changed bool, err error) {
	m.withOfflineSession(BridgePrefix+name, func(old *store.Session) {
		if old.ConnectedElsewhere || old.Expiry != neverExpires {
			return
		}
		expiry := uint32(after / time.Second)
		old, err = m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: old.Client, Principal: old.Principal, Expiry: expiry})
		if err != nil {
			return
		}
		// another node has just deleted the session
		ch := &store.Change{Kind: store.Remove, Client: BridgePrefix + name}
		if old != nil {
			old.Expiry, old.ExpiresAt = expiry, 0
			ch = m.restoringDetach(old)
		}
		err = m.change(ch)
		changed = err == nil && old != nil
	})
	return changed, err
}
