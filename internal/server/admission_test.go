package server

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// holdPackets returns a preparation for recorders whose packets of one type block until release is
// closed. held counts those packets.
func holdPackets(t *testing.T, typ mqtt.Type, held *atomic.Int64, release <-chan struct{}) func(*recorder) {
	return func(r *recorder) {
		r.packet = func(r *recorder, h mqtt.Header, _ []byte) bool {
			if h.Type == typ {
				held.Add(1)
				testutil.Hold(t, release)
			}
			return r.answer(h)
		}
	}
}

func (h *harness) awaitWaiting(n int) {
	h.t.Helper()
	testutil.Eventually(h.t, "the connections are parked", func() bool {
		waiting := 0
		for id := range h.lanes {
			l := &h.lanes[id]
			l.mu.Lock()
			waiting += len(l.waiting)
			l.mu.Unlock()
		}
		return waiting == n
	})
}

// Blocked CONNECTs get more workers, up to the limit. The others wait, and nothing that follows
// their CONNECT is lost.
func TestConnectsWaitInALane(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		o.Workers, o.MaxWorkers, o.ConnectTimeout = 1, 4, time.Hour
		var held atomic.Int64
		release := make(chan struct{})
		h := start(t, o, holdPackets(t, mqtt.CONNECT, &held, release))
		conns := make([]net.Conn, 20)
		for i := range conns {
			conns[i] = h.dial()
			send(t, conns[i], append(connect[:len(connect):len(connect)], pingreq...))
		}
		testutil.Eventually(t, "four CONNECTs are handled", func() bool { return held.Load() == 4 })
		h.awaitWaiting(len(conns) - 4)
		close(release)
		for _, c := range conns {
			expect(t, c, connack)
			expect(t, c, pingresp)
		}
	})
}

// A lane grows when its workers are stuck, but not when they are slow.
func TestLaneGrowth(t *testing.T) {
	l := &admissionLane{least: 100, most: 1000, limit: 100}
	for i, step := range []struct{ waiting, finished, want int64 }{
		{1, 60, 100}, {1, 10, 400}, {1, 60, 400}, {1, 0, 1000}, {0, 0, 100},
	} {
		l.waiting, l.finished = make([]waiter, step.waiting), step.finished
		l.adjustLocked(uint32(i+1), 1)
		if l.limit != step.want {
			t.Errorf("second %d: the limit is %d, want %d", i+1, l.limit, step.want)
		}
	}
}

func TestWaitingConnectIsClosed(t *testing.T) {
	var held atomic.Int64
	release := make(chan struct{})
	defer close(release)
	h := start(t, Options{MaxWorkers: 1, ConnectTimeout: time.Hour}, holdPackets(t, mqtt.CONNECT, &held, release))
	send(t, h.dial(), connect)
	testutil.Eventually(t, "the lane is full", func() bool { return held.Load() == 1 })
	c := h.dial()
	send(t, c, connectV5)
	h.awaitWaiting(1)
	h.clock.Add(h.ticks(46 * time.Minute))
	expectEnd(t, c)
	if n := h.Stats().Refused; n != 1 {
		t.Errorf("%d connections are counted as refused", n)
	}
}

// A takeover does not have to wait until the old connection has had its turn.
func TestParkedConnectionEnds(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		o.MaxWorkers = 1
		var held atomic.Int64
		release := make(chan struct{})
		defer close(release)
		h := start(t, o, holdPackets(t, mqtt.SUBSCRIBE, &held, release))
		first, _ := h.connect()
		send(t, first, frame(mqtt.SUBSCRIBE, 2, []byte("x")))
		testutil.Eventually(t, "the lane is full", func() bool { return held.Load() == 1 })
		second, r := h.connect()
		send(t, second, frame(mqtt.SUBSCRIBE, 2, []byte("x")))
		h.awaitWaiting(1)
		r.conn.Close()
		r.waitClosed()
		h.awaitWaiting(0)
	})
}

// Connections that wait for the session or for a vanished client do not keep others from ending.
func TestEndingNeedsNoWorkerToWait(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		o.MaxWorkers, o.Linger, o.FlushTimeout = 1, time.Hour, time.Millisecond
		h := start(t, o, nil)
		for _, end := range []func(*conn){(*conn).StopReading, (*conn).Close, (*conn).StopReading, (*conn).Close} {
			_, r := h.connect()
			end(r.conn.(*conn))
			r.waitClosed()
		}
	})
}

// Packets that do not fit into MaxPartial together take turns, and small ones do not wait for them.
func TestLargePacketsTakeTurns(t *testing.T) {
	const clients, size, limit = 8, 400 << 10, 512 << 10
	bothModes(t, func(t *testing.T, o Options) {
		o.MaxPartial = limit
		h := start(t, o, nil)
		packet := frame(mqtt.PUBLISH, 0, make([]byte, size))
		finish := make(chan struct{})
		conns := make([]net.Conn, clients)
		for i := range conns {
			conns[i], _ = h.connect()
			go func() {
				_, _ = conns[i].Write(packet[:size])
				testutil.Hold(t, finish)
				_, _ = conns[i].Write(append(append(packet[size:len(packet):len(packet)], packet...), pingreq...))
			}()
		}
		h.awaitWaiting(clients - 1)
		if held := h.Stats().Partial; held > limit/2+size+clients*largeRead {
			t.Errorf("%d bytes are in use", held)
		}
		small, _ := h.connect()
		send(t, small, append(frame(mqtt.PUBLISH, 0, make([]byte, 60<<10)), pingreq...))
		expect(t, small, pingresp)
		close(finish)
		for _, c := range conns {
			expect(t, c, pingresp)
		}
	})
}

func TestSharedPayloadCountsOnce(t *testing.T) {
	s := &Server{opts: Options{MaxQueued: 512 << 10}}
	queued, other := make([]byte, 1<<20), make([]byte, 1<<20)
	first, second := s.outPool.ref(queued), s.outPool.ref(queued)
	if held := s.outPool.held.Load(); held != 1<<20 || !s.HasRoomFor(queued, true) || s.HasRoomFor(other, true) {
		t.Errorf("%d bytes are held, or the wrong payload has room", held)
	}
	if !s.HasRoomFor(other, false) || !s.HasRoomFor(other[:smallPacket], true) {
		t.Error("a payload that cannot wait or is small has no room")
	}
	s.outPool.put(first)
	s.outPool.put(second)
	if s.outPool.held.Load() != 0 || s.outPool.refersTo(queued) {
		t.Error("the payload is still counted")
	}
}

func TestMemoryPressure(t *testing.T) {
	var pressure memory.Pressure
	h := start(t, Options{Memory: &pressure, MaxQueued: 1 << 20}, nil)
	old, _ := h.connect()
	if wait := h.pause(1 << 20); wait != 0 {
		t.Errorf("readers pause for %s without pressure", wait)
	}
	pressure.Set(memory.Refuse)
	if wait := h.pause(512 << 10); wait < 50*time.Millisecond {
		t.Errorf("readers pause for %s", wait)
	}
	c := h.dial()
	send(t, c, connectV5)
	if got := expectEnd(t, c); len(got) > 0 {
		t.Errorf("got the response %x", got)
	}
	if err := h.Ready(); err == nil || !strings.Contains(err.Error(), "memoryLimit") {
		t.Errorf("Ready returned %v", err)
	}
	send(t, old, append(frame(mqtt.PUBLISH, 0, make([]byte, 200<<10)), pingreq...))
	expect(t, old, pingresp)
	pressure.Set(memory.Slow)
	h.connect()
}
