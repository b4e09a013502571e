package session

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// link holds the state that all parts of a Client share: the connection, the client's identity, the
// lifecycle and the lock. It sends packets and ends the connection.
type link struct {
	lifecycle
	env    *env
	policy *clientPolicy
	owner  linkOwner
	conn   Conn
	peer   Peer
	opened int64 // store time at which the connection was accepted

	// These fields are set while CONNECT is handled and are constant afterwards.
	id, principal   string
	origin          uint64 // hash of id, for No Local
	version         mqtt.Version
	slot            limit.Slot
	wantsReasons    bool   // Request Problem Information: the client accepts reason strings
	clientMaxPacket uint32 // the client's Maximum Packet Size, or 0 for no limit
	// When CONNECT was accepted, or 0; written with mu held. acceptedAt is a store time, and
	// connectedAt is the wall time of that moment, which identifies the connection in events.
	acceptedAt, connectedAt int64

	// changeMu keeps the session's changes in the right order in the session log. It is held from
	// the time the session's state is read until the change that records this state has been passed
	// to the store. It is acquired before mu, and never by a store.Completion.
	changeMu sync.Mutex

	// mu guards the fields below, and the fields of the other parts unless their comments say
	// otherwise. Taking it makes an idle client active; see active.go.
	mu     clientMutex
	ending Ending
	will   *store.Will // only the reader goroutine changes it, and may read it without mu
	expiry uint32      // Session Expiry Interval in seconds
	// The session has ended, but its pending acknowledgments are still sent. See halfclose.go.
	sendsLastAcks bool
	// A publish was refused, and the connection is about to be closed. See receiver_full.go.
	ignoresPublishes bool
	connackState     connackState
	bridge           bool   // mqtt.Connect.Bridge; constant after CONNECT
	otherAcks        uint16 // SUBACK, UNSUBACK and PUBCOMP packets that wait for the store
	// These fit into padding here. listed and listedAt belong to login, and mu guards neither.
	listed   bool        // auth.Identity.Listed
	asReturn returnState // belongs to will_return.go, and is guarded by mu
	listedAt int32       // 1-based position in listedClients, or 0; guarded by its mutex

	scratch []byte       // buffer for encoding packets
	output  *outputBatch // nil outside a run of packets; see batch_output.go
}

// linkOwner is implemented by Client. It lets one part of a Client notify the other parts without
// depending on them.
type linkOwner interface {
	pool.Task
	// stoppedLocked is called at least once when deliveries have stopped for good.
	stoppedLocked()
	// permissionsChangedLocked is called when the client may have become authorized to read
	// messages that are waiting. If widened is set, that includes topics that were denied before.
	permissionsChangedLocked(widened bool)
	// roomFreedLocked is called when the sender may have room for more messages.
	roomFreedLocked()
	// findCauseLocked returns what a message is waiting for, given the cursor of its queue and its
	// entry in the send window. Either may be nil.
	findCauseLocked(p *cursor.Cursor, e *inflight.Entry) (waiting.Cause, error)
	// hasBacklogLocked reports whether stored messages may be waiting for the client.
	hasBacklogLocked() bool
	// cancelAllHeld refuses the subscriptions that wait for room on the disk.
	cancelAllHeld()
	// recountMemoryLocked is called when the subscriptions, the topic aliases or the room for
	// unreleased QoS 2 messages have changed.
	recountMemoryLocked()
}

// schedule makes the client's background task run at least once more.
func (l *link) schedule() { l.env.work.ScheduleIn(l.taskQueue(false), l.owner) }

// taskQueue returns where the task runs. returning means that it catches up after being offline.
func (l *link) taskQueue(returning bool) pool.TaskQueue {
	if returning {
		return l.policy.backlogQueue
	}
	return l.policy.liveQueue
}

// stopLocked stops deliveries and moves the connection to the given phase, which must be
// phaseDraining or phaseEnded. If the connection is already in one of those two phases, it stays
// there.
func (l *link) stopLocked(next phase) {
	if !l.hasEnded() {
		l.setPhaseLocked(next)
	}
	l.owner.stoppedLocked()
}

func (l *link) limitKey() limit.Client {
	key := limit.Client{Addr: l.peer.Addr, User: l.principal, Slot: &l.slot}
	if conn, ok := l.conn.(PooledConn); ok {
		key.Pool = conn.Pool()
	}
	return key
}

// end closes the connection. A connected MQTT 5 client is sent DISCONNECT first.
func (l *link) end(code mqtt.ReasonCode, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked(code, reason)
}

func (l *link) endLocked(code mqtt.ReasonCode, reason string) {
	if l.hasEnded() {
		l.stopLastAcksLocked()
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

// closeConnLocked closes the connection. If notify is set, the client is first sent the result of
// encodeDisconnectLocked.
func (l *link) closeConnLocked(notify bool) {
	if notify {
		if b := l.encodeDisconnectLocked(); b != nil {
			l.sendEncodedLocked(b)
		}
	}
	l.flushOutputLocked()
	l.conn.Close()
}

// encodeDisconnectLocked returns a DISCONNECT with the reason in l.ending. It returns nil for an
// MQTT 3 client, and for a temporary cause unless the packet names another server. Old versions of
// libmosquitto take a DISCONNECT for their own, and exit.
func (l *link) encodeDisconnectLocked() []byte {
	if l.version != mqtt.V5 {
		return nil
	}

	d := mqtt.Disconnect{Code: l.ending.Code}
	if l.wantsReasons {
		d.Reason = l.ending.Reason
	}
	if other := l.env.opts.ServerReference; other != nil && d.Code == mqtt.ServerShuttingDown {
		d.ServerReference = other()
		if d.ServerReference != "" {
			d.Code = mqtt.UseAnotherServer
		}
	}

	// A node that was declared dead uses the code of a takeover, but the client has to return.
	if isTemporary(d.Code) || l.ending.Reason == declaredDead {
		return nil
	}
	return l.encodeLocked(&d)
}

// packet is any packet that can be encoded.
type packet interface {
	Append(dst []byte, v mqtt.Version) []byte
}

// sendPacketLocked encodes p and queues it. If the packet exceeds the client's Maximum Packet Size,
// it is sent without its reason string and user properties [MQTT-3.1.2-24]. If it still does not
// fit, which happens only with an absurdly small limit, it is dropped.
func (l *link) sendPacketLocked(p packet) { l.sendEncodedLocked(l.encodeLocked(p)) }

// encodeLocked encodes p into l.scratch, and shortens it as sendPacketLocked describes.
func (l *link) encodeLocked(p packet) []byte {
	b := p.Append(l.scratch[:0], l.version)
	if l.tooLarge(b) && dropReason(p) {
		b = p.Append(l.scratch[:0], l.version)
	}
	return b
}

// sendEncodedLocked queues a packet that was encoded into l.scratch.
func (l *link) sendEncodedLocked(b []byte) {
	l.keepScratch(b)
	if l.tooLarge(b) {
		l.env.stats.Dropped.DropUnread(l.id, noPosition, 1, drop.TooLarge)
		return
	}
	l.flushOutputLocked()
	l.conn.Send(b)
}

func (l *link) tooLarge(b []byte) bool {
	return l.clientMaxPacket != 0 && int64(len(b)) > int64(l.clientMaxPacket)
}

// dropReason removes the reason string and the user properties from p, and reports whether it had
// any [MQTT-3.2.2-19] [MQTT-3.4.2-2] [MQTT-3.5.2-2] [MQTT-3.6.2-2] [MQTT-3.7.2-2] [MQTT-3.14.2-3].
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

// keepScratch keeps b as the buffer for the next packet, unless it is large.
func (l *link) keepScratch(b []byte) {
	if cap(b) <= 512 {
		l.scratch = b
	}
}

// refuse rejects a CONNECT and closes the connection [MQTT-3.1.4-5] [MQTT-3.2.2-5].
func (l *link) refuse(why *mqtt.Error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuseLocked(why)
}

// refuseLocked is like refuse, but mu must be held. Once the client ID has been claimed, any
// goroutine may call it.
func (l *link) refuseLocked(why *mqtt.Error) {
	if l.hasEnded() {
		return
	}
	l.stopLocked(phaseEnded)
	if l.connackState != connackTimedOut {
		l.sendRefusalLocked(why)
	}
}

func (l *link) sendRefusalLocked(why *mqtt.Error) {
	l.env.stats.Refused[refusal(why.Code)].Add(1)
	if l.getsConnack(why) {
		a := &mqtt.Connack{Code: why.Code}
		if l.version == mqtt.V5 && l.wantsReasons {
			a.Reason = why.Reason
		}
		l.sendPacketLocked(a)
	}
	l.conn.Close()
}

// getsConnack decides whether a client that is not accepted is told so, or is only disconnected.
func (l *link) getsConnack(why *mqtt.Error) bool {
	// Without a version, there was no recognizable CONNECT.
	if l.withholdsConnack(why) || l.version == 0 {
		return false
	}
	return l.version == mqtt.V5 || (why.Code != mqtt.MalformedPacket && why.Code != mqtt.ProtocolError) // [MQTT-3.1.4-1 in 3.1.1]
}

// withholdsConnack reports whether a refused client is only disconnected. MQTT.js and libmosquitto
// reconnect after a lost connection, but never after a refusal. A bridge retries after both, and
// takes a close to mean that the broker does not know its flag.
func (l *link) withholdsConnack(why *mqtt.Error) bool {
	// A will that is too large shares its code with a full store, but no later attempt would help.
	return isTemporary(why.Code) && !store.IsPermanent(why.Cause()) && !l.bridge
}

// isTemporary reports whether a code in CONNACK or DISCONNECT stands for an outage or a limit,
// which can end without any change to the client or its credentials.
func isTemporary(code mqtt.ReasonCode) bool {
	switch code {
	case mqtt.UnspecifiedError, mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.ServerShuttingDown, mqtt.QuotaExceeded,
		mqtt.ConnectionRateExceeded:
		return true
	}
	return false
}

// endForStoreLocked ends the connection because a store operation failed. The operation was not
// acknowledged, so the client repeats it after reconnecting.
func (l *link) endForStoreLocked(err error) {
	e := storeFault(err)
	if e.Code != mqtt.SessionTakenOver {
		l.report(msgDisconnected, e)
		e.Code = mqtt.UnspecifiedError
	}
	l.endLocked(disconnectCode(e.Code, err), e.Reason)
}

// disconnectCode replaces a temporary code, which would not be sent, if no retry can cure err.
func disconnectCode(code mqtt.ReasonCode, err error) mqtt.ReasonCode {
	if isTemporary(code) && store.IsPermanent(err) {
		return mqtt.ImplementationSpecific
	}
	return code
}

// sendAckLocked sends a PUBACK, PUBREC, PUBREL or PUBCOMP. Unlike sendPacketLocked, it does not
// allocate in the common case of an acknowledgment without properties.
func (l *link) sendAckLocked(a mqtt.Ack) {
	const maxPlainAck = 6
	plain := a.Reason == "" && len(a.User) == 0
	if plain && l.output != nil && (l.clientMaxPacket == 0 || l.clientMaxPacket >= maxPlainAck) {
		b := l.joinOutputLocked(a.Type, 0, 0)
		b.buf = a.Append(b.buf, l.version)
		return
	}
	l.env.stats.Out.ack(a.Type, 1)
	if plain {
		l.sendEncodedLocked(a.Append(l.scratch[:0], l.version))
		return
	}
	withProperties := a
	l.sendPacketLocked(&withProperties)
}

func (l *link) ackPacketLocked(t mqtt.Type, id uint16, code mqtt.ReasonCode) mqtt.Ack {
	a := mqtt.Ack{Type: t, PacketID: id, Code: code}
	if code >= mqtt.UnspecifiedError && l.wantsReasons {
		a.Reason = reasonOf[code]
	}
	return a
}

var reasonOf = map[mqtt.ReasonCode]string{
	mqtt.QuotaExceeded:    "the store is full, the message is too large, or there are too many retained messages",
	mqtt.TopicNameInvalid: tooDeep + " or control characters, or the first-level topic is reserved or cannot be stored",
	mqtt.UnspecifiedError: storeFailed,
	mqtt.NotAuthorized:    mayNotPublish,

	mqtt.PayloadFormatInvalid:   invalidMessage,
	mqtt.ImplementationSpecific: authorizerUnavailable,
	mqtt.PacketIDNotFound:       "the packet ID is not in flight",
}

// hasGivenUp reports whether the client closed the connection while it was waiting for CONNACK.
// Only the reader goroutine calls it.
func (l *link) hasGivenUp() bool {
	return l.age() > slowConnect && l.conn.Gone()
}

func (l *link) age() time.Duration { return time.Duration(l.env.now()-l.opened) * time.Millisecond }

// slowConnect is how long a CONNECT must have waited before a closed socket is taken to mean that
// the client gave up. Before that, the client may have only half-closed the socket and may still be
// reading.
const slowConnect = 500 * time.Millisecond

// authRequest returns an authentication request that describes the client and its connection.
func (l *link) authRequest(user string, hasUser bool) *auth.Request {
	return &auth.Request{
		ClientID: l.id, HasUsername: hasUser, Username: user,
		Remote: l.peer.Addr, Listener: l.peer.Listener, TLS: l.peer.TLS, ProxyCommonName: l.peer.ProxyCommonName,
	}
}

// receivesP2P reports whether the client gets the implicit p2p subscription. See p2p.go.
func (l *link) receivesP2P() bool { return l.policy.p2p && topic.Addressable(l.id) }

// continuesAfterLocked handles the result of a store change, and ends the connection if the change
// failed. It reports whether the connection is still open.
func (l *link) continuesAfterLocked(err error) bool {
	if err != nil && !l.hasEnded() {
		l.endForStoreLocked(err)
	}
	return !l.hasEnded()
}
