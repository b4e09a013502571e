package session

import (
	"bytes"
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

// first handles the first packet, which must be CONNECT [MQTT-3.1.0-1].
func (c *Client) first(h mqtt.Header, body []byte) bool {
	if c.login.enhanced != nil {
		return c.answerChallenge(h, body)
	}
	if h.Type != mqtt.CONNECT {
		c.Bad(&mqtt.Error{Code: mqtt.ProtocolError, Reason: "the first packet is not CONNECT"})
		return false
	}
	var p mqtt.Connect
	err := p.Decode(0, h.Flags, body)
	c.version, c.bridge = p.Version, p.Bridge
	c.problem = p.RequestProblem
	if asksForPlaces(&p) {
		c.in.stored = map[uint16]store.Position{}
	}
	if err != nil {
		c.Bad(err)
		return false
	}
	fault := c.admit(&p)
	if fault == nil {
		if c.login.enhanced != nil {
			return c.challenge(&p, h.Flags, body)
		}
		fault = c.login.loggedIn(c.login.authenticate(&p))
	}
	return c.welcome(&p, fault)
}

// welcome begins the session of a client that has logged in. fault is not nil when it is refused already. It reports whether to read on.
func (c *Client) welcome(p *mqtt.Connect, fault *mqtt.Error) bool {
	if fault == nil {
		fault = c.authz.permitWill(p) // no failed login: the guard must not count it
	}
	if fault == nil {
		fault = c.beginAdmitted(p)
	}
	if fault != nil {
		c.report(refused, fault)
		c.refuse(fault.Code, fault.Reason)
		return false
	}
	return c.isLive()
}

// admit checks everything about a CONNECT that needs neither login nor session, and takes over its parameters. Not nil: it is refused.
func (c *Client) admit(p *mqtt.Connect) *mqtt.Error {
	limits := &c.m.opts.Limits
	c.clientMax = p.MaximumPacketSize // holds for a refusal too
	if fault := c.identify(p); fault != nil {
		return fault
	}
	if fault := c.login.admitMethod(p); fault != nil {
		return fault
	}
	if fault := c.admitWill(p); fault != nil {
		return fault
	}
	c.keepAlive = p.KeepAlive
	if most := limits.KeepAlive / time.Second; most > 0 && (c.keepAlive == 0 || time.Duration(c.keepAlive) > most) {
		c.keepAlive = uint16(min(most, math.MaxUint16))
	}
	c.out.clientAliases = min(int(p.TopicAliasMaximum), limits.TopicAliases)
	c.out.sendWindow = min(int(p.ReceiveMaximum), limits.SendWindow)
	if p.Version != mqtt.V5 {
		c.out.sendWindow = limits.SendWindow
		if !p.CleanStart {
			p.SessionExpiry = neverExpires
		}
	}
	if c.clientMax != 0 && c.tooLarge(c.connack(p, limits.expiry(p.SessionExpiry)).Append(nil, c.version)) {
		return &mqtt.Error{Code: mqtt.PacketTooLarge, Reason: "its Maximum Packet Size leaves no room for CONNACK", Facts: []any{"limit", c.clientMax}} // without it nothing may be sent [MQTT-3.2.0-1]
	}
	knownID := c.id
	if c.m.opts.Binding == auth.BindReplace {
		knownID = ""
	}
	if fault := c.checkBans(knownID); fault != nil { // before authentication, which a banned client must not cost
		return fault
	}
	if needsStore(p) && c.m.admission.Full() { // before a password is hashed
		return c.m.tooManyConnects()
	}
	return c.m.connections.Attempt(c.peer.Addr, c.m.opts.Now())
}

func (c *Client) identify(p *mqtt.Connect) *mqtt.Error {
	if len(p.ClientID) == 0 {
		if p.Version == mqtt.V31 || p.Version == mqtt.V311 && !p.CleanStart { // [MQTT-3.1.3-8]
			return &mqtt.Error{Code: mqtt.ClientIDNotValid, Reason: "an empty client id needs clean session, and MQTT 3.1.1 or later"}
		}
		var random [12]byte
		_, _ = rand.Read(random[:]) // never fails
		c.id = "auto-" + hex.EncodeToString(random[:])
	} else {
		c.id = string(p.ClientID)
	}
	c.origin = xxhash.Sum64String(c.id)
	return nil
}

// beginSession takes the client ID over, begins or resumes the session, and answers. A non-nil
// result refuses the CONNECT.
func (c *Client) beginSession(p *mqtt.Connect) *mqtt.Error {
	if fault := c.checkBeforeTakeover(p); fault != nil {
		return fault
	}
	if fault := c.m.claim(c); fault != nil {
		return fault
	}
	c.mu.Lock()
	c.subs.byName = map[string]*subscription{}
	c.acquire(holdsClientID)
	c.mu.Unlock()
	if fault := c.watchLogin(); fault != nil {
		return fault
	}
	if fault := c.m.connections.Acquire(c.limitKey(), c.m.opts.Now()); fault != nil {
		return fault
	}
	c.authz.followRules() // they may have changed before SetRules could find this client
	early, fault := c.checkStoredSession(p)
	if fault != nil {
		return fault
	}
	w := will.FromConnect(p)
	if w != nil {
		w.Granted = c.authz.may.Load().MayPublish(w.Topic).Own
	}
	old, err := c.connect(p, early, w)
	if err != nil {
		return c.storeRefuses(err)
	}
	if fault := c.prepareSession(early, old); fault != nil {
		if old != nil {
			c.leaveAsItWas(old)
		}
		return fault
	}
	if c.accept(p, old, w) {
		c.connected(p.CleanStart, old != nil)
		c.countFlapping()
	}
	c.joinAll()
	return nil
}

// checkBeforeTakeover runs the checks of beginSession in advance if the client ID is in use, so
// that a CONNECT that is refused does not end the existing connection and cause its will.
func (c *Client) checkBeforeTakeover(p *mqtt.Connect) *mqtt.Error {
	c.m.mu.Lock()
	other := c.m.clients[c.id]
	c.m.mu.Unlock()
	if other == nil || other.principal != c.principal { // claim refuses another user's client ID
		return nil
	}
	if c.login.loginHolds != nil && !c.login.loginHolds() {
		return loginGone()
	}
	if fault := c.m.connections.CheckTakeover(c.limitKey(), other.limitKey()); fault != nil {
		return fault
	}
	stored, err := c.m.opts.Store.Load(c.id)
	if err != nil {
		return c.storeRefuses(err)
	}
	return c.checkSession(p, stored)
}

// prepareSession does what remains between the store's answer and CONNACK. early is the session as
// it was checked, and old the one that is resumed. A non-nil result refuses the CONNECT.
func (c *Client) prepareSession(early, old *store.Session) *mqtt.Error {
	if fault := c.authz.judgeStored(old); fault != nil { // another node may have changed the subscriptions
		return fault
	}
	if c.authz.judged != nil {
		c.authz.judged.askedAtConnect = nil
	}
	if old != nil {
		if err := c.watchAgain(old); err != nil {
			return c.storeRefuses(err)
		}
	}
	c.migrates = c.mayMigrate(old)
	err := c.migrateUnacknowledged(old)
	if err == nil {
		err = c.beginP2P()
	}
	if err != nil {
		return c.storeRefuses(err)
	}
	if fault := c.publishEarlierWills(); fault != nil {
		return fault
	}
	// If the CONNECT cancelled a will, it is accepted anyway. Its own will then reports that the
	// client has gone, which nothing else would.
	if !will.MayCancel(early) && c.hasGivenUp() {
		return gaveUp()
	}
	return nil
}

// storeRefuses is storeFault for CONNACK.
func (c *Client) storeRefuses(err error) *mqtt.Error {
	e := storeFault(err)
	switch e.Code {
	case mqtt.SessionTakenOver: // CONNACK has no such code
		e.Code = mqtt.ServerBusy
	case mqtt.UnspecifiedError, mqtt.TopicNameInvalid:
		e.Code = mqtt.ServerUnavailable
	}
	return e
}

// accept answers with CONNACK and resumes what the session owes, in that order. old is nil for a session that begins. It reports whether it has answered.
func (c *Client) accept(p *mqtt.Connect, old *store.Session, w *store.Will) (accepted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	accepted = !c.hasEnded() // by a takeover, or the stop of the server
	if accepted {
		c.m.stats.Connects.Add(1)
		c.since = c.m.opts.Wall().UnixMilli()
		c.will = w
		if old == nil {
			c.routeP2PLocked() // messages for the client wait for CONNACK: c.mu is held
			if len(c.out.resend) > 0 {
				c.schedule()
			}
		}
		a := c.connack(p, c.expiry)
		a.SessionPresent = old != nil // [MQTT-3.2.2-2] [MQTT-3.2.2-3]
		superseded := c.phase() == phaseSuperseded
		c.setPhaseLocked(phaseLive) // first: a client that has its CONNACK is found by Manager.Client
		c.sendPacketLocked(a)
		if superseded {
			c.endLocked(mqtt.SessionTakenOver, connectedAgain)
		}
	}
	if old != nil { // also when it has ended: Closed writes where the session stands
		c.resumeSessionLocked(old)
	}
	return accepted
}

// connack accepts p, for a session that outlives its connection by expiry seconds.
func (c *Client) connack(p *mqtt.Connect, expiry uint32) *mqtt.Connack {
	a := &mqtt.Connack{Code: mqtt.Success}
	if c.version != mqtt.V5 {
		return a
	}
	limits := &c.m.opts.Limits
	a.ReceiveMaximum = new(uint16(limits.ReceiveMaximum))
	a.MaximumPacketSize = new(uint32(limits.MaxPacket))
	a.TopicAliasMaximum = new(uint16(limits.TopicAliases))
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

// challenge begins the login of a CONNECT that was admitted. It reports whether to read on.
func (c *Client) challenge(p *mqtt.Connect, flags byte, body []byte) bool {
	c.login.enhanced.connect, c.login.enhanced.flags = bytes.Clone(body), flags
	return c.stepLogin(p.AuthData)
}

// answerChallenge handles what comes before CONNACK.
func (c *Client) answerChallenge(h mqtt.Header, body []byte) bool {
	if h.Type == mqtt.DISCONNECT {
		return false
	}
	if h.Type != mqtt.AUTH {
		c.Bad(&mqtt.Error{Code: mqtt.ProtocolError, Reason: "a packet that is not AUTH before the login is over"}) // [MQTT-3.1.2-30]
		return false
	}
	a, err := c.login.authPacket(h, body)
	if err == nil && a.Code != mqtt.ContinueAuthentication {
		err = errWrongStep() // [MQTT-4.12.0-3]
	}
	if err != nil {
		c.Bad(err)
		return false
	}
	return c.stepLogin(a.Data)
}

// stepLogin hands the exchange what the client says, and answers. When it is over, so is CONNECT.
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
	if err != nil { // it was decoded before
		c.Bad(err)
		return false
	}
	return c.welcome(&p, c.login.loggedIn(c.login.identified(who, result, &p)))
}
