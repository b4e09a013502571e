package session

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
)

// link is what all parts of a Client share: the connection, the client's identity, the lifecycle and
// the lock. It sends packets and ends the connection.
type link struct {
	lifecycle
	env    *env
	owner  linkOwner
	conn   Conn
	peer   Peer
	slot   limit.Slot
	opened time.Time // when the connection was accepted

	// These fields are set while CONNECT is handled and are constant afterwards.
	id, principal string
	origin        uint64 // hash of id, for No Local
	version       mqtt.Version
	problem       bool   // the client accepts reason strings
	clientMax     uint32 // the client's Maximum Packet Size, or 0
	since         int64  // when CONNECT was accepted in Unix milliseconds, or 0; written with mu held

	// order is held from reading the session's state until the store has the change that records it,
	// so that the log has the changes in the right order. It is taken before mu, and never by a
	// completion.
	order sync.Mutex

	// mu guards the fields below, and those of the other parts unless they say otherwise.
	mu      sync.Mutex
	ending  Ending
	expiry  uint32 // Session Expiry Interval in seconds
	scratch []byte // buffer for encoding packets
}

// linkOwner is the Client, which passes events from one of its parts on to the others.
type linkOwner interface {
	pool.Task
	// stoppedLocked is called at least once when deliveries have stopped for good.
	stoppedLocked()
	// permissionsChangedLocked is called when messages that had to wait may have become readable.
	permissionsChangedLocked()
}

// schedule runs the client's background task at least once more.
func (l *link) schedule() { l.env.work.Schedule(l.owner) }

// stopLocked stops deliveries, and moves to phaseDraining or phaseEnded unless it is in one of them.
func (l *link) stopLocked(next phase) {
	if !l.hasEnded() {
		l.setPhaseLocked(next)
	}
	l.owner.stoppedLocked()
}

func (l *link) limitKey() limit.Client {
	return limit.Client{Addr: l.peer.Addr, User: l.principal, Slot: &l.slot}
}

// end sends DISCONNECT where the version has it, and closes.
func (l *link) end(code mqtt.ReasonCode, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked(code, reason)
}

func (l *link) endLocked(code mqtt.ReasonCode, reason string) {
	if l.hasEnded() {
		return
	}
	if code == mqtt.SessionTakenOver {
		l.env.stats.TakenOver.Add(1)
	}
	l.ending = Ending{ByServer, code, reason}
	wasLive := l.isLive()
	l.stopLocked(phaseEnded)
	l.closeConnLocked(wasLive)
}

// closeConnLocked closes the connection; tell: the client is told why, where its version has a way.
func (l *link) closeConnLocked(tell bool) {
	if tell && l.version == mqtt.V5 {
		d := mqtt.Disconnect{Code: l.ending.Code}
		if l.problem {
			d.Reason = l.ending.Reason
		}
		if other := l.env.opts.ServerReference; other != "" && d.Code == mqtt.ServerShuttingDown {
			d.Code, d.ServerReference = mqtt.UseAnotherServer, other
		}
		l.sendPacketLocked(&d)
	}
	l.conn.Close()
}

// packet is any packet that can be encoded.
type packet interface {
	Append(dst []byte, v mqtt.Version) []byte
}

// sendPacketLocked encodes p and queues it. A client that set a Maximum Packet Size gets no larger one [MQTT-3.1.2-24]: a reason for which
// there is no room is left out. The rest fits, unless the client chose an absurd size, and then it gets nothing.
func (l *link) sendPacketLocked(p packet) {
	b := p.Append(l.scratch[:0], l.version)
	if l.tooLarge(b) && dropReason(p) {
		b = p.Append(l.scratch[:0], l.version)
	}
	l.sendEncodedLocked(b)
}

// sendEncodedLocked queues a packet that was appended to c.scratch.
func (l *link) sendEncodedLocked(b []byte) {
	l.keepScratch(b)
	if l.tooLarge(b) {
		l.env.stats.Dropped[DropLarge].Add(1)
		return
	}
	l.conn.Send(b)
}

func (l *link) tooLarge(b []byte) bool { return l.clientMax != 0 && len(b) > int(l.clientMax) }

// dropReason takes the reason string and the user properties off p, and reports whether there were any
// [MQTT-3.2.2-19] [MQTT-3.4.2-2] [MQTT-3.5.2-2] [MQTT-3.6.2-2] [MQTT-3.7.2-2] [MQTT-3.14.2-3].
func dropReason(p packet) bool {
	var reason *string
	var user *[]mqtt.UserProperty
	switch p := p.(type) {
	case *mqtt.Ack:
		reason, user = &p.Reason, &p.User
	case *mqtt.Suback:
		reason, user = &p.Reason, &p.User
	case *mqtt.Connack:
		reason, user = &p.Reason, &p.User
	case *mqtt.Disconnect:
		reason, user = &p.Reason, &p.User
	default:
		return false
	}
	had := *reason != "" || len(*user) > 0
	*reason, *user = "", nil
	return had
}

// keepScratch keeps the memory of b for the next packet, unless it is much.
func (l *link) keepScratch(b []byte) {
	if cap(b) <= 512 {
		l.scratch = b
	}
}

// refuse answers a CONNECT that is not accepted, and closes [MQTT-3.1.4-5] [MQTT-3.2.2-5].
func (l *link) refuse(code mqtt.ReasonCode, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuseLocked(code, reason)
}

// refuseLocked is refuse on any goroutine, once the client id is claimed.
func (l *link) refuseLocked(code mqtt.ReasonCode, reason string) {
	if l.hasEnded() {
		return
	}
	l.stopLocked(phaseEnded)
	l.env.stats.Refused[refusal(code)].Add(1)
	if l.version != 0 { // else it was no CONNECT: nothing is sent
		a := &mqtt.Connack{Code: code}
		if l.version == mqtt.V5 && l.problem {
			a.Reason = reason
		}
		if l.version == mqtt.V5 || code != mqtt.MalformedPacket && code != mqtt.ProtocolError { // [MQTT-3.1.4-1 in 3.1.1]
			l.sendPacketLocked(a)
		}
	}
	l.conn.Close()
}

// endForStoreLocked ends the connection since the store did not take a step of it. Nothing was acknowledged: the client
// repeats it when it comes back.
func (l *link) endForStoreLocked(err error) {
	e := storeFault(err)
	if e.Code != mqtt.SessionTakenOver {
		l.report(cutOff, e)
		e.Code = mqtt.UnspecifiedError
	}
	l.endLocked(e.Code, e.Reason)
}

// sendAckLocked is sendPacketLocked for PUBACK, PUBREC, PUBREL and PUBCOMP. Nearly all of them say nothing but their packet id: these need no memory.
func (l *link) sendAckLocked(a mqtt.Ack) {
	l.env.stats.Out.ack(a.Type)
	if a.Reason == "" && len(a.User) == 0 {
		l.sendEncodedLocked(a.Append(l.scratch[:0], l.version))
		return
	}
	telling := a
	l.sendPacketLocked(&telling)
}

func (l *link) ackPacketLocked(t mqtt.Type, id uint16, code mqtt.ReasonCode) mqtt.Ack {
	a := mqtt.Ack{Type: t, PacketID: id, Code: code}
	if code >= mqtt.UnspecifiedError && l.problem {
		a.Reason = reasonOf[code]
	}
	return a
}

var reasonOf = map[mqtt.ReasonCode]string{
	mqtt.QuotaExceeded:    "the store is full, the message too large, or there are too many retained messages",
	mqtt.TopicNameInvalid: "the first level of this topic is reserved, or has no place in the store",
	mqtt.UnspecifiedError: storeFailed,
	mqtt.NotAuthorized:    mayNotPublish,

	mqtt.ImplementationSpecific: judgeAway,
	mqtt.PacketIDNotFound:       "no such packet id under way",
}

// hasGivenUp reports whether the client closed the connection while its CONNECT waited. Only the
// reader goroutine calls it.
func (l *link) hasGivenUp() bool {
	return l.env.opts.Now().Sub(l.opened) > slowConnect && l.conn.Gone()
}

// slowConnect is the time after which a closed socket means that the client gave up. Before that, it
// may be a client that closes its side after sending and still reads the answer.
const slowConnect = 500 * time.Millisecond

// checkBans returns an error if clientID, the user or the address is banned. The reason of the ban
// is for operators, so it is logged and not sent.
func (l *link) checkBans(clientID string) *mqtt.Error {
	b := l.env.opts.Bans.Check(clientID, l.principal, l.peer.Addr.Addr())
	if b == nil {
		return nil
	}
	return &mqtt.Error{Code: mqtt.Banned, Reason: "the client is banned", Facts: []any{"ban", string(b.Kind) + " " + b.Value, "note", b.Reason}}
}

// authRequest describes the client and its connection.
func (l *link) authRequest(user string, hasUser bool) *auth.Request {
	return &auth.Request{
		ClientID: l.id, HasUsername: hasUser, Username: user,
		Remote: l.peer.Addr, Listener: l.peer.Listener, TLS: l.peer.TLS, ProxyCommonName: l.peer.ProxyCommonName,
	}
}

// addressed reports whether the client has it.
func (l *link) addressed() bool { return l.env.opts.P2P && topic.Addressable(l.id) }

// continuesAfterLocked reports whether the connection is still open after the store has answered a
// change with err. An error ends the connection.
func (l *link) continuesAfterLocked(err error) bool {
	if err != nil && !l.hasEnded() {
		l.endForStoreLocked(err)
	}
	return !l.hasEnded()
}
