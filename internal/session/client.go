package session

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Client is one connection and, from an accepted CONNECT until its end, the session of its client id. What must outlive the
// connection is in the store; a session without a connection is nowhere else.
type Client struct {
	m    *Manager
	conn Conn
	peer Peer
	task taskFlag
	live atomic.Bool // CONNACK was sent and the connection has not ended

	// Set while CONNECT is handled, constant afterwards.
	id, principal string
	loginEnds     int64         // auth.Identity.Expires, Unix seconds; 0: never
	loginHolds    func() bool   // auth.Identity.Holds
	recheck       *auth.Recheck // auth.Identity.Recheck
	origin        uint64        // hash of id, for No Local
	version       mqtt.Version
	bridge        bool   // mqtt.Connect.Bridge
	keepAlive     uint16 // seconds
	problem       bool   // reasons may be sent
	clientMax     uint32 // largest packet the client takes; 0 no limit
	clientAliases int
	sendWindow    int
	recorded      atomic.Bool // the store has this session
	kept          bool        // and it outlives the connection; set before recorded
	owner         atomic.Bool // the store has made this process the owner of the client id

	opened   time.Time // when the connection was accepted
	counted  bool      // by countConnection; the reader goroutine writes it with guard.mu held
	enhanced *enhanced // nil: CONNECT named no authentication method. The reading goroutine's, see exchange.go

	may    atomic.Pointer[acl.Permissions] // nil: everything. See permissions.go
	judged *judged                         // nil: there is no Options.Judge. Set at the login

	migrates bool // subscriptions begin at Options.Missed; the reading goroutine's

	since int64          // when CONNECT was accepted, Unix milliseconds; 0: it was not. The reading goroutine writes it, with mu held
	left  *store.Session // not nil: how the session is left, which was not resumed; the reading goroutine's

	// order is held from where the session's state is looked at until the store has the change that tells it, so that the log
	// has changes in the order of what they tell. It comes before mu; no completion takes it.
	order sync.Mutex

	mu        sync.Mutex
	ended     bool          // nothing more is sent
	overtaken bool          // to be ended once CONNACK was sent
	unaware   bool          // the connection has ended for the session, but the client was not told yet
	ending    Ending        // who ended the connection, and why
	expiry    uint32        // seconds the session outlives the connection
	will      *store.Will   // nil: none, or none any more
	gone      chan struct{} // see whenGone; nil until somebody waits
	scratch   []byte        // packets are encoded here

	in  incoming
	out outgoing

	subs map[string]*subscription // by filter as subscribed
}

// subscription is one entry of Client.subs.
type subscription struct {
	router.Subscription
	share          string // "$share/name/filter"; empty when not shared
	replaces       bool   // there was one with this filter, which became it
	replay         bool   // store.Subscription.Replay; Client.mu guards it
	owed           *replay
	since          int64 // store.Subscription.Since
	retainHandling byte
	history        *int64           // Unix milliseconds from which on it wants what is in the log; nil: it begins now. See history.go
	routed         []store.Position // messages at or above these positions certainly come from the tail; below, only those in between do. See lateretained.go
	between        []store.Position // retained messages from Start on and below routed that came from the tail
	missing        []store.Position // where it begins below the end of the log, until that is in the store; see rewindLocked
	moved          []*subscription  // those whose start rewindLocked has moved, until that is
}

// Packet handles one packet; see Conn.
func (c *Client) Packet(h mqtt.Header, body []byte) bool {
	if !c.live.Load() {
		return c.first(h, body)
	}
	err := h.Check(c.version)
	if err == nil {
		err = c.handle(h, body)
	}
	if err != nil {
		c.Bad(err)
		return false
	}
	return c.live.Load()
}

func (c *Client) handle(h mqtt.Header, body []byte) error {
	switch h.Type {
	case mqtt.PUBLISH:
		return c.publish(h, body)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP:
		return c.ack(h, body)
	case mqtt.SUBSCRIBE:
		return c.subscribe(h, body)
	case mqtt.UNSUBSCRIBE:
		return c.unsubscribe(h, body)
	case mqtt.PINGREQ:
		c.conn.Send(pingresp[:]) // [MQTT-3.12.4-1]
		return nil
	case mqtt.DISCONNECT:
		return c.disconnect(h, body)
	case mqtt.AUTH:
		return c.auth(h, body)
	}
	// a second CONNECT [MQTT-3.1.0-2], or a packet that only servers send
	return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "packet not allowed from a client here"}
}

// Bad ends the connection because of what the client sent [MQTT-4.8.0-1] [MQTT-4.13.1-1].
func (c *Client) Bad(err error) {
	e := &mqtt.Error{Code: mqtt.UnspecifiedError, Reason: err.Error()}
	errors.As(err, &e)
	if !c.live.Load() {
		c.report(refused, e)
		c.refuse(e.Code, e.Reason)
		return
	}
	c.report(cutOff, e)
	c.m.stats.Broken.Add(1)
	c.end(e.Code, e.Reason)
}

// end sends DISCONNECT where the version has it, and closes.
func (c *Client) end(code mqtt.ReasonCode, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked(code, reason)
}

func (c *Client) endLocked(code mqtt.ReasonCode, reason string) {
	if c.ended {
		return
	}
	if code == mqtt.SessionTakenOver {
		c.m.stats.TakenOver.Add(1)
	}
	c.ending = Ending{ByServer, code, reason}
	c.leaveTailLocked()
	c.in.wake()
	c.closeConnLocked(c.live.Swap(false))
}

// closeConnLocked closes the connection; tell: the client is told why, where its version has a way.
func (c *Client) closeConnLocked(tell bool) {
	if tell && c.version == mqtt.V5 {
		d := mqtt.Disconnect{Code: c.ending.Code}
		if c.problem {
			d.Reason = c.ending.Reason
		}
		if other := c.m.opts.ServerReference; other != "" && d.Code == mqtt.ServerShuttingDown {
			d.Code, d.ServerReference = mqtt.UseAnotherServer, other
		}
		c.sendPacketLocked(&d)
	}
	c.conn.Close()
}

// leaveTailLocked ends sending to the client. The router hands over messages until Closed, and the client takes none of them: the stored session must not
// count them as sent.
func (c *Client) leaveTailLocked() {
	c.ended = true
	if c.judged != nil {
		c.judged.stop()
	}
	c.out.cursors.Freeze(c.m.opts.Router.Done)
	c.dropHeldLocked()
	c.dropQueryLocked()
	c.releasePayloadsLocked()
}

// packet is any packet that can be encoded.
type packet interface {
	Append(dst []byte, v mqtt.Version) []byte
}

// sendPacketLocked encodes p and queues it. A client that set a Maximum Packet Size gets no larger one [MQTT-3.1.2-24]: a reason for which
// there is no room is left out. The rest fits, unless the client chose an absurd size, and then it gets nothing.
func (c *Client) sendPacketLocked(p packet) {
	b := p.Append(c.scratch[:0], c.version)
	if c.tooLarge(b) && dropReason(p) {
		b = p.Append(c.scratch[:0], c.version)
	}
	c.sendEncodedLocked(b)
}

// sendEncodedLocked queues a packet that was appended to c.scratch.
func (c *Client) sendEncodedLocked(b []byte) {
	c.keepScratch(b)
	if c.tooLarge(b) {
		c.m.stats.Dropped[DropLarge].Add(1)
		return
	}
	c.conn.Send(b)
}

func (c *Client) tooLarge(b []byte) bool { return c.clientMax != 0 && len(b) > int(c.clientMax) }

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
func (c *Client) keepScratch(b []byte) {
	if cap(b) <= 512 {
		c.scratch = b
	}
}

// MaxPacket is the largest packet that the client may send now, in bytes after the fixed header.
func (c *Client) MaxPacket() int {
	const beforeConnect = 16 << 10
	if c.live.Load() {
		return c.m.opts.Limits.MaxPacket
	}
	return min(beforeConnect, c.m.opts.Limits.MaxPacket)
}

// Connected reports whether a CONNECT was accepted and the connection has not ended.
func (c *Client) Connected() bool { return c.live.Load() }

// KeepAlive is the keep-alive interval that holds; 0 means none.
func (c *Client) KeepAlive() time.Duration { return time.Duration(c.keepAlive) * time.Second }

// KeepAliveExpired ends the connection [MQTT-3.1.2-22].
func (c *Client) KeepAliveExpired() {
	e := &mqtt.Error{
		Code: mqtt.KeepAliveTimeout, Reason: "no packet within one and a half times the keep-alive",
		Facts: []any{"keepAlive", c.KeepAlive(), "hint", "look at the device, its power and its network"},
	}
	c.report(cutOff, e)
	c.end(e.Code, e.Reason)
}

// Drained lets deliveries go on; see Conn.Full.
func (c *Client) Drained() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.m.work.schedule(c)
	c.continueDeliveryLocked()
}

// Quiet frees the memory of messages in flight, if there are none. The next message allocates it again.
func (c *Client) Quiet() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.window.Shrink()
	c.in.qos1.Shrink()
	c.in.qos2.Shrink()
	if c.in.received.Len() == 0 {
		c.in.received = inflight.Receipts{}
	}
	c.scratch, c.out.ids, c.out.matched = nil, nil, nil
}

var _ driven = (*Client)(nil)

var pingresp = [2]byte{byte(mqtt.PINGRESP) << 4, 0}

func (c *Client) disconnect(h mqtt.Header, body []byte) error {
	var d mqtt.Disconnect
	if err := d.Decode(c.version, h.Flags, body); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.HasSessionExpiry {
		if d.SessionExpiry != 0 && c.expiry == 0 { // [MQTT-3.14.2-2]
			return &mqtt.Error{Code: mqtt.ProtocolError, Reason: "DISCONNECT sets a session expiry that CONNECT did not"}
		}
		c.expiry = c.m.opts.Limits.expiry(d.SessionExpiry)
	}
	if d.Code == mqtt.Success {
		c.will = nil // [MQTT-3.14.4-3]
	}
	if !c.ended {
		c.ending = Ending{ByClient, d.Code, d.Reason}
	}
	c.leaveTailLocked()
	c.live.Store(false)
	c.in.wake()
	c.conn.Close() // [MQTT-3.14.4-1] is the client's; the server closes if it does not
	return nil
}

// incoming is what is under way from the client; Client.mu guards it.
type incoming struct {
	count          atomic.Int64 // PUBLISH packets of this connection
	qos1, qos2     inflight.Ring
	received       inflight.Receipts         // QoS 2 messages not yet released
	stored         map[uint16]store.Position // where messages are that are not acknowledged yet; nil: the client did not ask, see stored.go
	resumed        map[uint16]bool           // those of them that an earlier connection began
	aliases        []string                  // topic of alias i+1
	lastTopic      string                    // the reading goroutine's
	checked        string                    // the last topic that checkTopic had nothing against; the reading goroutine's
	due            time.Time                 // when all that the client has published would have come at the rate that is allowed; the reading goroutine's
	heldBack       bool                      // the client has been throttled; only the reader goroutine uses it
	throttledUntil atomic.Int64              // Unix nanoseconds until which packets may be waiting for the rate limit
	flushing       atomic.Bool               // it was taken over, and the rate limit is off until it ends
	unpaced        time.Duration             // cost of the messages that due does not count yet; the reading goroutine's
	allowed        string                    // the last topic that allowedBy lets it publish to; the reading goroutine's
	allowedBy      *acl.Permissions
	space          sync.Cond // a reader waits for room in the rings
}

// forget ends the receipt of packet id.
func (in *incoming) forget(id uint16) {
	in.received.Remove(id)
	delete(in.resumed, id)
}

// sent is how much of the Receive Maximum the client has used up in this connection [MQTT-4.9.0-1].
func (in *incoming) sent() int { return in.qos1.Len() + in.received.Len() - len(in.resumed) }

func (in *incoming) wake() {
	if in.space.L != nil {
		in.space.Broadcast()
	}
}
