package server

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const stoppedInPacket = "stopped in the middle of a packet"

// startWithOneTurn starts a server that has room for only one picture, which it has to reserve.
func startWithOneTurn(t *testing.T, prepare func(*recorder)) *harness {
	return startSimulated(t, Options{MaxPartial: 1 << 20}, prepare)
}

func (h *harness) expectProblem(want string) {
	h.t.Helper()
	if all := h.ClientProblems(); (len(all) == 0) != (want == "") || (len(all) > 0 && !strings.Contains(all[0].Text, want)) {
		h.t.Errorf("the problems are %+v, want %q", all, want)
	}
}

func TestStalledUploadLosesItsTurn(t *testing.T) {
	for name, hold := range map[string]func(*device){
		"silent":            func(*device) {},
		"a byte per second": func(d *device) { d.drip(1, time.Second) },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			h := startWithOneTurn(t, nil)
			camera := h.upload(picture, 600_000)
			hold(camera)
			time.Sleep(45 * time.Second)
			if !camera.isConnected() {
				t.Fatal("the camera was disconnected although nobody waited")
			}
			h.expectProblem("")

			neighbor := h.publish(picture)
			time.Sleep(6 * time.Second)
			if !neighbor.hasArrived() || camera.hasArrived() {
				t.Fatal("the neighbor still waits, or the incomplete packet was handled")
			}
			if reason, answer := camera.waitClosed(), expectEnd(t, camera); !strings.Contains(reason, stoppedInPacket) || len(answer) > 0 {
				t.Errorf("the reason is %q, and the camera has read %q", reason, answer)
			}
			h.expectProblem(stoppedInPacket)
			time.Sleep(time.Minute)
			h.expectProblem("")
		})
	}
}

func TestSlowUploadKeepsItsTurn(t *testing.T) {
	for name, link := range map[string]struct {
		piece int
		pause time.Duration
	}{
		"100 bytes per second":             {10, 100 * time.Millisecond},
		"segments at 200 bytes per second": {1460, 7300 * time.Millisecond},
		"bursts":                           {1000, 4 * time.Second},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			h := startWithOneTurn(t, func(r *recorder) { r.keepAlive = 10 * time.Second })
			camera := h.upload(picture, picture-20_000).drip(link.piece, link.pause)
			time.Sleep(10 * time.Second)
			h.publish(picture)
			time.Sleep(45 * time.Second)
			h.expectProblem("slowly")
			for camera.isConnected() && !camera.hasArrived() {
				time.Sleep(time.Second)
			}
			if !camera.hasArrived() {
				t.Errorf("the upload has failed: %s", camera.waitClosed())
			}
		})
	}
}

// A stalled upload keeps its turn while others wait only for a different lane.
func TestStalledUploadThatDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startWithOneTurn(t, nil)
		stalled := h.upload(picture, 600_000)
		for range 6 {
			h.upload(200_000, 150_000).drip(1000, time.Second)
		}
		time.Sleep(30 * time.Second)
		h.expectProblem("slowly")
		if !stalled.isConnected() {
			t.Error("the stalled upload was disconnected")
		}
	})
}

// The neighbor waits for one or two timeouts, and not for one per stalled upload.
func TestManyStalledUploads(t *testing.T) {
	for name, c := range map[string]struct {
		memory, size, before, after int
		wait                        time.Duration
	}{
		"small packets":          {smallMachine, 60_000, 200, 0, 6 * time.Second},
		"medium packets":         {smallMachine, 200_000, 60, 0, 6 * time.Second},
		"large packets":          {smallMachine, picture, 20, 0, 6 * time.Second},
		"more memory":            {16 << 20, picture, 60, 0, 6 * time.Second},
		"the neighbor was first": {smallMachine, picture, 1, 20, 12 * time.Second},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			h := startSimulated(t, Options{MaxPartial: int64(c.memory)}, nil)
			for range c.before {
				h.upload(c.size, c.size*2/3)
			}
			neighbor := h.publish(c.size)
			for range c.after {
				h.upload(c.size, c.size*2/3)
			}
			if neighbor.hasArrived() {
				t.Fatal("the memory is not full")
			}
			time.Sleep(c.wait)
			if !neighbor.hasArrived() {
				t.Error("the neighbor still waits")
			}
		})
	}
}

func TestStalledUploadWithoutReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSimulated(t, Options{MaxPartial: smallMachine}, nil)
		stalled := h.upload(picture, 400_000)
		slow := h.upload(picture, 600_000).drip(1000, time.Second)
		neighbor := h.publish(picture)
		time.Sleep(7 * time.Second)
		if !neighbor.hasArrived() || !slow.isConnected() || stalled.isConnected() {
			t.Error("the neighbor has not taken the place of the stalled upload")
		}
	})
}

func TestStalledConnectLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSimulated(t, Options{MaxPartial: 16 << 10, MaxPacket: 1 << 20, ConnectTimeout: time.Hour}, nil)
		h.upload(picture, 600_000) // leaves no memory for large read buffers
		neighbor := h.device()
		stalled, err := h.Dial()
		testutil.Must(t, err)
		defer stalled.Close()
		send(t, stalled, frame(mqtt.CONNECT, 0, make([]byte, 15_000))[:10_000])
		go func() { _, _ = neighbor.Write(frame(mqtt.PUBLISH, 0, make([]byte, 20_000))) }()
		time.Sleep(6 * time.Second)
		if !neighbor.hasArrived() {
			t.Error("the neighbor still waits")
		}
		h.expectProblem("a client at 127.0.0.1 stopped")
	})
}

// The time in which the server does not read from a client is not that client's silence.
func TestPausedHolderIsNotToBlame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var held atomic.Int64
		release := make(chan struct{})
		h := startWithOneTurn(t, holdPackets(t, mqtt.PUBLISH, &held, release))
		throttled := h.publish(picture)
		next := h.upload(picture, 600_000)
		last := h.publish(picture)
		time.Sleep(30 * time.Second)
		h.expectProblem("throttled or stored")
		close(release)
		time.Sleep(4 * time.Second)
		send(t, next, next.rest)
		if !throttled.isConnected() || !next.hasArrived() || !last.hasArrived() {
			t.Error("a client was disconnected")
		}
	})
}

// A QoS 0 message cannot wait, so its loss counts as a wait.
func TestStalledReaderLosesTheOutputBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSimulated(t, Options{MaxQueued: 512 << 10}, nil)
		stalled, slow := h.device(), h.device()
		stalled.conn.SendPublish(nil, make([]byte, picture))
		slow.conn.SendPublish(nil, make([]byte, picture))
		go func() {
			for err := error(nil); err == nil && t.Context().Err() == nil; time.Sleep(time.Second / 10) {
				_, err = slow.Read(make([]byte, 300))
			}
		}()
		time.Sleep(20 * time.Second)
		if !stalled.isConnected() || h.HasRoomFor(make([]byte, picture), false) {
			t.Fatal("the memory was freed although nobody needed it")
		}
		time.Sleep(time.Second)
		if stalled.isConnected() || !slow.isConnected() || !h.HasRoomFor(make([]byte, picture), false) {
			t.Error("the stalled reader has not lost its memory, or the slow one has")
		}
		h.expectProblem("stopped reading")
		slow.conn.(*conn).kill("", true)
		time.Sleep(time.Second)
	})
}

// manualTicks returns options with which time passes only when the test calls tick. Each hour
// stands for a second.
func manualTicks(o Options) Options {
	const never = 1000 * time.Hour
	o.tick, o.stall = time.Hour, 5*time.Hour
	o.ConnectTimeout, o.PacketTimeout, o.WriteTimeout = never, never, never
	return o
}

// heldConn collects what is written to it while held is not nil.
type heldConn struct {
	net.Conn
	held *bytes.Buffer
}

func (c *heldConn) Write(b []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(b)
	}
	return c.Conn.Write(b)
}

// An upload makes progress although no TLS record is complete, and then stalls within one.
func TestProgressOnEachTransport(t *testing.T) {
	ca := newAuthority(t)
	for _, kind := range []Kind{TCP, TLS, WS, WSS} {
		t.Run(string(kind), func(t *testing.T) {
			bothModes(t, func(t *testing.T, o Options) {
				o.MaxPartial, o.MaxPacket = 128<<10, 1<<20
				h := start(t, manualTicks(o), nil, Listener{Kind: TCP}, Listener{Kind: kind, TLS: ca.files(TLSFiles{})})
				testProgress(t, h, kind, ca.client(nil, tls.VersionTLS13))
			})
		})
	}
}

func testProgress(t *testing.T, h *harness, kind Kind, config *tls.Config) {
	nc, err := net.Dial("tcp", h.addr[kind])
	testutil.Must(t, err)
	defer nc.Close()
	link := &heldConn{Conn: nc}
	var stream io.ReadWriter = link
	config.ServerName = "127.0.0.1"
	switch kind {
	case TLS:
		stream = tls.Client(link, config)
	case WS, WSS:
		ws := dialThrough(t, string(kind)+"://"+h.addr[kind], func() net.Conn { return link }, config)
		stream = websocket.NetConn(t.Context(), ws, websocket.MessageBinary)
	}
	packet := frame(mqtt.PUBLISH, 0, make([]byte, 200_000))
	send(t, stream, append(bytes.Clone(connect), packet[:150_000]...))
	camera := h.next()
	c := camera.conn.(*conn)
	testutil.Eventually(t, "the upload is read", func() bool { return int(h.Stats().BytesIn) == len(connect)+150_000 })
	link.held = new(bytes.Buffer)
	send(t, stream, packet[150_000:])

	neighbor, _ := h.connect()
	go func() { _, _ = neighbor.Write(append(packet, pingreq...)) }()
	h.awaitWaiting(1)
	for range 20 {
		send(t, nc, link.held.Next(2*progressBytes))
		testutil.Eventually(t, "the piece is read", func() bool { return c.progressAt.Load() == h.now() })
		h.tick()
	}
	if c.stop.Load() {
		t.Fatalf("the slow upload was disconnected: %s", camera.waitClosed())
	}

	testutil.Eventually(t, "the stalled upload is disconnected", func() bool {
		h.tick()
		return c.stop.Load()
	})
	if reason := camera.waitClosed(); !strings.Contains(reason, stoppedInPacket) {
		t.Errorf("the reason is %q", reason)
	}
	expect(t, neighbor, pingresp)
}

func TestSilentSocketLosesItsHandshakeSlot(t *testing.T) {
	ca := newAuthority(t)
	for _, kind := range []Kind{TLS, WS} {
		t.Run(string(kind), func(t *testing.T) {
			h := start(t, manualTicks(Options{MaxHandshakes: 2}), nil, Listener{Kind: kind, TLS: ca.files(TLSFiles{})})
			h.addr[TCP] = h.addr[kind]
			silent, begun := h.dial(), h.dial()
			send(t, begun, map[Kind][]byte{
				TLS: append([]byte{22, 3, 1, 1, 0}, make([]byte, 100)...), WS: []byte("GET /mqtt HTTP/1.1\r\nHost: broker.example\r\n"),
			}[kind])
			testutil.Eventually(t, "the slots are taken, and a handshake has begun", func() bool {
				all := h.openConns()
				return len(all) == 2 && all[1].sock.received.Load() >= firstMessageBytes
			})
			for range 8 {
				h.tick()
			}
			if h.Stats().Timeouts != 0 {
				t.Fatal("a socket was closed although nobody waited")
			}

			h.dial()
			testutil.Eventually(t, "a socket waits", h.listeners[0].waits.Load)
			h.tick()
			expectEnd(t, silent)
			testutil.Eventually(t, "the third socket is accepted", func() bool { return h.Stats().Accepted == 3 })
			if n := h.Stats().Timeouts; n != 1 {
				t.Errorf("%d sockets were closed", n)
			}
		})
	}
}
