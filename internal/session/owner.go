package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A client id has one owner. In this process that is who claimed it (Manager.claim); among the processes that share the store, who the store
// says: it is asked once, before CONNACK, and tells when another process has become the owner. What is read of a session before that may be old.

// checkStoredSession checks what can be known of the session before its owner is settled. early is the session as it is stored now; another process may be
// changing it.
func (c *Client) checkStoredSession(p *mqtt.Connect) (early *store.Session, fault *mqtt.Error) {
	early, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return nil, c.storeRefuses(err)
	}
	if fault := c.checkSession(p, early); fault != nil {
		return nil, fault
	}
	// connect ends a session that is over. Removing it here would make its will due, although its
	// client may be back in time.
	if early != nil && early.Principal != c.principal && !c.m.over(early) {
		return nil, c.replace(early)
	}
	return early, nil
}

// checkSession runs the checks that depend on the stored session, which may be nil. It changes
// nothing in the store.
func (c *Client) checkSession(p *mqtt.Connect, stored *store.Session) *mqtt.Error {
	limits := &c.m.opts.Limits
	if stored == nil && limits.expiry(p.SessionExpiry) != 0 && c.m.opts.Store.CountSessions() >= limits.Sessions {
		return &mqtt.Error{
			Code: mqtt.QuotaExceeded, Reason: tooManySessions,
			Facts: []any{"limit", limits.Sessions, "key", "maxSessions", "hint", "raise it, or lower maxSessionExpiry"},
		}
	}
	if stored != nil && (p.CleanStart || stored.Principal != c.principal || c.m.over(stored)) {
		stored = nil
	}
	return c.authz.judgeStored(stored)
}

// replace ends the session that another user has left under this client id: a login was switched on or off, or a user has another name now. A client
// that is connected keeps its session, and so does one that logs in from those that do not. Not nil: it is refused.
func (c *Client) replace(old *store.Session) *mqtt.Error {
	owner := []any{"owner", old.Principal}
	if old.Served || c.principal == "" && !c.m.opts.NoLogin {
		return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: somebodyElses, Facts: owner}
	}
	// In the name of its owner: so it ends for nodes of every version.
	if _, err := c.m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: c.id, Principal: old.Principal, Clean: true}); err != nil {
		return c.storeRefuses(err)
	}
	c.m.opts.Store.Gone(c.id)
	c.m.groups.Forget(old)
	c.m.log.Info("another user's session of this client id is ended", "client", c.id, "user", c.principal, "owner", old.Principal, "address", c.peer.Addr)
	return nil
}

// connect begins or resumes the session in the store, which makes this process its owner; old is what is resumed. A session that begins with nothing and
// leaves nothing needs no answer. Only when connect has succeeded is there something that Closed must write.
func (c *Client) connect(p *mqtt.Connect, early *store.Session, will *store.Will) (old *store.Session, err error) {
	expiry := c.m.opts.Limits.expiry(p.SessionExpiry)
	if p.CleanStart && expiry == 0 && will == nil && early == nil {
		c.m.opts.Store.Announce(c.id, c.principal)
	} else {
		old, err = c.m.opts.Store.Connect(&store.Change{
			Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: expiry, Clean: p.CleanStart, Will: will,
		})
		if err != nil {
			return nil, err
		}
	}
	c.expiry = expiry
	switch {
	case expiry != 0 || old != nil:
		c.acquire(holdsSession)
	case will != nil:
		c.acquire(holdsWill)
	default:
		c.acquire(holdsOwnership)
	}
	if early != nil && old == nil {
		c.m.groups.Forget(early)
	}
	return old, nil
}

// leaveAsItWas has Closed write that the session stands where it stood before this connection, which does not get to resume it.
func (c *Client) leaveAsItWas(old *store.Session) {
	if old.Will != nil && old.WillAt != 0 { // connect has put this connection's in its place
		c.m.opts.Store.Change(&store.Change{Kind: store.Connect, Client: c.id, Principal: old.Principal, Expiry: old.Expiry, Will: old.Will}, nil, 0)
	}
	c.left = old
}

// detach is the change that leaves a connected session as old.
func (m *Manager) detach(old *store.Session) *store.Change {
	ch := &store.Change{
		Kind: store.Detach, Client: old.Client, Expiry: old.Expiry, ExpiresAt: old.ExpiresAt, WillAt: old.WillAt,
		Stops: old.Stopped, Cursor: old.Cursor, SentUpTo: old.SentUpTo,
	}
	if old.ExpiresAt == 0 {
		ch.ExpiresAt = m.expiresAt(old.Expiry)
	}
	for _, in := range old.Inflight {
		if in.QoS == 1 { // the rest has changes of its own
			ch.Inflight = append(ch.Inflight, in)
		}
	}
	return ch
}

// expiresAt is when a session ends whose connection ends now, Unix milliseconds; 0: never.
func (m *Manager) expiresAt(expiry uint32) int64 {
	if expiry == neverExpires {
		return 0
	}
	return m.opts.Now().Add(time.Duration(expiry) * time.Second).UnixMilli()
}

// taken is told that another process owns a client id from now on [MQTT-3.1.4-3]. It does not block.
func (m *Manager) taken(client string) {
	m.mu.Lock()
	c := m.clients[client]
	m.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isLive() {
		c.takeOverLocked(takenElsewhere)
		m.noteTakeover(c, "another server")
	} else {
		c.refuseLocked(mqtt.ServerBusy, takenElsewhere)
	}
}
