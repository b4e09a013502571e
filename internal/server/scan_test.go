package server

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (s *Server) openConns() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.conns)
}

// tickAll is the reference for Server.tick. It visits every connection, whether it is due or not.
func (s *Server) tickAll() {
	now := s.clock.Add(1)
	s.tickLanes(now)
	for _, c := range s.openConns() {
		c.checkDeadlines(&visit{now: now})
	}
}

// faultyLink is the server's end of a simulated socket.
type faultyLink struct {
	net.Conn
	isBroken, isClosed atomic.Bool
	pings              atomic.Int64
	room               chan struct{} // a Write waits for a value, or for Close
}

func (l *faultyLink) Write(b []byte) (int, error) {
	<-l.room
	if l.isBroken.Load() || l.isClosed.Load() {
		return 0, errors.New("broken link")
	}
	if b[0] == 0x80|byte(ws.OpPing) {
		l.pings.Add(1)
	}
	return len(b), nil
}

func (l *faultyLink) Close() error {
	if !l.isClosed.Swap(true) {
		close(l.room)
	}
	return l.Conn.Close()
}

// simClient is a simulated client, together with the server's Client for it.
type simClient struct {
	*recorder
	c        *conn
	link     *faultyLink
	input    chan []byte
	resume   chan struct{} // ends the handling of a PUBLISH
	isOpen   bool
	isDeaf   bool // it does not read its output
	isMidway bool // it has sent the first byte of a packet

	storeWaits atomic.Int32 // the number of timeouts that the store excuses
}

// ConnectExpired runs on its own goroutine. It sleeps so that it does not race with the tick.
func (d *simClient) ConnectExpired() bool {
	time.Sleep(time.Millisecond)
	return d.storeWaits.Add(-1) >= 0
}

func (d *simClient) AwaitsDisk() bool   { return d.storeWaits.Add(-1) >= 0 }
func (d *simClient) ID() string         { return "device" }
func (d *simClient) DelaysOthers() bool { return d.keepAlive == 0 }

type simHandler map[session.Conn]*simClient

func (h simHandler) Accept(c session.Conn, _ session.Peer) Client { return h[c] }

func newSimClient(t *testing.T, s *Server, rnd *rand.Rand) *simClient {
	ours, theirs := net.Pipe()
	d := &simClient{
		link: &faultyLink{Conn: ours, room: make(chan struct{})}, input: make(chan []byte, 1000), resume: make(chan struct{}),
	}
	d.c = (&listener{s: s, kind: TCP}).admit(d.link)
	d.recorder = &recorder{
		t: t, conn: d.c, maxPacket: 1 << 20, closed: make(chan string, 1), keepAlive: time.Duration(rnd.IntN(4)) * 15 * time.Hour,
		packet: func(r *recorder, h mqtt.Header, _ []byte) bool {
			if h.Type == mqtt.PUBLISH {
				<-d.resume
			}
			return r.answer(h)
		},
	}
	d.storeWaits.Store(rnd.Int32N(3))
	if rnd.IntN(3) == 0 {
		d.c.stream = &wsStream{c: d.c, inner: &d.c.sock, pings: true}
	}
	s.opts.Handler.(simHandler)[d.c] = d
	go func() {
		defer theirs.Close()
		for b := range d.input {
			_, _ = theirs.Write(b) // fails once the server has closed the link
		}
	}()
	return d
}

func (d *simClient) send(b []byte) {
	if _, ok := d.c.stream.(*wsStream); ok {
		b = append([]byte{0x82, 0x80 | byte(len(b)), 0, 0, 0, 0}, b...)
	}
	d.input <- b
}

// act takes the device one step further, or causes the event with the given number.
func (d *simClient) act(event int) {
	switch {
	case d.link.isClosed.Load():
	case !d.isOpen:
		d.isOpen = d.c.s.startConn(d.c)
	case !d.Connected():
		d.send(connect)
	case event == 0:
		d.c.Close()
	case event == 1:
		d.c.StopReading()
	case event == 2:
		d.link.isBroken.Store(true)
	case event < 6:
		d.isDeaf = !d.isDeaf
	case event < 9:
		d.c.Send([]byte("small"))
	case event < 11:
		d.c.Send(make([]byte, 2*lowMemoryHighWater))
	case event < 14:
		select {
		case d.resume <- struct{}{}:
		default:
		}
	case d.isMidway:
		d.isMidway = false
		d.send(pingreq[1:])
	case event < 16:
		d.isMidway = true
		d.send(pingreq[:1])
	case event == 16:
		d.send(frame(mqtt.PUBLISH, 0, nil))
	case event < 20:
		d.send(frame(mqtt.PUBACK, 0, nil)) // input without output
	default:
		d.send(pingreq)
	}
}

// settle lets the server finish whatever it can do without a tick.
func (d *simClient) settle() {
	for synctest.Wait(); !d.isDeaf && !d.link.isClosed.Load(); synctest.Wait() {
		select {
		case d.link.room <- struct{}{}:
		default:
			return
		}
	}
}

func (d *simClient) state() string {
	d.c.mu.Lock()
	defer d.c.mu.Unlock()
	return fmt.Sprintf("quiet %d, pings %d, store waits %d, closed %t, reason %q",
		d.quiet.Load(), d.link.pings.Load(), d.storeWaits.Load(), d.link.isClosed.Load(), d.c.reason)
}

// simulateDevices returns every change in the state of some random devices, with its tick.
func simulateDevices(t *testing.T, seed uint64, tick func(*Server)) (history []string) {
	synctest.Test(t, func(t *testing.T) {
		// A tick stands for an hour, so that the timeouts are easy to read.
		s, err := New(Options{
			Handler: simHandler{}, Log: slog.New(slog.DiscardHandler), HighWater: lowMemoryHighWater, tick: time.Hour,
			ConnectTimeout: 25 * time.Hour, PacketTimeout: 17 * time.Hour, WriteTimeout: 19 * time.Hour, CloseTimeout: 7 * time.Hour,
			Linger: 3 * time.Hour, WebSocketPing: 13 * time.Hour, quiet: 5 * time.Hour, stall: 5 * time.Hour,
		})
		testutil.Must(t, err)
		rnd := rand.New(rand.NewPCG(seed, 0))
		var devices []*simClient
		states := map[*simClient]string{}
		for now := range 400 {
			if now < 300 && now%3 == 0 {
				devices = append(devices, newSimClient(t, s, rnd))
			}
			for _, d := range devices {
				if event := rnd.IntN(300); event < 25 {
					d.act(event)
					d.settle()
				}
			}
			tick(s)
			time.Sleep(time.Second)
			for i, d := range devices {
				d.settle()
				if state := d.state(); state != states[d] {
					states[d] = state
					history = append(history, fmt.Sprintf("tick %d, device %d: %s", now, i, state))
				}
			}
		}

		for _, d := range devices {
			close(d.input)
			close(d.resume)
		}
		s.killAll()
		s.goroutines.Wait()
		if slices.ContainsFunc(s.wheel.slots[:], func(c *conn) bool { return c != nil }) {
			t.Error("a closed connection is still in the wheel")
		}
	})
	return history
}

// Every timeout ends in the same tick as it would if all connections were visited in every tick.
func TestScannerMatchesFullPass(t *testing.T) {
	for seed := range uint64(6) {
		got, want := simulateDevices(t, seed, (*Server).tick), simulateDevices(t, seed, (*Server).tickAll)
		got, want = append(got, "the end"), append(want, "the end")
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("seed %d:\n got %s\nwant %s", seed, got[i], want[i])
			}
		}
	}
}

// idleFleet returns a server with n connected clients that have no sockets, and whose ticks the
// caller drives. The keep-alive timeout is in ticks.
func idleFleet(t testing.TB, n int, keepAlive uint32) (*Server, []*conn) {
	s, err := New(Options{Handler: simHandler{}, WebSocketPing: time.Hour})
	testutil.Must(t, err)
	s.opts.MaxConn = n // regardless of the open file limit
	l, client := &listener{s: s}, &recorder{t: t}
	for range n {
		c := &conn{s: s, l: l, client: client}
		c.opened.Store(true)
		c.keepAlive.set(c, keepAlive)
		c.lastPacketAt.set(c, s.now())
		s.admit(c)
	}
	return s, s.openConns()
}

func TestIdleConnectionIsRarelyVisited(t *testing.T) {
	const ticks, pingEvery = 2 * wheelSlots, 256
	for name, tt := range map[string]struct {
		keepAlive uint32
		webSocket bool
		want      int
	}{
		"no keep-alive": {want: 3}, // after the CONNECT, when it is quiet, and after a revolution
		"WebSocket":     {webSocket: true, want: 3},
		"PINGREQ":       {keepAlive: pingEvery * 3 / 2, want: 2 * ticks / pingEvery},
	} {
		s, conns := idleFleet(t, 1, tt.keepAlive)
		c, visits := conns[0], 0
		if tt.webSocket {
			c.stream = &wsStream{pings: true}
		}
		for i := range ticks {
			if tt.keepAlive != 0 && i%pingEvery == 0 {
				c.lastPacketAt.set(c, s.now())
			}
			if s.wheel.isDueWithin(c, 1) {
				visits++
			}
			s.tick()
		}
		if visits != tt.want {
			t.Errorf("%s: %d visits, want %d", name, visits, tt.want)
		}
	}
}

type quietHook struct {
	Client
	quiet func()
}

func (q quietHook) Quiet() { q.quiet() }

// A timeout that starts during a visit, after its field has been read, gets another visit.
func TestChangeDuringVisitIsNoticed(t *testing.T) {
	s, conns := idleFleet(t, 1, 0)
	c, calls := conns[0], 0
	c.client = quietHook{quiet: func() {
		calls++
		c.lastPacketAt.set(c, s.now())
	}}
	for range 3*s.limits.quiet + 1 {
		s.tick()
	}
	if calls != 3 {
		t.Errorf("Quiet was called %d times, want 3", calls)
	}
}

// However a change interleaves with the ticks, the connection is not left waiting for a revolution.
func TestChangesRaceWithTicks(t *testing.T) {
	s, conns := idleFleet(t, 8, 0)
	const timeout = wheelSlots / 2
	for range 2000 {
		var changes sync.WaitGroup
		for _, c := range conns {
			c.lastPacketAt.set(c, 0)
			c.keepAlive.set(c, timeout)
		}
		changes.Go(func() {
			for _, c := range conns {
				c.lastPacketAt.set(c, s.now())
			}
		})
		s.tick()
		changes.Wait()
		for _, c := range conns {
			if !s.wheel.isDueWithin(c, timeout) {
				t.Fatal("no visit is scheduled for the timeout")
			}
		}
	}
}

// BenchmarkTick measures a tick with many idle connections, including the requests for visits from
// those that send a PINGREQ.
func BenchmarkTick(b *testing.B) {
	for _, n := range []int{15_000, 200_000} {
		for _, keepAlive := range []int{0, 240} { // in ticks
			b.Run(fmt.Sprintf("conns=%d/keepAlive=%ds", n, keepAlive/4), func(b *testing.B) {
				s, conns := idleFleet(b, n, uint32(keepAlive*3/2))
				rand.Shuffle(n, func(i, j int) { conns[i], conns[j] = conns[j], conns[i] })
				for range s.limits.quiet + 1 {
					s.tick()
				}
				b.ReportAllocs()
				for tick := 0; b.Loop(); tick++ {
					if keepAlive != 0 {
						i := tick % keepAlive
						for _, c := range conns[i*n/keepAlive : (i+1)*n/keepAlive] {
							c.lastPacketAt.set(c, s.now())
						}
					}
					s.tick()
				}
			})
		}
	}
}
