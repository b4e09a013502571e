package server

import (
	"bytes"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// pausable is a Pulse whose clock can jump forward, as it does when the process is paused. Only the
// test calls Tick.
type pausable struct {
	*pulse.Pulse
	offset atomic.Int64 // clock offset in nanoseconds
	asked  atomic.Bool  // the gate has read the clock since the pause
}

func newPausable() *pausable {
	s := &pausable{}
	s.Pulse = pulse.New(time.Hour, func() time.Time {
		offset := time.Duration(s.offset.Load())
		if offset > 0 {
			s.asked.Store(true)
		}
		return time.Now().Add(offset)
	})
	return s
}

func (s *pausable) pause() { s.offset.Add(int64(2 * time.Hour)) }

// resume reopens the gate, as the store does once it has caught up after a pause.
func (s *pausable) resume() {
	s.Tick()
	s.Open()
}

// After the process was paused, no input is handled and no output is written until the gate
// reopens. Everything is then processed exactly once.
func TestPausedProcess(t *testing.T) {
	for _, blocking := range []bool{false, true} {
		p := newPausable()
		h := start(t, Options{Pulse: p.Pulse, NoLoops: blocking}, nil)
		client, r := h.connect()
		received := frame(mqtt.PUBLISH, 0, []byte("\x00\x01tcame"))
		queued := frame(mqtt.PUBLISH, 0, []byte("\x00\x01tqueued"))
		handled := len(r.got())
		testutil.Eventually(t, "CONNACK is counted", func() bool { return h.Stats().BytesOut == uint64(len(connack)) })
		in, out := h.Stats().BytesIn, h.Stats().BytesOut

		p.pause()
		send(t, client, received)
		send(t, client, pingreq)
		testutil.Eventually(t, "the input was read", func() bool { return h.Stats().BytesIn > in })
		r.conn.Send(queued) // not earlier, because a loop that waits to write reads nothing
		if got := r.got(); len(got) != handled {
			t.Errorf("packets were handled while the gate was closed: %q", got[handled:])
		}
		if s := h.Stats(); s.BytesOut != out || s.Queued == 0 {
			t.Errorf("%d bytes were written while the gate was closed, and %d are queued", s.BytesOut-out, s.Queued)
		}
		if n := p.Tick(); n == 0 {
			t.Error("Tick detected no pause")
		}
		p.resume()
		expect(t, client, append(slices.Clone(queued), pingresp...))
		if got := r.got()[handled:]; len(got) != 2 {
			t.Errorf("handled %q, want 2 packets", got)
		}
	}
}

// Output waits for the gate even if no input does.
func TestOutputDuringPause(t *testing.T) {
	for _, blocking := range []bool{false, true} {
		p := newPausable()
		h := start(t, Options{Pulse: p.Pulse, NoLoops: blocking}, nil)
		client, r := h.connect()
		testutil.Eventually(t, "CONNACK is counted", func() bool { return h.Stats().BytesOut == uint64(len(connack)) })
		p.pause()
		r.conn.Send(pingresp)
		testutil.Eventually(t, "the writer has reached the gate", p.asked.Load)
		if n := h.Stats().BytesOut - uint64(len(connack)); n > 0 {
			t.Errorf("%d bytes were written while the gate was closed", n)
		}
		p.Close()
		expect(t, client, pingresp)
	}
}

// If another node takes over a client during a pause, the packets that the client sent in the
// meantime are not handled, because the session closes the connection before the gate reopens. The
// client still receives the reason.
func TestTakeoverDuringPause(t *testing.T) {
	p := newPausable()
	h := start(t, Options{Pulse: p.Pulse}, nil)
	client, r := h.connect()
	in := h.Stats().BytesIn
	p.pause()
	send(t, client, frame(mqtt.PUBLISH, 0, []byte("\x00\x01tlate")))
	testutil.Eventually(t, "the input was read", func() bool { return h.Stats().BytesIn > in })
	bye := frame(mqtt.DISCONNECT, 0, []byte{0x8E})
	r.conn.Send(bye)
	r.conn.Close()
	p.resume()
	rest, err := io.ReadAll(client)
	if err != nil || !bytes.Equal(rest, bye) {
		t.Errorf("the client read % x, %v", rest, err)
	}
	r.waitClosed()
	if got := r.got(); len(got) != 1 {
		t.Errorf("handled %q, want only CONNECT", got)
	}
}

// The server can be shut down while the gate is closed, provided that the owner of the Pulse
// eventually calls Pulse.Close.
func TestShutdownWhilePaused(t *testing.T) {
	p := newPausable()
	h := start(t, Options{Pulse: p.Pulse, FlushTimeout: 10 * time.Millisecond}, nil)
	client, r := h.connect()
	in := h.Stats().BytesIn
	p.pause()
	send(t, client, pingreq)
	testutil.Eventually(t, "the input was read", func() bool { return h.Stats().BytesIn > in })
	go func() {
		testutil.Eventually(t, "the connection is stopped", func() bool { return r.conn.(*conn).stop.Load() })
		p.Close()
	}()
	h.stop()
	if got := r.got(); len(got) != 1 {
		t.Errorf("handled %q, want only CONNECT", got)
	}
}
