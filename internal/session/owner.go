package session

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Each client ID has a single owner. Within a node, Manager.claim decides which connection is the
// owner. Between nodes, the store decides. Store.Connect is called once before CONNACK, and the
// store later notifies the node if another node takes over. A session that is loaded before
// Store.Connect may be stale.

// maxStoredSessionChecks limits how often one CONNECT finds that the stored session has changed.
const maxStoredSessionChecks = 3

// checkStoredSession runs the checks that are possible before this node owns the session, and
// inherits or deletes another user's. early is the client's currently stored session, which another
// node may still be changing.
func (c *Client) checkStoredSession(p *mqtt.Connect) (early *store.Session, fault *mqtt.Error) {
	if c.hasGivenUp() { // its CONNECT must not replace a session that has begun since
		return nil, c.m.gaveUp()
	}
	early, err := c.m.opts.Store.Load(c.id)
	current := early
	if early == nil && err == nil {
		current, err = c.findOtherUser()
	}
	if err != nil {
		return nil, c.connackFault(err)
	}

	isHeir, fault := c.checkID(p, current)
	if fault == nil {
		fault = c.checkSession(p, early)
	}
	switch {
	case fault != nil:
		return nil, fault
	case isHeir && !p.CleanStart:
		return c.inherit(p, current)
	// An expired session is not removed here, because connect replaces it later. Removing it would
	// make its will due, even though the client may have reconnected in time to cancel the will.
	case isHeir, early != nil && !c.owns(early) && !c.m.isExpired(early):
		return nil, c.replaceOtherUsersSession(current, isHeir)
	}
	return early, nil
}

// isOutdated reports whether a CONNECT has failed only because this node had not read of a change
// of the session. The node has read it by the time that the store refuses, so it can decide again.
func (c *Client) isOutdated(fault *mqtt.Error) bool {
	if fault == nil || c.holding() != holdsClientID || c.hasEnded() {
		return false
	}
	return errors.Is(fault.Cause(), store.ErrPrincipal) || errors.Is(fault.Cause(), errSessionChanged)
}

// errSessionChanged is a store.ErrTakenOver for a change in another user's name.
var errSessionChanged = fmt.Errorf("the session has changed: %w", store.ErrTakenOver)

// checkSession runs the checks that depend on the stored session, which may be nil. It changes
// nothing in the store.
func (c *Client) checkSession(p *mqtt.Connect, stored *store.Session) *mqtt.Error {
	if fault := c.checkReservedID(stored); fault != nil {
		return fault
	}
	if fault := c.checkSessionLimit(p, stored); fault != nil {
		return fault
	}
	if stored != nil && (p.CleanStart || !c.owns(stored) || c.m.isExpired(stored)) {
		stored = nil
	}
	return c.authz.authorizeStored(stored)
}

// replaceOtherUsersSession deletes the session that a different user, or a former holder of the
// client's user name, has left under this client ID. Only an heir may end that user's connection,
// and an anonymous client may not replace a user's session while authentication is on.
func (c *Client) replaceOtherUsersSession(old *store.Session, isHeir bool) *mqtt.Error {
	// A former holder is about to be disconnected, so the client only has to try again.
	isInUse := old.ConnectedElsewhere && old.Principal != c.principal
	lacksUser := c.principal == "" && !c.m.opts.NoAuth && old.Principal != store.Importing
	if !isHeir && (isInUse || lacksUser) {
		return otherUsersIDFault(old.Principal, ownerHint)
	}

	var revision uint64
	var err error
	if !isInUse {
		revision, err = c.m.offlineRevision(old)
	}
	if err == nil {
		err = c.deleteOtherUsersSession(old, revision)
	}
	switch {
	case errors.Is(err, store.ErrOvertaken), errors.Is(err, store.ErrTakenOver) && !isInUse:
		return c.connackFault(errSessionChanged)
	case err != nil:
		return c.connackFault(err)
	}
	return nil
}

// offlineRevision returns the store.Change.Revision for a change that is made in the name of a
// session's user, and is right only while that user's client is offline. The log would otherwise
// take the change for a reconnect, and let it end a connection that this node has not read of yet.
func (e *env) offlineRevision(s *store.Session) (uint64, error) {
	revision, err := e.opts.Store.Revision(s.Client)
	if err != nil {
		return 0, err
	}

	// The revision may be newer than s.
	current, err := e.opts.Store.Load(s.Client)
	if err == nil && (current == nil || current.Principal != s.Principal || current.Created != s.Created || current.ConnectedElsewhere) {
		err = store.ErrTakenOver
	}
	return revision, err
}

// deleteOtherUsersSession deletes a session if it has the given store.Change.Revision.
func (c *Client) deleteOtherUsersSession(old *store.Session, revision uint64) error {
	// The change uses the previous owner's principal, so that nodes of every version accept it. An
	// heir that ends an open connection has no revision, but must not end a later one.
	yields := revision == 0 && c.principal != store.ConsumerPrincipal
	err := c.replaceSession(old, func() error {
		_, err := c.m.opts.Store.Connect(&store.Change{
			Kind: store.Connect, Client: c.id, Principal: old.Principal, Clean: true, Revision: revision, Yields: yields,
		})
		return err
	})
	if err != nil {
		return err
	}

	// Until the client connects, a will still has the name and the permissions of its own user.
	_ = c.publishEarlierWills() // prepareSession tries again
	c.m.opts.Store.Gone(c.id)
	c.m.log.Info("deleted another user's session with the same client ID", "client", c.id, "user", c.principal,
		"owner", old.Principal, "address", c.peer.Addr)
	return nil
}

// connect starts or resumes the session in the store, which makes this node its owner. It returns
// the resumed session, if any. For a clean session without stored state, it only calls
// Store.Announce, which does not wait for a write. Until connect has succeeded, Closed has nothing
// to store.
func (c *Client) connect(p *mqtt.Connect, early *store.Session, will *store.Will) (old *store.Session, err error) {
	expiry := c.m.opts.Limits.expiry(p.SessionExpiry)
	if p.CleanStart && expiry == 0 && will == nil && early == nil {
		c.m.opts.Store.Announce(c.id, c.principal)
	} else {
		request := &store.Change{
			Kind: store.Connect, Client: c.id, Principal: c.principal, Expiry: expiry, Clean: p.CleanStart, Will: will,
			WaitUntil: c.waitUntil, Yields: true,
		}
		old, err = c.m.connectOver(early, request)
		// If the client has given up on this node, the other connection is its next attempt.
		for errors.Is(err, store.ErrOvertaken) && !c.hasGivenUp() && c.connectTime().Left > 0 {
			old, err = c.m.connectOver(early, request)
		}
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

// restoreSession arranges for Closed to put the stored session back into its previous state,
// because this connection failed to resume it.
func (c *Client) restoreSession(old *store.Session) {
	// restore the previous will, which connect replaced with this connection's will
	if old.Will != nil && old.WillAt != 0 {
		c.m.opts.Store.Change(&store.Change{
			Kind: store.Connect, Client: c.id, Principal: old.Principal, Expiry: old.Expiry, Will: old.Will,
		}, nil, 0)
	}
	c.unresumed = old
}

// restoringDetach returns the Detach change that restores a session to the given earlier state.
func (e *env) restoringDetach(old *store.Session) *store.Change {
	ch := &store.Change{
		Kind: store.Detach, Client: old.Client, Expiry: old.Expiry, ExpiresAt: old.ExpiresAt, WillAt: old.WillAt,
		Stops: old.Stopped, Cursor: old.Cursor, SentUpTo: old.SentUpTo, SentEarly: old.SentEarly,
	}
	if old.ExpiresAt == 0 {
		ch.ExpiresAt = e.expiresAt(old.Expiry)
	}
	for _, in := range old.Inflight {
		if in.QoS == 1 { // QoS 2 deliveries have their own changes
			ch.Inflight = append(ch.Inflight, in)
		}
	}
	return ch
}

// expiresAt returns when a session expires if its connection ends now, in Unix milliseconds, or 0
// if it never expires.
func (e *env) expiresAt(expiry uint32) int64 {
	if expiry == neverExpires {
		return 0
	}
	return e.opts.Now().Add(time.Duration(expiry) * time.Second).UnixMilli()
}

// ownerChanged is the store.Events.OwnerChanged callback. It disconnects a client that another node
// has taken over [MQTT-3.1.4-3], and does not block.
func (m *Manager) ownerChanged(client string) { m.loseClient(client, takenElsewhere) }

// orphaned is the store.Events.Orphaned callback.
func (m *Manager) orphaned(client string) { m.loseClient(client, declaredDead) }

func (m *Manager) loseClient(client, reason string) {
	m.mu.Lock()
	c := m.clients[client]
	m.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isLive() {
		fault := &mqtt.Error{Code: mqtt.ServerBusy, Reason: reason}
		if !c.hasEnded() && c.withholdsConnack(fault) { // nobody else would learn the reason
			c.report(msgRefused, fault)
		}
		c.refuseLocked(fault)
	} else {
		c.takeOverLocked(reason)
		if reason == takenElsewhere {
			m.noteTakeover(c, "another server")
		}
	}
}
