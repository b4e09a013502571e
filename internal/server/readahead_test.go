package server

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// throttling returns a server whose Clients start reading ahead at each PUBLISH, and then block
// until release is closed.
func throttling(t *testing.T) (h *harness, release chan struct{}) {
	release = make(chan struct{})
	return start(t, Options{}, func(r *recorder) {
		r.packet = func(r *recorder, h mqtt.Header, _ []byte) bool {
			if h.Type == mqtt.PUBLISH {
				r.conn.ReadAhead()
				testutil.Hold(t, release)
				r.conn.Send(connack) // any packet will do as a response
			}
			return r.answer(h)
		}
	}), release
}

func mustWrite(t *testing.T, c net.Conn, packets ...[]byte) {
	t.Helper()
	_, err := c.Write(slices.Concat(packets...))
	testutil.Must(t, err)
}

// ping sends the packets followed by a PINGREQ, and expects a PINGRESP as the next response.
func ping(t *testing.T, c net.Conn, packets ...[]byte) {
	t.Helper()
	mustWrite(t, c, append(packets, frame(mqtt.PINGREQ, 0, nil))...)
	got := make([]byte, 2)
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, pingresp) {
		t.Fatalf("PINGREQ is answered with % x, %v", got, err)
	}
}

// A throttled client still gets its PINGRESP. Its other packets are handled in order, up to
// DISCONNECT, even though it has closed its socket and the responses cannot be written.
func TestReadAhead(t *testing.T) {
	h, release := throttling(t)
	c, r := h.connect()
	want := r.got()
	for i := range 200 {
		body := bytes.Repeat([]byte{byte(mqtt.PINGREQ) << 4, 0}, i*10) // looks like PINGREQ
		ping(t, c, frame(mqtt.PUBLISH, 0, body))
		want = append(want, fmt.Sprintf("%s0:%s", mqtt.PUBLISH, body))
	}
	mustWrite(t, c, frame(mqtt.DISCONNECT, 0, nil))
	want = append(want, fmt.Sprintf("%s0:", mqtt.DISCONNECT))
	testutil.Must(t, c.Close())
	close(release)
	r.waitClosed()
	if got := r.got(); !slices.Equal(got, want) || r.discarded.Load() != 0 {
		t.Errorf("%d of %d packets were handled, and %d discarded", len(got), len(want), r.discarded.Load())
	}
}

// Nothing after a malformed header is searched for PINGREQ.
func TestReadAheadStopsAtMalformedHeader(t *testing.T) {
	h, release := throttling(t)
	c, r := h.connect()
	malformed := []byte{byte(mqtt.PUBLISH) << 4, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF}
	ping(t, c, frame(mqtt.PUBLISH, 0, nil))
	input := slices.Concat(frame(mqtt.PUBLISH, 0, nil), malformed, frame(mqtt.PINGREQ, 0, nil))
	mustWrite(t, c, input)
	testutil.Eventually(t, "all input is buffered", func() bool { return h.readAhead.Load() == int64(len(input)) })
	close(release)
	r.waitClosed()
	if rest, _ := io.ReadAll(c); bytes.Contains(rest, pingresp) {
		t.Errorf("the server sent % x", rest)
	}
}

// The buffer is bounded, and the messages in it are reported when the connection ends.
func TestReadAheadIsBounded(t *testing.T) {
	const size = 1 << 10
	h, release := throttling(t)
	c, r := h.connect()
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = c.Write(bytes.Repeat(frame(mqtt.PUBLISH, 0, make([]byte, size-3)), 4*maxReadAhead/size))
	}()
	buffered := &h.readAhead
	testutil.Eventually(t, "the buffer is full", func() bool { return buffered.Load() >= maxReadAhead })
	r.conn.Close()
	close(release)
	r.waitClosed()
	_ = c.Close()
	testutil.Receive(t, written)
	if n := r.discarded.Load(); n < maxReadAhead/size || n > (maxReadAhead+readAheadChunk)/size+1 || !r.truncated.Load() {
		t.Errorf("%d messages were discarded, truncated: %v", n, r.truncated.Load())
	}
	if n := buffered.Load(); n != 0 {
		t.Errorf("%d bytes are still counted", n)
	}
}

// Every PUBLISH is handled once and in order, and every PINGREQ is answered once, regardless of how
// the stream is split into writes and when reading ahead starts and stops.
func TestReadAheadKeepsTheStream(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 10, 100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		h := start(t, Options{}, func(r *recorder) {
			r.packet = func(r *recorder, h mqtt.Header, body []byte) bool {
				if h.Type == mqtt.PUBLISH && len(body)%3 == 0 {
					r.conn.ReadAhead()
				}
				return r.answer(h)
			}
		})
		c, r := h.connect()
		var stream []byte
		want, pings := r.got(), 0
		for range 300 {
			if rng.IntN(3) == 0 {
				stream, pings = append(stream, frame(mqtt.PINGREQ, 0, nil)...), pings+1
				continue
			}
			body := bytes.Repeat([]byte{byte(rng.Uint32())}, rng.IntN(1<<rng.IntN(14)))
			stream, want = append(stream, frame(mqtt.PUBLISH, 0, body)...), append(want, fmt.Sprintf("%s0:%s", mqtt.PUBLISH, body))
		}
		for len(stream) > 0 {
			n := min(1+rng.IntN(1<<rng.IntN(12)), len(stream))
			mustWrite(t, c, stream[:n])
			stream = stream[n:]
		}
		testutil.Must(t, c.(*net.TCPConn).CloseWrite())
		r.waitClosed()
		got := slices.DeleteFunc(r.got(), func(p string) bool { return p == fmt.Sprintf("%s0:", mqtt.PINGREQ) })
		if answered := h.stats.packetsIn.Load() - uint64(len(want)); !slices.Equal(got, want) || answered != uint64(pings) {
			t.Fatalf("seed %d: %d of %d packets were handled, and %d of %d pings", seed, len(got), len(want), answered, pings)
		}
	}
}

func TestGoneOverOtherTransports(t *testing.T) {
	ca := newAuthority(t)
	for kind, options := range map[Kind]client.Options{TLS: {TLS: ca.client(nil, 0)}, WS: {WebSocket: "/mqtt"}, QUIC: {}} {
		open, closed := make(chan bool, 1), make(chan bool, 1)
		h := start(t, Options{ConnectTimeout: time.Hour}, func(r *recorder) {
			r.packet = func(r *recorder, _ mqtt.Header, _ []byte) bool {
				open <- !r.conn.Gone()
				closed <- testutil.Within(testutil.Timeout, r.conn.Gone)
				return false
			}
		}, Listener{Kind: kind, TLS: ca.files(TLSFiles{})})

		var c net.Conn
		var err error
		if kind == QUIC {
			c, err = quic.Dial(t.Context(), h.addr[kind], "127.0.0.1", ca.client(nil, 0))
		} else {
			options.Addr = h.addr[kind]
			c, err = client.Open(t.Context(), &options)
		}
		testutil.Must(t, err)
		mustWrite(t, c, frame(mqtt.CONNECT, 0, nil))
		wasOpen := testutil.Receive(t, open)
		_ = c.Close()
		if !wasOpen || !testutil.Receive(t, closed) {
			t.Errorf("%s: Gone is wrong; it was %v while the connection was open", kind, !wasOpen)
		}
	}
}

// Gone returns true only if the client has closed its socket and sent nothing after the current
// packet.
func TestGone(t *testing.T) {
	for _, following := range [][]byte{nil, frame(mqtt.PUBLISH, 0, []byte("last"))} {
		wait := testutil.Timeout
		if following != nil {
			wait = 100 * time.Millisecond // Gone must stay false, so a short wait is enough.
		}
		handling, closed, gone := make(chan struct{}), make(chan struct{}), make(chan bool, 2)
		h := start(t, Options{}, func(r *recorder) {
			r.packet = func(r *recorder, h mqtt.Header, _ []byte) bool {
				if h.Type == mqtt.CONNECT {
					gone <- r.conn.Gone()
					close(handling)
					testutil.Hold(t, closed)
					gone <- testutil.Within(wait, r.conn.Gone)
				}
				return true
			}
		})
		c := h.dial()
		mustWrite(t, c, frame(mqtt.CONNECT, 0, nil))
		testutil.Receive(t, handling)
		mustWrite(t, c, following)
		testutil.Must(t, c.Close())
		close(closed)
		r := h.next()
		r.waitClosed()
		if open, after := <-gone, <-gone; open || after != (following == nil) || (following != nil && len(r.got()) != 2) {
			t.Errorf("with %q after CONNECT: Gone is %v while open and %v after closing; handled %q", following, open, after, r.got())
		}
	}
}
