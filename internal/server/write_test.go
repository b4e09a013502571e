package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// numbered returns a packet that contains its sender and sequence number, and a verifiable payload.
func numbered(sender, seq, size int) (header, payload []byte) {
	payload = bytes.Repeat([]byte{byte(sender)}, size)
	header = frame(mqtt.PUBLISH, 0, make([]byte, 12+size))[:0]
	complete := frame(mqtt.PUBLISH, 0, append(numbers(sender, seq, size), payload...))
	header = append(header, complete[:len(complete)-size]...)
	return header, payload
}

func numbers(sender, seq, size int) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(sender))
	b = binary.BigEndian.AppendUint32(b, uint32(seq))
	return binary.BigEndian.AppendUint32(b, uint32(size))
}

// readNumbered reads and verifies one packet that was built by the function numbered.
func readNumbered(t *testing.T, r io.Reader) (sender, seq int) {
	t.Helper()
	var one [1]byte
	var head []byte
	for n := 0; n == 0; {
		if _, err := io.ReadFull(r, one[:]); err != nil {
			t.Fatal(err)
		}
		head = append(head, one[0])
		var err error
		var hd mqtt.Header
		hd, n, err = mqtt.ParseHeader(head)
		if err != nil {
			t.Fatal(err)
		}
		if n > 0 {
			head = make([]byte, hd.Length)
		}
	}
	if _, err := io.ReadFull(r, head); err != nil {
		t.Fatal(err)
	}
	sender, seq = int(binary.BigEndian.Uint32(head)), int(binary.BigEndian.Uint32(head[4:]))
	size := int(binary.BigEndian.Uint32(head[8:]))
	if !bytes.Equal(head[12:], bytes.Repeat([]byte{byte(sender)}, size)) {
		t.Fatalf("packet %d of sender %d is corrupt", seq, sender)
	}
	return sender, seq
}

// Packets from concurrent senders arrive intact, whether they are copied or referenced. Each
// sender's packets arrive in order.
func TestOrderUnderConcurrency(t *testing.T) {
	const senders, each = 8, 400
	sizes := []int{0, 1, 100, CopiedPayload - 1, CopiedPayload, CopiedPayload + 1, 10_000, 70_000}
	bothModes(t, func(t *testing.T, o Options) {
		o.HardCap = 1 << 30
		h := start(t, o, nil)
		c, r := h.connect()
		var wg sync.WaitGroup
		for s := range senders {
			wg.Go(func() {
				for i := range each {
					header, payload := numbered(s, i, sizes[(i+s)%len(sizes)])
					if i%3 == 0 {
						r.conn.Send(append(bytes.Clone(header), payload...))
						continue
					}
					r.conn.SendPublish(header, payload)
					clear(header) // SendPublish must have copied it.
				}
			})
		}
		_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
		var next [senders]int
		for range senders * each {
			s, seq := readNumbered(t, c)
			if seq != next[s] {
				t.Fatalf("got packet %d of sender %d, want packet %d", seq, s, next[s])
			}
			next[s]++
		}
		wg.Wait()
		testutil.Eventually(t, "nothing is queued", func() bool { return h.Stats().Queued == 0 })
	})
}

// fill sends to r until it is full or closed, and returns the number of bytes sent.
func fill(r *recorder) (sent int) {
	b := frame(mqtt.PUBLISH, 0, make([]byte, 1000))
	for !r.conn.Full() && !r.ended.Load() {
		r.conn.Send(b)
		sent += len(b)
	}
	return sent
}

// saturate fills both the queue of r and the kernel's socket buffers, which grow as they are used.
func saturate(t *testing.T, h *harness, r *recorder) (sent int) {
	t.Helper()
	c := r.conn.(*conn)
	testutil.Eventually(t, "writes make no more progress", func() bool {
		sent += fill(r)
		return since(h.clock.Load(), c.sock.wrote.Load()) > 5
	})
	return sent
}

// If a client stops reading, its queue stops growing at the high-water mark. When it resumes,
// Drained is called once for each time that the queue was full, and no data is lost.
func TestSlowReaderDrains(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		// The kernel's buffers must be too small to drain the queue by themselves.
		o.HighWater = 16 << 20
		h := start(t, o, nil)
		c, r := h.connect()
		testutil.Must(t, c.(*net.TCPConn).SetReadBuffer(256<<10))
		for round := range int64(3) {
			sent := fill(r)
			if !r.conn.Full() || r.drained.Load() != round {
				t.Fatalf("round %d: drained %d times before anything was read", round, r.drained.Load())
			}
			// The mark excludes the write in progress, and memory comes in whole chunks.
			if q := h.Stats().Queued; q > int64(h.opts.HighWater+turnBytes+4*largeChunk) {
				t.Errorf("%d bytes are queued", q)
			}
			_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
			if _, err := io.CopyN(io.Discard, c, int64(sent)); err != nil {
				t.Fatal(err)
			}
			testutil.Eventually(t, "Drained", func() bool { return r.drained.Load() == round+1 })
			if r.conn.Full() {
				t.Fatal("still full")
			}
		}
	})
}

// A client that never reads is disconnected when writes make no progress, and its memory is
// released.
func TestSlowReaderIsClosed(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		o.WriteTimeout = 200 * time.Millisecond
		h := start(t, o, nil)
		_, r := h.connect()
		// A writer that was only delayed would empty the queue, so it is refilled until the end.
		testutil.Eventually(t, "the connection is closed", func() bool {
			fill(r)
			return r.ended.Load()
		})
		if reason := r.waitClosed(); !strings.Contains(reason, "is not reading") {
			t.Errorf("reason is %q", reason)
		}
		if s := h.Stats(); s.Queued != 0 || s.Slow != 1 {
			t.Errorf("after it was closed: %+v", s)
		}
		r.conn.Send(pingresp) // Sending to a closed connection is harmless.
		if h.Stats().Dropped == 0 {
			t.Error("a packet sent to a closed connection was not counted as dropped")
		}
	})
}

// A client that reads slowly but steadily is not disconnected.
func TestSlowReaderStaysConnected(t *testing.T) {
	h := start(t, Options{WriteTimeout: time.Second}, nil)
	c, r := h.connect()
	sent := fill(r)
	began := h.clock.Load()
	_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
	for h.clock.Load()-began < 2*h.ticks(h.opts.WriteTimeout) {
		n, err := io.CopyN(io.Discard, c, 8<<10)
		sent -= int(n)
		if err != nil {
			t.Fatalf("the connection was closed although the client was reading: %v", err)
		}
		r.conn.Send(make([]byte, 8<<10))
		sent += 8 << 10
		tick := h.clock.Load()
		testutil.Eventually(t, "time passes", func() bool { return h.clock.Load() > tick })
	}
	if _, err := io.CopyN(io.Discard, c, int64(sent)); err != nil {
		t.Fatal(err)
	}
}

// Output that is sent even though Full returns true is also limited.
func TestHardCap(t *testing.T) {
	h := start(t, Options{HighWater: 64 << 10, HardCap: 256 << 10}, nil)
	_, r := h.connect()
	saturate(t, h, r)
	b := make([]byte, 1000)
	for range 300 {
		r.conn.Send(b)
		if q := h.Stats().Queued; q > (64+256+64)<<10 {
			t.Fatalf("%d bytes are queued", q)
		}
	}
	if reason := r.waitClosed(); !strings.Contains(reason, "queue overflowed") {
		t.Errorf("reason is %q", reason)
	}
}

// If a client keeps sending requests without reading the responses, the server stops reading from
// it, so the queue cannot overflow.
func TestUnreadResponsesStopReading(t *testing.T) {
	h := start(t, Options{WriteTimeout: 500 * time.Millisecond}, func(r *recorder) {
		r.packet = func(r *recorder, hd mqtt.Header, _ []byte) bool {
			if hd.Type == mqtt.PINGREQ {
				r.conn.Send(make([]byte, 1000))
			}
			return r.answer(hd)
		}
	})
	c, r := h.connect()
	go func() {
		flood := bytes.Repeat(pingreq, 1000)
		for {
			if _, err := c.Write(flood); err != nil {
				return
			}
		}
	}()
	testutil.Eventually(t, "the client is disconnected", func() bool {
		if q := h.Stats().Queued; q > int64(h.opts.HighWater+h.opts.HardCap) {
			t.Fatalf("%d bytes are queued", q)
		}
		return r.ended.Load()
	})
	if reason := r.waitClosed(); !strings.Contains(reason, "is not reading") {
		t.Errorf("reason is %q", reason)
	}
}

// Once the output queued for all clients exceeds MaxQueued, each connection may queue only a small
// amount.
func TestMaxQueued(t *testing.T) {
	h := start(t, Options{MaxQueued: 300 << 10}, nil)
	const clients = 5
	readers := map[net.Conn]int{}
	for range clients {
		c, r := h.connect()
		readers[c] = fill(r)
	}
	if q := h.Stats().Queued; q > int64(300<<10+h.opts.HighWater+clients*2*lowMemoryHighWater) {
		t.Errorf("%d bytes are queued", q)
	}
	for c, sent := range readers {
		_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
		if _, err := io.CopyN(io.Discard, c, int64(sent)); err != nil {
			t.Fatal(err)
		}
	}
}

// Close writes all queued output, however large, before it ends the connection.
func TestCloseFlushes(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		o.CloseTimeout = testutil.Timeout
		h := start(t, o, nil)
		c, r := h.connect()
		sent := saturate(t, h, r)
		r.conn.Close()
		r.conn.Close()
		r.conn.Send([]byte("after Close"))
		if got := expectEnd(t, c); len(got) != sent {
			t.Errorf("read %d bytes, %d were sent before Close", len(got), sent)
		}
		if reason := r.waitClosed(); reason != "closed by the session" {
			t.Errorf("reason is %q", reason)
		}
	})
}

// A client that does not read cannot delay Close indefinitely.
func TestCloseIsBounded(t *testing.T) {
	h := start(t, Options{CloseTimeout: 100 * time.Millisecond}, nil)
	_, r := h.connect()
	saturate(t, h, r)
	r.conn.Close()
	r.waitClosed()
	testutil.Eventually(t, "the connection is gone", func() bool { return h.Stats().Open == 0 })
}

// Close ends an idle connection.
func TestCloseIdleConnection(t *testing.T) {
	bothModes(t, func(t *testing.T, o Options) {
		h := start(t, o, nil)
		c, r := h.connect()
		r.conn.Close()
		if got := expectEnd(t, c); len(got) != 0 {
			t.Errorf("read %x", got)
		}
		r.waitClosed()
	})
}
