package session

import (
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// quiet is how long a test waits to confirm that nothing arrives. Unlike synctest.Wait, it also
// covers the packets that timers send.
const quiet = 10 * tickInterval

// tickInterval is the period of the housekeeping (Limits.ProgressInterval).
const tickInterval = 10 * time.Millisecond

// raceWithTick sleeps until the instant of the next housekeeping, which then runs concurrently with
// the caller's next steps. Without it, no timer fires for as long as a test keeps the broker busy.
// The broker must have started at a multiple of tickInterval, such as the beginning of the test,
// and the test must have called testutil.AllowRaces.
func raceWithTick() { testutil.WaitUntil(time.Now().Truncate(tickInterval).Add(tickInterval)) }

// onRealClock lets a broker run outside synctest.Test. It is for tests in which a goroutine waits
// for a mutex or may spin, both of which stop the fake clock. They must assert no duration.
func onRealClock(b *broker) { b.realClock = true }

// broker is a Manager on a real embedded store. Its clients call it directly, without a network.
type broker struct {
	ordered    []string // Options.OrderedGroups
	queued     []string // local.Options.Queued
	beforeSync func()   // called before each sync of the log; may be nil

	t               testing.TB
	fs              *vfs.MemFS
	store           *local.Store
	m               *Manager
	caps            Capabilities
	limits          Limits
	refusals        sync.Map // by client ID, the code of the last refused CONNECT
	pressure        memory.Pressure
	hasRoomFor      func([]byte, bool) bool
	grace           time.Duration // Options.WillGrace
	noGrace         bool          // local.Options.NoWillGrace
	retains         bool          // use the store's default retention time
	clock           *clock
	realClock       bool   // see onRealClock
	serverReference string // Options.ServerReference
	auth            auth.Authenticator
	event           func(*Event)
	reserved        string
	p2p             bool
	rules           *acl.Rules
	chains          map[string]*auth.Chain
	closeDenied     bool // Options.CloseDenied
	authorizer      auth.Authorizer

	reauthorizeInterval time.Duration
	checkDeliveries     bool
	showPublishersTo    []string
	fullAbove           int             // if not 0, a payload of this size fills the connection
	onSend              func(mqtt.Type) // called for each packet to a client; may be nil
	missed              func(client, filter string) []store.Position
	unacked             func(client string) []store.Position
	savePositions       func(client string, filters []string, cursor, open []store.Position)
	log                 *slog.Logger // nil discards the log
	// if not nil, wraps the store that the Manager uses
	wrap func(store.Store) store.Store
	open sync.WaitGroup // connections whose end has not been stored yet
}

// clock is the broker's time of day, which advances only when a test moves it. It is separate from
// the clock of the timers, so that a test can skip days without running their housekeeping.
type clock struct {
	ms      atomic.Int64
	started time.Time // see runningClock
}

func newClock() *clock {
	c := &clock{}
	c.ms.Store(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli())
	return c
}

// runningClock makes the broker's clock advance with the timers, for tests that wait for them.
func runningClock(b *broker) { b.clock.started = time.Now() }

func (c *clock) now() time.Time {
	now := time.UnixMilli(c.ms.Load())
	if c.started.IsZero() {
		return now
	}
	return now.Add(time.Since(c.started))
}

func (c *clock) move(by time.Duration) { c.ms.Add(by.Milliseconds()) }

type everybody struct{}

func (everybody) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Principal: r.Username}, auth.Allowed
}

func newBroker(t testing.TB, change ...func(*broker)) *broker {
	t.Helper()
	b := &broker{
		t: t, fs: vfs.NewCrashableMem(), clock: newClock(), auth: everybody{}, limits: Limits{ProgressInterval: tickInterval},
	}
	for _, f := range change {
		f(b)
	}
	if !b.realClock {
		testutil.RequireFakeClock(t)
	}
	b.start()
	t.Cleanup(func() { b.stop() })
	return b
}

func (b *broker) start() {
	b.t.Helper()
	log := b.log
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if os.Getenv("SESSION_LOG") != "" {
		log = slog.Default()
	}
	o := local.Options{
		Dir: "data", FS: b.fs, DiskReserve: -1, RetentionTime: -1, Clock: b.clock.now, Logger: log,
		DropWills: !b.caps.Will, NoWillGrace: b.noGrace, LendBytes: store.MaxLentPayload, Queued: store.NewQueuedTopics(b.queued),
	}
	if b.beforeSync != nil {
		o.FS = errorfs.Wrap(b.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData && !strings.Contains(op.Path, local.ViewDir) {
				b.beforeSync()
			}
			return nil
		}))
	}
	if b.retains {
		o.RetentionTime, o.CheckInterval = 0, time.Millisecond
	}
	st, err := local.Open(o)
	if err != nil {
		b.t.Fatal(err)
	}
	seen := newManyQueues(st)
	if b.wrap != nil {
		seen = b.wrap(seen)
	}
	m, err := New(Options{
		Store: seen, Router: router.New(), Auth: b.auth, Log: log, Capabilities: b.caps, Limits: b.limits,
		Now: b.clock.now, Event: b.event, Reserved: b.reserved, P2P: b.p2p, Rules: b.rules, Authorizer: b.authorizer,
		ReauthorizeInterval: b.reauthorizeInterval, CheckDeliveries: b.checkDeliveries, CloseDenied: b.closeDenied, Missed: b.missed,
		Unacknowledged: b.unacked, SavePositions: b.savePositions, WillGrace: b.grace,
		ServerReference: func() string { return b.serverReference },
		Chains:          b.chains, Memory: &b.pressure, HasRoomFor: b.hasRoomFor, OrderedGroups: b.ordered,
		ShowPublishersTo: b.showPublishersTo,
		Report: func(r *Report) {
			if r.What == ReportRefused {
				b.refusals.Store(r.Client, r.Error.Code)
			}
		},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.store, b.m = st, m
	testutil.Settle(b.t)
}

// stop shuts the broker down gracefully. It is idempotent.
func (b *broker) stop() {
	if b.m == nil {
		return
	}
	b.m.Disconnect(b.t.Context(), 0)
	b.open.Wait()
	if err := b.m.Close(b.t.Context()); err != nil && b.t.Context().Err() == nil {
		b.t.Error(err)
	}
	if err := b.store.Close(); err != nil {
		b.t.Error(err)
	}
	if active, idle := b.m.active.appendTo(nil); b.m.Connected() == 0 && (len(active) > 0 || idle != Snapshot{}) {
		b.t.Errorf("without clients, %d are active, and the idle ones add up to %+v", len(active), idle)
	}
	if held, payloads := b.m.heldQoS0.Load(), b.m.CatchUpBytes(); b.m.Connected() == 0 && (held != 0 || payloads != 0) {
		b.t.Errorf("without clients, %d bytes of QoS 0 messages and %d bytes of payloads are charged", held, payloads)
	}
	b.m = nil
}

// crash simulates a power loss by restarting the broker with only the data that was synced.
func (b *broker) crash() {
	b.t.Helper()
	left := b.fs.CrashClone(vfs.CrashCloneCfg{})
	b.stop()
	b.fs = left
	b.start()
}

func (b *broker) restart() {
	b.t.Helper()
	b.stop()
	b.start()
}

// client is the test's end of a connection.
type client struct {
	t       testing.TB
	b       *broker
	c       *Client
	version mqtt.Version
	got     chan *received
	ahead   []*received // packets that were set aside; they are read before those in got
	full    atomic.Bool
	left    atomic.Bool // the client has closed its socket
	closed  chan struct{}
	once    sync.Once
	unread  chan struct{} // closed when the session stops reading
	stop    sync.Once
	driving turn // serializes calls, like the server's reader goroutine
}

// turn is a lock with capacity one. Unlike the wait for a sync.Mutex, the wait for it counts as
// idle, so a test can take further steps while it holds the lock.
type turn chan struct{}

func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

// received is one packet from the broker.
type received struct {
	h    mqtt.Header
	body []byte
}

// Send implements Conn.
func (cl *client) Send(b []byte) { cl.take(append([]byte(nil), b...)) }

// SendPublish implements Conn.
func (cl *client) SendPublish(header, payload []byte) {
	if n := cl.b.fullAbove; n > 0 && len(payload) >= n {
		cl.full.Store(true)
	}
	cl.take(append(append([]byte(nil), header...), payload...))
}

func (cl *client) take(b []byte) {
	h, n, err := mqtt.ParseHeader(b)
	if err != nil || n == 0 || len(b) != n+h.Length {
		cl.t.Errorf("the session sent an incomplete packet: % x (%v)", b, err)
		return
	}
	if cl.b.onSend != nil {
		cl.b.onSend(h.Type)
	}
	select {
	case <-cl.closed: // as the server does
		return
	default:
	}
	select {
	case cl.got <- &received{h, b[n:]}:
	default:
		cl.t.Error("the client's buffer is full because the test is not reading")
	}
}

// Full implements Conn.
func (cl *client) Full() bool { return cl.full.Load() }

// Congested implements Conn.
func (cl *client) Congested() bool { return cl.full.Load() }

// StopReading implements Conn.
func (cl *client) StopReading() { cl.stop.Do(func() { close(cl.unread) }) }

// Waits implements Conn.
func (cl *client) Waits() {}

// ReadAhead implements Conn.
func (cl *client) ReadAhead() {}

// Gone implements Conn.
func (cl *client) Gone() bool { return cl.left.Load() }

// Close implements Conn.
func (cl *client) Close() {
	cl.StopReading()
	cl.once.Do(func() { close(cl.closed) })
}

// maxUnread is the number of packets that a client can leave unread. Every connection allocates a
// buffer of this size, so a larger value slows down all tests.
const maxUnread = 4096

// dial opens a connection without sending CONNECT.
func (b *broker) dial(v mqtt.Version) *client {
	cl := &client{
		t: b.t, b: b, version: v, got: make(chan *received, maxUnread), closed: make(chan struct{}), unread: make(chan struct{}),
		driving: make(turn, 1),
	}
	cl.c = b.m.Accept(cl, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:1"), Listener: "tcp"})
	b.open.Go(func() {
		<-cl.unread
		cl.driving.Lock()
		defer cl.driving.Unlock()
		cl.c.Closed("test")
		<-cl.c.whenGone()
	})
	b.t.Cleanup(cl.Close)
	return cl
}

// packet encodes p and passes it to the session.
func (cl *client) packet(p packet) { cl.bytes(p.Append(nil, cl.version)) }

func (cl *client) bytes(b []byte) {
	cl.t.Helper()
	h, n, err := mqtt.ParseHeader(b)
	if err != nil || n == 0 {
		cl.t.Fatalf("the test sent an invalid packet: % x: %v", b, err)
	}
	testutil.Settle(cl.t) // the timers that expired at the end of a sleep may still be running
	defer testutil.Settle(cl.t)
	cl.driving.Lock()
	defer cl.driving.Unlock()
	if !cl.c.Packet(h, b[n:]) {
		cl.Close()
	}
}

// next waits for a packet of type t and decodes it into p.
func (cl *client) next(t mqtt.Type, p interface {
	Decode(mqtt.Version, byte, []byte) error
},
) {
	cl.t.Helper()
	r := cl.packetOf(t)
	if r.h.Type != t {
		cl.t.Fatalf("got %v % x, want %v", r.h.Type, r.body, t)
	}
	if err := p.Decode(cl.version, r.h.Flags, r.body); err != nil {
		cl.t.Fatalf("%v % x: %v", t, r.body, err)
	}
}

// packetOf returns the next packet of any type. t is only used in the timeout message.
func (cl *client) packetOf(t mqtt.Type) (r *received) {
	cl.t.Helper()
	if len(cl.ahead) > 0 {
		r, cl.ahead = cl.ahead[0], cl.ahead[1:]
		return r
	}
	select {
	case r = <-cl.got:
	case <-time.After(testutil.Timeout):
		cl.t.Fatalf("timed out waiting for %v", t)
	}
	testutil.Settle(cl.t)
	return r
}

// nothing fails the test if a packet arrives within the quiet period.
func (cl *client) nothing() {
	cl.t.Helper()
	if len(cl.ahead) > 0 {
		cl.t.Fatalf("got %v % x, want nothing", cl.ahead[0].h.Type, cl.ahead[0].body)
	}
	select {
	case r := <-cl.got:
		cl.t.Fatalf("got %v % x, want nothing", r.h.Type, r.body)
	case <-time.After(quiet):
	}
	testutil.Settle(cl.t)
}

func (cl *client) wantClosed() {
	cl.t.Helper()
	select {
	case <-cl.closed:
	case <-time.After(testutil.Timeout):
		cl.t.Fatal("the connection was not closed")
	}
	testutil.Settle(cl.t)
}

// gone closes the connection without DISCONNECT, and waits until the disconnect has been stored.
func (cl *client) gone() {
	cl.t.Helper()
	cl.Close()
	select {
	case <-cl.c.whenGone():
	case <-time.After(testutil.Timeout):
		cl.t.Fatal("timed out waiting for the end of the connection to be stored")
	}
	testutil.Settle(cl.t)
}

// connect connects a client, and fails the test if it is refused.
func (b *broker) connect(v mqtt.Version, id string, change ...func(*mqtt.Connect)) (*client, *mqtt.Connack) {
	b.t.Helper()
	cl, ack := b.tryConnect(v, id, change...)
	if ack.Code != mqtt.Success {
		b.t.Fatalf("CONNECT of %s: %v %s", id, ack.Code, ack.Reason)
	}
	return cl, ack
}

func (b *broker) tryConnect(v mqtt.Version, id string, change ...func(*mqtt.Connect)) (*client, *mqtt.Connack) {
	b.t.Helper()
	cl := b.dial(v)
	p := &mqtt.Connect{Version: v, CleanStart: true, ClientID: []byte(id), ReceiveMaximum: 65535, RequestProblem: true}
	for _, f := range change {
		f(p)
	}
	cl.packet(p)
	return cl, cl.connack()
}

// connack returns the answer to a CONNECT. A temporary refusal must only close the connection, so
// the result then has the code that the broker has reported.
func (cl *client) connack() *mqtt.Connack {
	cl.t.Helper()
	ack := &mqtt.Connack{}
	select {
	case r := <-cl.got:
		cl.ahead = append(cl.ahead, r)
	case <-cl.closed:
	case <-time.After(testutil.Timeout):
		cl.t.Fatal("the CONNECT was neither answered nor closed")
	}
	testutil.Settle(cl.t)
	if len(cl.ahead)+len(cl.got) > 0 {
		cl.next(mqtt.CONNACK, ack)
		return ack
	}

	code, _ := cl.b.refusals.Load(cl.c.id)
	ack.Code, _ = code.(mqtt.ReasonCode)
	if !isTemporary(ack.Code) {
		cl.t.Fatalf("the connection was closed without a CONNACK, for the cause %v", code)
	}
	return ack
}

// keep modifies a CONNECT so that it requests a persistent session and resumes any existing one.
func keep(p *mqtt.Connect) {
	p.CleanStart = false
	if p.Version == mqtt.V5 {
		p.SessionExpiry = 3600
	}
}

func (cl *client) subscribe(filter string, qos byte, change ...func(*mqtt.SubscribeFilter)) mqtt.ReasonCode {
	cl.t.Helper()
	f := mqtt.SubscribeFilter{Filter: []byte(filter), QoS: qos}
	for _, c := range change {
		c(&f)
	}
	cl.packet(&mqtt.Subscribe{PacketID: 77, Filters: []mqtt.SubscribeFilter{f}})
	var ack mqtt.Suback
	ack.Type = mqtt.SUBACK
	cl.next(mqtt.SUBACK, &ack)
	if ack.PacketID != 77 || len(ack.Codes) != 1 {
		cl.t.Fatalf("SUBACK %+v", ack)
	}
	return ack.Codes[0]
}

func (cl *client) publish(topic, payload string, qos byte, id uint16, change ...func(*mqtt.Publish)) {
	cl.t.Helper()
	p := &mqtt.Publish{QoS: qos, Topic: []byte(topic), Payload: []byte(payload), PacketID: id}
	for _, c := range change {
		c(p)
	}
	cl.packet(p)
}

// wantPublish waits for a PUBLISH and checks its topic, payload and QoS.
func (cl *client) wantPublish(topic, payload string, qos byte) *mqtt.Publish {
	cl.t.Helper()
	p := &mqtt.Publish{}
	cl.next(mqtt.PUBLISH, p)
	if string(p.Topic) != topic || string(p.Payload) != payload || p.QoS != qos {
		cl.t.Fatalf("PUBLISH %q %q QoS %d, want %q %q QoS %d", p.Topic, p.Payload, p.QoS, topic, payload, qos)
	}
	return p
}

func (cl *client) ack(t mqtt.Type, id uint16) { cl.packet(&mqtt.Ack{Type: t, PacketID: id}) }

func (cl *client) wantAck(t mqtt.Type, id uint16, code mqtt.ReasonCode) {
	cl.t.Helper()
	a := &mqtt.Ack{Type: t}
	cl.next(t, a)
	if a.PacketID != id || a.Code != code {
		cl.t.Fatalf("%v %d %v, want %d %v", t, a.PacketID, a.Code, id, code)
	}
}

// wantDisconnect requires that the broker ends the connection with the given code. A temporary one
// must not be sent.
func (cl *client) wantDisconnect(code mqtt.ReasonCode) {
	cl.t.Helper()
	if isTemporary(code) {
		cl.wantOnlyClose()
		cl.c.mu.Lock()
		defer cl.c.mu.Unlock()
		if cl.c.ending.Code != code {
			cl.t.Fatalf("the connection ended with %+v, want %v", cl.c.ending, code)
		}
		return
	}
	d := &mqtt.Disconnect{}
	cl.next(mqtt.DISCONNECT, d)
	if d.Code != code {
		cl.t.Fatalf("DISCONNECT %v (%s), want %v", d.Code, d.Reason, code)
	}
	cl.wantClosed()
}

var _ store.Store = (*local.Store)(nil)
