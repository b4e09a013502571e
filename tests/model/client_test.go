package model

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// A client is a correct MQTT client that records what it does and sees. It has no goroutine,
// because the world polls it.
type client struct {
	*device
	w *world

	neverReturns bool // only the step connect connects it

	user            string // differs from the name until a client with a former user gets its own
	seenUserChanges int    // see followEnrollments

	session   *session // nil if the client has none
	mustClean bool     // the broker may hold a session that the client has given up
	requests  []*request
	received  map[uint16]string // the incoming QoS 2 messages that await PUBREL, by packet ID

	conn     *connection // nil while offline
	node     *process    // the one that it connected to last
	socket   *memnet.Socket
	input    []byte
	stalled  instant // since when the client has not been reading, or never
	muted    bool    // it reads, but withholds its acknowledgments
	withheld []*mqtt.Ack
	unsent   []*mqtt.Ack // what it withheld when its last connection ended
	fuse     fuse
	meter    meter

	withheldSince instant
	unanswered    int // the QoS 1 and 2 deliveries that the broker certainly sees as in flight
}

// A request is a packet that awaits its acknowledgment.
type request struct {
	id          uint16
	message     *message
	released    bool // PUBREC has arrived
	oversized   bool // a PUBLISH that the broker has to skip
	subscribe   *subscription
	unsubscribe []*subscription
}

// A fuse cuts a connection at a chosen packet, counting both directions.
type fuse struct {
	packets int  // 0 if it is not armed
	before  bool // the last packet is lost
}

func newFuse(s step) fuse { return fuse{max(s.number("packet"), 1), s.has("before")} }

// pass calls transmit unless the packet is lost, and reports whether the connection survives.
func (f *fuse) pass(transmit func()) bool {
	blows := f.packets == 1
	f.packets = max(f.packets-1, 0)
	if !blows || !f.before {
		transmit()
	}
	return !blows
}

func (c *client) send(p wire.Packet) {
	if c.conn != nil && !c.fuse.pass(func() {
		c.w.tracePacket(c, "sends", p)
		c.endHandover(p)
		c.socket.Push(p.Append(nil, c.version))
	}) {
		c.hangUp(lost)
	}
}

// connect opens a connection and waits for CONNACK. An existing connection stays open until then,
// so that the broker has to take it over.
func (c *client) connect(s step) {
	if old, socket := c.conn, c.socket; old != nil {
		c.abandon(lost)
		defer func() { _ = socket.Close(); old.ended.to = c.w.now() }()
	}
	c.node = c.w.brokerOf(c.site).node(s)
	c.socket = c.w.host.Connect(c.node.port)
	if c.socket == nil {
		return
	}
	if s.has("own") {
		c.user = c.name
	}
	if c.stored {
		c.followEnrollments()
	}
	if s.has("clean") || c.expiry == 0 {
		c.giveUpSession()
	} else if c.session != nil && c.session.expiry == 0 {
		c.giveUpSession()
		c.mustClean = false // a clean MQTT 3 session has ended with its connection
	}
	conn := &connection{opened: since(c.w.now()), ended: at(never), resumes: c.session, node: c.node.current, clean: c.mustClean}
	c.conn, c.connections = conn, append(c.connections, conn)
	p := &mqtt.Connect{
		Version: c.version, ClientID: []byte(c.name), CleanStart: conn.clean, SessionExpiry: wholeSeconds(c.expiry),
		HasUsername: c.user != "", Username: []byte(c.user), HasPassword: c.user != "", Password: []byte(password), RequestProblem: true,
		ReceiveMaximum: uint16(cmp.Or(c.window, 65535)), MaximumPacketSize: uint32(c.maxPacket),
	}
	if c.stored {
		conn.login = &login{user: c.name, password: c.w.passwordsOf(c.name)[0], node: &c.node.machine}
		p.Password = []byte(conn.login.password)
	}
	if s.has("will") {
		m := c.w.newMessage(c.device, s)
		m.willOf, m.users, conn.will = conn, []string{c.user}, m
		if c.version != mqtt.V5 {
			m.delay = 0
		}
		p.HasWill = true
		p.Will = mqtt.Will{Topic: []byte(m.topic), Payload: m.payload(), QoS: m.qos, Retain: m.retain, Delay: wholeSeconds(m.delay)}
	}
	if s.has("early") {
		c.send(pipelined{p, c.unsent})
	} else {
		c.send(p)
	}
	c.w.await(c.name+"'s CONNECT", func() bool { return c.conn == nil || conn.connack != nil })
	if conn.session == nil {
		conn.opened.end(c.w.now())
		// If the session had expired, this CONNECT may have replaced it with an empty one.
		if c.session != nil && c.session.mayExpire() <= c.w.now()+c.site.grace() {
			c.giveUpSession()
		}
		c.w.sleep(pause) // keeps this CONNECT from overtaking the next one
	}
}

// pipelined is a CONNECT that shares its write with acknowledgments.
type pipelined struct {
	connect *mqtt.Connect
	acks    []*mqtt.Ack
}

// Append implements wire.Packet.
func (p pipelined) Append(b []byte, v mqtt.Version) []byte {
	b = p.connect.Append(b, v)
	for _, a := range p.acks {
		b = a.Append(b, v)
	}
	return b
}

// online connects if necessary, and reports whether the client is connected.
func (c *client) online() bool {
	if c.conn == nil && !c.neverReturns {
		c.connect(step{"connect"})
	}
	return c.conn != nil
}

func (c *client) disconnect() {
	if c.conn != nil && c.fuse.packets == 1 && !c.fuse.before {
		c.fuse = fuse{} // the connection ends after this packet anyway
	}
	c.send(&mqtt.Disconnect{})
	c.hangUp(disconnected)
}

func (c *client) hangUp(how ending) {
	if c.conn != nil {
		_ = c.socket.Close()
		c.abandon(how)
	}
}

// abandon forgets the connection without closing it.
func (c *client) abandon(how ending) {
	c.w.tracef("%s is offline", c.name)
	c.conn.ended, c.conn.ending = span{min(c.stalled, c.w.now()), c.w.now()}, how
	c.absences = append(c.absences, since(c.w.now()))
	c.unsent = c.withheld
	c.conn, c.input, c.stalled, c.muted, c.withheld = nil, nil, never, false, nil
	c.requests = slices.DeleteFunc(c.requests, func(r *request) bool { return r.message == nil })
}

// giveUpSession discards the client's side of the session.
func (c *client) giveUpSession() {
	if c.session != nil {
		for _, sub := range c.session.subscriptions {
			sub.certain.end(min(c.w.now(), c.session.mayExpire()))
		}
	}
	c.session, c.mustClean, c.requests, c.received = nil, true, nil, map[uint16]string{}
}

func (c *client) stall(s step) {
	c.absences = append(c.absences, since(c.w.now()))
	if s.has("reading") {
		c.stalled = min(c.stalled, c.w.now())
	} else {
		c.muted = true
	}
}

func (c *client) resume() {
	withheld := c.withheld
	c.muted, c.withheld = false, nil
	for _, p := range withheld {
		c.send(p)
	}
	for c.stalled != never && c.read() {
		c.w.settle()
	}
	c.stalled = never
	if c.conn != nil {
		c.absences.end(c.w.now())
	}
}

// begin gives r the lowest free packet ID, which exposes a broker that remembers an ID too long.
func (c *client) begin(r *request) *request {
	for r.id = 1; c.findRequest(r.id) >= 0; r.id++ {
	}
	c.requests = append(c.requests, r)
	return r
}

func (c *client) findRequest(id uint16) int {
	return slices.IndexFunc(c.requests, func(r *request) bool { return r.id == id })
}

func (c *client) publish(s step) {
	if !c.online() {
		c.w.skip("the client cannot connect")
	}
	if s.has("oversized") {
		c.sendOversized(s)
	}
	for i := 0; i < max(s.number("count"), 1) && c.conn != nil; i++ {
		r := &request{message: c.w.newMessage(c.device, s)}
		if s.has("mixed") {
			r.message.qos = byte((s.number("qos") + 2*i) % 3)
		}
		r.message.via = c.conn
		if r.message.qos > 0 {
			c.begin(r)
		}
		c.transmit(r)
		if s.has("paced") {
			c.w.sleep(2 * pause)
		}
	}
}

func (c *client) transmit(r *request) {
	if r.released {
		c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: r.id})
		return
	}
	m := r.message
	m.copies, m.sent.to, m.users = m.copies+1, c.w.now(), append(m.users, c.user)
	c.send(&mqtt.Publish{
		Topic: []byte(m.address()), Payload: m.payload(), QoS: m.qos, Retain: m.retain, PacketID: r.id, Dup: m.copies > 1,
		HasMessageExpiry: m.expiry > 0, MessageExpiry: wholeSeconds(m.expiry), CorrelationData: m.correlation,
		User: c.w.forgedProperties(),
	})
}

// filterOf returns the filter of a step, with and without its group.
func filterOf(s step) (name, filter string) {
	filter = cmp.Or(s.text("filter"), "#")
	if group := s.text("group"); group != "" {
		return "$share/" + group + "/" + filter, filter
	}
	return filter, filter
}

func (c *client) subscribe(s step) {
	if !c.online() {
		c.w.skip("the client cannot connect")
		return
	}
	now := c.w.now()
	sub := &subscription{
		session: c.session, via: c.conn, qos: byte(s.number("qos")), requested: since(now), possible: since(now), certain: at(never),
	}
	sub.name, sub.filter = filterOf(s)
	sub.id = crc32.ChecksumIEEE([]byte(sub.name))>>8 + 1
	p := &mqtt.Subscribe{
		PacketID: c.begin(&request{subscribe: sub}).id, SubscriptionID: sub.id,
		Filters: []mqtt.SubscribeFilter{{Filter: []byte(sub.name), QoS: sub.qos, NoLocal: c.noLocal && !sub.shared()}},
	}
	if s.number("replay") > 0 && c.version == mqtt.V5 && sub.qos > 0 && !sub.shared() {
		sub.replay = s.seconds("replay")
		p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte(c.node.timeAgo(s, sub.replay))}}
	}
	if c.w.asksForPublishers(c.device) {
		p.User = append(p.User, mqtt.UserProperty{Key: []byte("rocketmqtt-publisher"), Value: []byte("1")})
	}
	for _, old := range c.subscriptionsNamed(sub.name) {
		// An identical subscription must not interrupt the flow of messages [MQTT-3.8.4-4].
		sub.renews = true
		sub.inherit(old.inherits)
		if old.qos != sub.qos {
			old.certain.end(now)
		}
		if old.qos > 0 && sub.qos == 0 {
			old.handOverBacklog()
		}
	}
	c.session.subscriptions = append(c.session.subscriptions, sub)
	c.send(p)
}

func (c *client) unsubscribe(s step) {
	if !c.online() {
		c.w.skip("the client cannot connect")
		return
	}
	name, _ := filterOf(s)
	r := c.begin(&request{unsubscribe: c.subscriptionsNamed(name)})
	for _, sub := range r.unsubscribe {
		sub.unsubscribed = sub.unsubscribed || sub.certain.to == never
		sub.certain.end(c.w.now())
		sub.handOverBacklog()
	}
	c.send(&mqtt.Unsubscribe{PacketID: r.id, Filters: [][]byte{[]byte(name)}})
}

// handOverBacklog records that the session's other subscriptions may inherit the backlog of s.
func (s *subscription) handOverBacklog() {
	for _, heir := range s.session.subscriptions {
		if s.hasBacklog() && heir.hasBacklog() && heir.name != s.name && heir.possible.to == never {
			heir.inherit(s.inherits)
			heir.inherit([]*subscription{s})
		}
	}
}

func (c *client) subscriptionsNamed(name string) []*subscription {
	return where(c.session.subscriptions, func(s *subscription) bool { return s.name == name && s.possible.to == never })
}

// address returns the topic name that the publisher sends.
func (m *message) address() string {
	if m.delayed() {
		return fmt.Sprintf("$delayed/%d/%s", wholeSeconds(m.delay), m.topic)
	}
	return m.topic
}

// payload returns the message's ID, followed by noise that the store cannot compress.
func (m *message) payload() []byte {
	return bytes.Join([][]byte{m.label(), noise()[m.id:][:m.size]}, nil)[:m.size]
}

func (m *message) label() []byte { return fmt.Appendf(nil, "%0*d", idDigits, m.id) }

func wholeSeconds(d time.Duration) uint32 { return uint32(d / time.Second) }
