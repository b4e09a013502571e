package server

import (
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// No wake-up is lost, even when the loops are constantly handed over.
func TestNoWakeUpIsLost(t *testing.T) {
	const clients, rounds = 50, 40
	h := start(t, Options{tick: 2 * time.Millisecond}, nil)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			c, err := net.Dial("tcp", h.addr[TCP])
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			rnd := rand.New(rand.NewPCG(uint64(i), 0))
			_ = c.SetDeadline(time.Now().Add(4 * testutil.Timeout))
			if _, err := c.Write(connect); err != nil {
				t.Error(err)
			}
			if _, err := io.ReadFull(c, make([]byte, len(connack))); err != nil {
				t.Error(err)
			}
			for range rounds {
				<-time.After(time.Duration(rnd.IntN(8)) * time.Millisecond)
				h.BeforeWait()
				n := 1 + rnd.IntN(3)
				if _, err := c.Write(slices.Repeat(pingreq, n)); err != nil {
					t.Error(err)
					return
				}
				if _, err := io.ReadFull(c, make([]byte, n*len(pingresp))); err != nil {
					t.Errorf("a ping was not answered: %v", err)
					return
				}
			}
		})
	}
	wg.Wait()
	for range clients {
		h.next().waitClosed()
	}
}

// An idle connection ends when the session closes it, when it is killed, and when its client
// disconnects.
func TestIdleConnectionEnds(t *testing.T) {
	for name, end := range map[string]func(net.Conn, *recorder){
		"Close":         func(_ net.Conn, r *recorder) { r.conn.Close() },
		"client closes": func(c net.Conn, _ *recorder) { _ = c.Close() },
		"client resets": func(c net.Conn, _ *recorder) { _ = c.(*net.TCPConn).SetLinger(0); _ = c.Close() },
		"kill":          func(_ net.Conn, r *recorder) { r.conn.(*conn).kill("test", true) },
	} {
		t.Run(name, func(t *testing.T) {
			h := start(t, Options{}, nil)
			c, r := h.connect()
			testutil.Eventually(t, "the connection is idle", func() bool { return countIdle(h) == 1 })
			end(c, r)
			r.waitClosed()
			testutil.Eventually(t, "the connection is gone", func() bool { return h.Stats().Open == 0 })
		})
	}
}

// A blocked handler delays neither the input nor the output of other connections on its loop.
func TestBlockedHandlerDelaysNobody(t *testing.T) {
	for name, c := range map[string]struct {
		tick     time.Duration
		packet   mqtt.Type
		announce func(*harness, *recorder)
	}{
		"Waits":          {time.Hour, mqtt.PUBLISH, func(_ *harness, r *recorder) { r.conn.Waits() }},
		"BeforeWait":     {time.Hour, mqtt.PUBLISH, func(h *harness, _ *recorder) { h.BeforeWait() }},
		"a slow packet":  {time.Hour, mqtt.DISCONNECT, func(*harness, *recorder) {}},
		"without notice": {time.Millisecond, mqtt.PUBLISH, func(*harness, *recorder) {}},
	} {
		t.Run(name, func(t *testing.T) {
			blocked, release := make(chan struct{}), make(chan struct{})
			var h *harness
			ready := make(chan struct{})
			h = start(t, Options{loops: 1, tick: c.tick}, func(r *recorder) {
				r.packet = func(r *recorder, hd mqtt.Header, _ []byte) bool {
					<-ready
					if hd.Type == c.packet {
						c.announce(h, r)
						blocked <- struct{}{}
						testutil.Hold(t, release)
						return true
					}
					return r.answer(hd)
				}
			})
			close(ready)
			other, ofOther := h.connect()
			var slow []net.Conn
			for range 3 {
				nc, r := h.connect()
				testutil.Eventually(t, "the connection is idle", r.conn.(*conn).isIdle)
				send(t, nc, slices.Concat(frame(c.packet, 0, nil), pingreq))
				testutil.Receive(t, blocked)
				slow = append(slow, nc)
			}
			send(t, other, pingreq)
			expect(t, other, pingresp)
			ofOther.conn.Send(connack)
			expect(t, other, connack)
			close(release)
			for _, nc := range slow {
				expect(t, nc, pingresp)
			}
		})
	}
}

// countingBatcher counts batches. Its first EndBatch call blocks while hold is locked.
type countingBatcher struct {
	begun, ended atomic.Int64
	hold         sync.RWMutex
}

func (b *countingBatcher) BeginBatch() { b.begun.Add(1) }

func (b *countingBatcher) EndBatch(store.DiskWaiter) {
	if b.ended.Add(1) == 1 {
		b.hold.RLock()
		defer b.hold.RUnlock()
	}
}

func TestEachBatchEndsOnce(t *testing.T) {
	b := new(countingBatcher)
	b.hold.Lock()
	h := start(t, Options{loops: 1, Batcher: b}, nil)
	c, r := h.connect()
	for range 20 { // the first EndBatch blocks, like a write to a stalled disk
		testutil.Eventually(t, "the connection is idle", r.conn.(*conn).isIdle)
		send(t, c, slices.Concat(frame(mqtt.SUBSCRIBE, 2, nil), pingreq))
		expect(t, c, pingresp)
	}
	b.hold.Unlock()
	testutil.Eventually(t, "every batch has ended", func() bool { return b.begun.Load() >= 20 && b.begun.Load() == b.ended.Load() })
}

// A client that sends continuously gets only its share of each turn.
func TestFloodStarvesNobody(t *testing.T) {
	h := start(t, Options{loops: 1, tick: time.Hour}, func(r *recorder) { r.noRecord.Store(true) })
	flood, r := h.connect()
	other, _ := h.connect()
	testutil.Eventually(t, "the connection is idle", r.conn.(*conn).isIdle)
	var flooding sync.WaitGroup
	flooding.Go(func() {
		packets := slices.Repeat(frame(mqtt.PUBLISH, 0, []byte("x")), 100_000)
		for err := error(nil); err == nil; {
			_, err = flood.Write(packets)
		}
	})
	for range 20 {
		send(t, other, pingreq)
		expect(t, other, pingresp)
	}
	testutil.Must(t, flood.Close())
	flooding.Wait()
}

// All output that is queued concurrently gets written, regardless of which loops are asleep.
func TestConcurrentSenders(t *testing.T) {
	const senders, each, clients = 8, 100, 2 * connsPerWriter
	h := start(t, Options{loops: 3}, nil)
	packet := frame(mqtt.PUBLISH, 0, make([]byte, 50))
	var all sync.WaitGroup
	var recorders []*recorder
	for range clients {
		c, r := h.connect()
		recorders = append(recorders, r)
		all.Go(func() {
			_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
			if _, err := io.ReadFull(c, make([]byte, senders*each*len(packet))); err != nil {
				t.Error(err)
			}
		})
	}
	for range senders {
		all.Go(func() {
			for i := range each * clients {
				recorders[i%clients].conn.SendPublish(packet, nil)
			}
		})
	}
	all.Wait()
}

func TestQuietIsReportedAfterEachPause(t *testing.T) {
	h := start(t, Options{quiet: 30 * time.Millisecond}, nil)
	c, r := h.connect()
	for pauses := range int64(3) {
		testutil.Eventually(t, "the client is notified", func() bool { return r.quiet.Load() > pauses })
		send(t, c, pingreq)
		expect(t, c, pingresp)
	}
}
