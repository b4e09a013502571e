package server

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The memory for incomplete packets with memoryLimit=64MB, and a packet that takes nearly half.
const smallMachine, picture = 2 << 20, 900_000

// startSimulated starts a server on the fake clock, with the default timeouts.
func startSimulated(t *testing.T, o Options, prepare func(*recorder)) *harness {
	o.tick = 250 * time.Millisecond
	return start(t, o, prepare, []Listener{}...)
}

// device is a connected client that sends in the background, because the server may not be reading.
type device struct {
	net.Conn
	*recorder
	rest []byte        // the part of the current packet that has not been sent
	sent chan struct{} // closed when the server has read everything before rest
}

func (h *harness) device() *device {
	h.t.Helper()
	c, err := h.Dial()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = c.Close() })
	send(h.t, c, connect)
	expect(h.t, c, connack)
	return &device{Conn: c, recorder: h.next()}
}

// upload sends the first n bytes of a PUBLISH with a body of the given size.
func (h *harness) upload(size, n int) *device {
	d := h.device()
	packet := frame(mqtt.PUBLISH, 0, make([]byte, size))
	d.rest, d.sent = packet[n:], make(chan struct{})
	go func() {
		defer close(d.sent)
		_, _ = d.Write(packet[:n])
	}()
	synctest.Wait()
	return d
}

// publish sends a whole PUBLISH with a body of the given size.
func (h *harness) publish(size int) *device {
	return h.upload(size, len(frame(mqtt.PUBLISH, 0, make([]byte, size))))
}

// drip sends the rest of the packet in pieces, with a pause before each.
func (d *device) drip(piece int, pause time.Duration) *device {
	go func() {
		<-d.sent
		for b := range slices.Chunk(d.rest, piece) {
			select {
			case <-time.After(pause):
			case <-d.t.Context().Done():
				return
			}
			if _, err := d.Write(b); err != nil {
				return
			}
		}
	}()
	return d
}

func (d *device) hasArrived() bool {
	synctest.Wait()
	return len(d.got()) > 1
}

func (d *device) isConnected() bool {
	synctest.Wait()
	return !d.ended.Load()
}

// However many large uploads have filled the memory, a much smaller packet does not wait for them.
func TestSmallerPacketsPassSlowUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSimulated(t, Options{MaxPartial: smallMachine}, nil)
		for range 10 {
			h.upload(picture, 600_000).drip(1000, time.Second)
		}
		time.Sleep(2 * time.Second)
		for _, size := range []int{3000, 100_000, 250_000} {
			if !h.publish(size).hasArrived() {
				t.Errorf("a packet of %d bytes waits", size)
			}
		}
		if held := h.Stats().Partial; held > smallMachine {
			t.Errorf("%d bytes are in use", held)
		}
	})
}

func TestLargePacketPassesHugeUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 2 * hugePacket
		h := startSimulated(t, Options{MaxPartial: smallMachine, MaxPacket: limit}, func(r *recorder) { r.maxPacket = limit })
		h.upload(hugePacket+1, 600_000).drip(1000, time.Second)
		if !h.publish(2 * picture).hasArrived() {
			t.Error("the packet waits")
		}
	})
}

// A slow subscriber of one huge message does not take the memory for the others' output.
func TestBulkyPayloadLeavesRoomForOthers(t *testing.T) {
	s := &Server{opts: Options{MaxQueued: ordinaryPayload / 2, HighWater: 256 << 10}}
	queued, c := s.outPool.ref(make([]byte, 2*ordinaryPayload)), &conn{s: s}
	if !s.HasRoomFor(make([]byte, smallPacket), false) || s.HasRoomFor(make([]byte, ordinaryPayload+1), false) {
		t.Error("the wrong payload has room")
	}
	c.out.size = 2 * lowMemoryHighWater
	c.noteQueuedLocked(c.out.size, true)
	if c.Full() {
		t.Error("a short queue counts as full")
	}
	s.outPool.put(queued)
	if s.outPool.heldByOrdinary() != 0 {
		t.Error("the payload is still counted")
	}
}

// A packet does not wait for a slow upload in its lane if the memory has room for both.
func TestIdleMemoryIsLent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := startSimulated(t, Options{MaxPartial: smallMachine}, nil)
		h.upload(picture, 600_000).drip(1000, time.Second)
		second := h.upload(picture, 600_000)
		third := h.publish(picture)
		time.Sleep(3 * time.Second)
		if third.hasArrived() {
			t.Fatal("the third packet has exceeded the memory")
		}
		testutil.Receive(t, second.sent)
		send(t, second, second.rest)
		time.Sleep(time.Second)
		if !second.hasArrived() || !third.hasArrived() {
			t.Error("a packet still waits")
		}
	})
}
