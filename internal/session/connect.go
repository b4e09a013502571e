package session

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// handleBeforeConnack handles a packet on a connection that has not been accepted yet. The first
// packet must be CONNECT [MQTT-3.1.0-1]. It reports whether to keep reading.
func (c *Client) handleBeforeConnack(h mqtt.Header, body []byte) bool {
	if c.login.enhanced != nil {
		return c.answerChallenge(h, body)
	}
	if h.Type != mqtt.CONNECT {
		c.InvalidPacket(&mqtt.Error{Code: mqtt.ProtocolError, Reason: "the first packet is not CONNECT"})
		return false
	}
	var p mqtt.Connect
	err := p.Decode(0, h.Flags, body)
	c.version, c.bridge = p.Version, p.Bridge
	c.wantsReasons = p.RequestProblem
	if asksForPositions(&p) {
		c.in.positions = map[uint16]store.Position{}
	}
	if err != nil {
		c.InvalidPacket(err)
		return false
	}
	fault := c.checkConnect(&p)
	if fault == nil {
		if c.login.enhanced != nil {
			return c.challenge(&p, h.Flags, body)
		}
		fault = c.login.countAuthResult(c.login.claim(&p), c.login.authenticate(&p))
	}
	return c.finishConnect(&p, fault)
}

// finishConnect starts the session of an authenticated client, or refuses the CONNECT if fault is
// not nil or a later check fails. It reports whether to keep reading.
func (c *Client) finishConnect(p *mqtt.Connect, fault *mqtt.Error) bool {
	if fault == nil {
		// checked here so that it does not count as an authentication failure
		fault = c.admitWill(p)
	}
	if fault == nil {
		fault = c.beginAdmitted(p)
	}
	if fault != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.connackState != connackTimedOut {
			c.report(msgRefused, fault)
		}
		c.refuseLocked(fault)
		return false
	}
	c.awaitWithdrawal()
	return c.isLive()
}

// checkConnect runs the checks that need neither authentication nor the session, and adopts the
// parameters of the CONNECT. A non-nil result refuses the CONNECT.
func (c *Client) checkConnect(p *mqtt.Connect) *mqtt.Error {
	c.clientMaxPacket = p.MaximumPacketSize // also applies to a CONNACK that refuses the client
	if fault := c.identify(p); fault != nil {
		return fault
	}
	if fault := cmp.Or(c.m.opts.Policy.checkConnect(c.id, p), c.policy.checkConnect(p)); fault != nil {
		return fault
	}
	if fault := c.login.checkAuthMethod(p); fault != nil {
		return fault
	}
	if fault := c.checkWill(p); fault != nil {
		return fault
	}

	// The size of CONNACK depends on the negotiated values. A CONNACK that is too large would be
	// dropped, but it must be the first packet [MQTT-3.2.0-1].
	c.negotiateLimits(p)
	if c.clientMaxPacket != 0 && c.tooLarge(c.connack(p, c.m.opts.Limits.expiry(p.SessionExpiry)).Append(nil, c.version)) {
		return &mqtt.Error{
			Code: mqtt.PacketTooLarge, Reason: "the client's Maximum Packet Size is too small for CONNACK",
			LogFields: []any{"limit", c.clientMaxPacket},
		}
	}

	return c.checkBeforeAuthentication(p)
}

// negotiateLimits adopts the client's limits up to the server's own limits. For MQTT 3, it
// also sets p.SessionExpiry, so that later steps can treat all versions alike.
func (c *Client) negotiateLimits(p *mqtt.Connect) {
	limits := &c.m.opts.Limits

	// A keep alive of 0 means no timeout, so it exceeds every limit.
	c.keepAlive = p.KeepAlive
	limit := limits.KeepAlive / time.Second
	if limit > 0 && (c.keepAlive == 0 || time.Duration(c.keepAlive) > limit) {
		c.keepAlive = uint16(min(limit, math.MaxUint16))
	}

	c.out.writer.allowAliases(min(int(p.TopicAliasMaximum), c.policy.TopicAliases))
	c.out.window.setLimit(min(int(p.ReceiveMaximum), limits.SendWindow))

	// MQTT 3 has neither a Receive Maximum nor a Session Expiry Interval.
	if p.Version != mqtt.V5 {
		c.out.window.setLimit(limits.SendWindow)
		if !p.CleanStart {
			p.SessionExpiry = neverExpires
		}
	}
}

// checkBeforeAuthentication refuses a CONNECT because of a ban, overload or a rate limit, before
// the node spends time on hashing a password or asking an authentication server.
func (c *Client) checkBeforeAuthentication(p *mqtt.Connect) *mqtt.Error {
	// If the user name is going to replace the client ID, a ban on the original ID does not apply.
	knownID := c.id
	if c.policy.Binding == auth.BindReplace {
		knownID = ""
	}
	if fault := c.checkBans(knownID); fault != nil {
		return fault
	}

	if needsStore(p) && c.m.admission.Full() {
		return c.m.tooManyConnects()
	}
	return c.m.connections.Attempt(c.peer.Addr, c.login.claim(p), c.m.opts.Now())
}

func (c *Client) identify(p *mqtt.Connect) *mqtt.Error {
	if len(p.ClientID) == 0 {
		if p.Version == mqtt.V31 || (p.Version == mqtt.V311 && !p.CleanStart) { // [MQTT-3.1.3-8]
			return &mqtt.Error{Code: mqtt.ClientIDNotValid, Reason: "an empty client ID requires a clean session and MQTT 3.1.1 or later"}
		}
		var random [12]byte
		_, _ = rand.Read(random[:]) // never fails
		c.id = c.policy.AssignedIDPrefix + hex.EncodeToString(random[:])
	} else {
		c.id = string(p.ClientID)
	}
	c.origin = xxhash.Sum64String(c.id)
	return nil
}

// beginSession claims the client ID, starts or resumes the session, and sends CONNACK. A non-nil
// result refuses the CONNECT.
func (c *Client) beginSession(p *mqtt.Connect) *mqtt.Error {
	if fault := c.checkWillStorable(p); fault != nil {
		return fault
	}
	other := c.findPredecessor()
	takesOver := other != nil && !other.hasEnded()
	if fault := c.checkBeforeTakeover(p, other); fault != nil {
		return fault
	}
	if fault := c.countConnection(other); fault != nil {
		return fault
	}

	fault := c.m.claimOver(c, func(former *Client) *mqtt.Error {
		takesOver = true
		return c.checkHeirOf(p, former)
	})
	if fault != nil {
		return fault
	}
	c.mu.Lock()
	c.acquire(holdsClientID)
	c.mu.Unlock()
	if fault := c.watchLogin(); fault != nil {
		return fault
	}
	if fault := c.m.connections.Acquire(c.limitKey(), c.m.opts.Now()); fault != nil {
		return fault
	}
	c.authz.applyRules() // SetRules may have run before this client was in Manager.clients

	for checks := 1; ; checks++ {
		if fault := c.openSession(p, takesOver); checks == maxStoredSessionChecks || !c.isOutdated(fault) {
			return fault
		}
	}
}

// openSession is the part of beginSession in which the client holds its ID on this node. tookOver
// means that it has ended another connection for that, so giving up would no longer be harmless.
func (c *Client) openSession(p *mqtt.Connect, tookOver bool) *mqtt.Error {
	early, fault := c.checkStoredSession(p)
	if fault != nil {
		return fault
	}
	if !tookOver && (needsStore(p) || early != nil) {
		if fault := c.checkTimeForStore(); fault != nil {
			return fault
		}
	}
	release, fault := c.reserveSession(p, early)
	if fault != nil {
		return fault
	}
	defer release()

	w := will.FromConnect(p, c.principal)
	if w != nil {
		w.Delayed, w.Listener = c.m.isDelayed(w.Topic), c.policy.tag
		w.Granted = c.authz.perms.Load().MayPublish(c.m.realTopic(w.Topic)).FromAuth
	}
	if fault := c.admitMemory(p, early, w); fault != nil {
		return fault
	}
	// The client may have connected to another node while the checks waited for the store.
	if c.hasGivenUp() {
		return c.m.gaveUp()
	}
	if fault := c.checkTimeout(); fault != nil {
		return fault
	}

	old, err := c.connect(p, early, w)
	if err != nil {
		return c.connackFault(err)
	}
	if fault := c.prepareSession(early, old); fault != nil {
		if old != nil {
			c.restoreSession(old)
		}
		return fault
	}

	if w != nil && !tookOver && early == nil && old == nil {
		c.noteUnknownID()
	}
	connectedAt := c.storeEventWill()
	if c.accept(p, old, w) {
		c.emitConnected(p.CleanStart, old != nil, connectedAt)
		c.countFlapping()
		c.reserveOwnName()
	} else {
		c.discardEventWill()
	}
	c.rejoinGroups()
	return nil
}

// findPredecessor returns the connection that c would take over, or nil. It ignores a connection of
// another user, which is left to checkHeirOf.
func (c *Client) findPredecessor() *Client {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if other := c.m.clients[c.id]; other != nil && other.principal == c.principal {
		return other
	}
	return nil
}

// checkBeforeTakeover runs the checks of beginSession in advance if the client ID is in use. This
// keeps a CONNECT that will be refused from ending the existing connection and triggering its will.
func (c *Client) checkBeforeTakeover(p *mqtt.Connect, other *Client) *mqtt.Error {
	if other == nil {
		return nil
	}
	if c.login.stillValid != nil && !c.login.stillValid() {
		return credentialsRevoked()
	}
	if fault := c.m.connections.CheckTakeover(c.limitKey(), other.limitKey()); fault != nil {
		return fault
	}
	stored, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return c.connackFault(err)
	}
	if fault := c.checkSession(p, stored); fault != nil {
		return fault
	}
	return c.checkTimeForStore()
}

// prepareSession runs the steps between Store.Connect and CONNACK. early is the session as it was
// loaded for the checks, and old is the session that is being resumed, if any. A non-nil result
// refuses the CONNECT.
func (c *Client) prepareSession(early, old *store.Session) *mqtt.Error {
	if fault := c.markHolder(old); fault != nil {
		return fault
	}
	// another node may have changed the subscriptions
	if fault := c.authz.authorizeStored(old); fault != nil {
		return fault
	}
	if c.authz.remote != nil {
		c.authz.remote.askedAtConnect = nil
	}
	if old != nil {
		if err := c.watchSubscriptions(old); err != nil {
			return c.connackFault(err)
		}
	}
	c.migrates = c.mayMigrate(old)
	err := c.migrateUnacknowledged(old)
	if err == nil {
		err = c.beginP2P()
	}
	if err != nil {
		return c.connackFault(err)
	}
	if fault := c.publishEarlierWills(); fault != nil {
		return fault
	}
	// If this CONNECT may have canceled the previous connection's will, it is accepted even if the
	// client has given up waiting. The new connection's will then announces that the client is
	// gone, which would otherwise go unreported.
	if will.MayCancel(early) {
		return nil
	}
	if c.hasGivenUp() {
		return c.m.gaveUp()
	}
	return c.checkTimeout()
}

// connackFault converts a store error into an error whose reason code is valid in CONNACK.
func (c *Client) connackFault(err error) *mqtt.Error {
	e := storeFault(err)
	switch e.Code {
	case mqtt.SessionTakenOver: // CONNACK has no such code
		e.Code = mqtt.ServerBusy
	case mqtt.UnspecifiedError, mqtt.TopicNameInvalid:
		e.Code = mqtt.ServerUnavailable
	}
	return e
}

// accept sends CONNACK and then resumes the stored session. old is that session, or nil if the
// session is new. It reports whether CONNACK was sent.
func (c *Client) accept(p *mqtt.Connect, old *store.Session, w *store.Will) (accepted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old != nil || c.expiry != 0 { // a session's last connection still gets its backlog
		c.subs.queuing = queuingOf(c.m.opts.Store, c.id)
	}
	accepted = !c.hasEnded() // a takeover or a shutdown may have ended the connection
	if accepted {
		c.m.stats.Connects.Add(1)
		c.acceptedAt, c.connectedAt = c.m.now(), c.m.opts.Clock.Wall().UnixMilli()
		c.will = w
		if old == nil {
			c.routeP2PLocked() // c.mu is held, so no message can be sent before CONNACK
			if c.out.resend.countQueuedLocked() > 0 {
				c.schedule()
			}
		}
		a := c.connack(p, c.expiry)
		a.SessionPresent = old != nil // [MQTT-3.2.2-2] [MQTT-3.2.2-3]
		if c.version == mqtt.V5 {     // omitted if it does not fit [MQTT-3.2.2-20]
			a.User = []mqtt.UserProperty{{Key: []byte(serverProperty), Value: []byte(serverName)}}
		}
		superseded := c.phase() == phaseSuperseded
		// set before CONNACK is sent, so that Manager.Client finds every client that has received
		// one
		c.setPhaseLocked(phaseLive)
		c.m.active.add(c)
		c.recountMemoryLocked()
		c.sendPacketLocked(a)
		if superseded {
			c.endLocked(mqtt.SessionTakenOver, connectedAgain)
		}
	}
	// resume even if the connection has ended, because Closed stores the session's progress
	if old != nil {
		c.resumeSessionLocked(old)
	}
	return accepted
}

// connack returns the CONNACK that accepts p with the given session expiry interval, in seconds.
func (c *Client) connack(p *mqtt.Connect, expiry uint32) *mqtt.Connack {
	a := &mqtt.Connack{Code: mqtt.Success}
	if c.version != mqtt.V5 {
		return a
	}
	limits := &c.m.opts.Limits
	a.ReceiveMaximum = new(uint16(limits.ReceiveMaximum))
	a.MaximumPacketSize = new(uint32(limits.MaxPacket))
	a.TopicAliasMaximum = new(uint16(c.policy.TopicAliases))
	if qos := c.policy.MaxQoS; qos < 2 {
		a.MaximumQoS = &qos // [MQTT-3.2.2-9]
	}
	if !c.m.opts.Capabilities.Retain {
		a.RetainAvailable = new(false)
	}
	if c.login.enhanced != nil { // [MQTT-4.12.0-5]
		a.AuthMethod, a.AuthData = []byte(c.login.enhanced.method), c.login.enhanced.data
	}
	if len(p.ClientID) == 0 {
		a.AssignedClientID = c.id // [MQTT-3.1.3-7]
	}
	if expiry != p.SessionExpiry {
		a.SessionExpiry = new(expiry)
	}
	if c.keepAlive != p.KeepAlive {
		a.ServerKeepAlive = new(c.keepAlive)
	}
	return a
}

// challenge starts enhanced authentication for a CONNECT that has passed checkConnect. It reports
// whether to keep reading.
func (c *Client) challenge(p *mqtt.Connect, flags byte, body []byte) bool {
	c.login.enhanced.connect, c.login.enhanced.flags = bytes.Clone(body), flags
	return c.stepLogin(p.AuthData)
}

// answerChallenge handles a packet that arrives during enhanced authentication, before CONNACK. It
// reports whether to keep reading.
func (c *Client) answerChallenge(h mqtt.Header, body []byte) bool {
	if h.Type == mqtt.DISCONNECT {
		return false
	}
	if h.Type != mqtt.AUTH {
		// [MQTT-3.1.2-30]
		c.InvalidPacket(&mqtt.Error{Code: mqtt.ProtocolError, Reason: "only AUTH is allowed before authentication is complete"})
		return false
	}
	a, err := c.login.authPacket(h, body)
	if err == nil && a.Code != mqtt.ContinueAuthentication {
		err = errWrongStep() // [MQTT-4.12.0-3]
	}
	if err != nil {
		c.InvalidPacket(err)
		return false
	}
	return c.stepLogin(a.Data)
}

// stepLogin passes the client's authentication data to the exchange and sends the response. When
// the exchange is complete, it finishes the CONNECT.
func (c *Client) stepLogin(data []byte) bool {
	e := c.login.enhanced
	answer, who, result := e.exchange.Step(data)
	if result == auth.Continues {
		c.login.sendAuth(mqtt.ContinueAuthentication, answer) // [MQTT-4.12.0-2]
		return true
	}
	var p mqtt.Connect
	err := p.Decode(0, e.flags, e.connect)
	e.exchange, e.connect, e.data = nil, nil, answer
	if err != nil { // should not happen, because the same bytes were decoded earlier
		c.InvalidPacket(err)
		return false
	}
	return c.finishConnect(&p, c.login.countAuthResult(c.login.claim(&p), c.login.identified(who, result, &p)))
}
