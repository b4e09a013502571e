package server

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// packetLog is a Client that only records the packets it receives.
type packetLog struct {
	max     int
	packets []string
	bad     int
}

func (n *packetLog) BeginBatch() {}
func (n *packetLog) EndBatch()   {}

func (n *packetLog) Packet(h mqtt.Header, body []byte) bool {
	n.packets = append(n.packets, fmt.Sprintf("%d/%d/%d:%s", h.Type, h.Flags, h.Length, body))
	return true
}
func (n *packetLog) InvalidPacket(error)       { n.bad++ }
func (n *packetLog) MaxPacket() int            { return n.max }
func (n *packetLog) Connected() bool           { return false }
func (n *packetLog) ExpectsMore() bool         { return false }
func (n *packetLog) KeepAlive() time.Duration  { return 0 }
func (n *packetLog) KeepAliveExpired()         {}
func (n *packetLog) Discarded(int, bool)       {}
func (n *packetLog) Disconnecting(*mqtt.Error) {}
func (n *packetLog) Drained()                  {}
func (n *packetLog) InputEnded() bool          { return false }
func (n *packetLog) Quiet()                    {}
func (n *packetLog) Closed(string)             {}

// FuzzFraming splits a stream at arbitrary points, and checks that the Client receives the same
// packets as from the unsplit stream. The buffers must stay within twice the received bytes plus 64
// KiB.
func FuzzFraming(f *testing.F) {
	complete, _ := stream()
	f.Add(complete, []byte{1, 5, 2, 100, 3})
	f.Add([]byte{0x30, 0xFF, 0xFF, 0xFF, 0x7F, 1, 2, 3}, []byte{1, 1, 1, 1, 1, 1}) // claims 256 MB
	// five-byte length
	f.Add([]byte{0x30, 0xFF, 0xFF, 0xFF, 0xFF, 0x01}, []byte{5})
	// overlong length
	f.Add([]byte{0xC0, 0x80, 0x00, 0xC0, 0x00}, []byte{2})
	f.Add(append(frame(mqtt.PUBLISH, 0, make([]byte, 5000)), complete...), []byte{255, 0, 255})
	f.Fuzz(func(t *testing.T, b, cuts []byte) {
		const maxBytes = 8 << 10
		want := &packetLog{max: maxBytes}
		wantOK := feedAtOnce(want, b)
		got := &packetLog{max: maxBytes}
		ok := feed(t, got, b, cuts)
		if ok != wantOK || got.bad != want.bad || !slices.Equal(got.packets, want.packets) {
			t.Errorf("got %v, bad %d, %q\nwant %v, bad %d, %q", ok, got.bad, got.packets, wantOK, want.bad, want.packets)
		}
	})
}

// feedAtOnce passes the packets in b to c. It returns false if b contains invalid input.
func feedAtOnce(c *packetLog, b []byte) bool {
	for len(b) > 0 {
		h, n, err := mqtt.ParseHeader(b)
		if n > 0 && h.Type != mqtt.CONNECT { // c is never connected
			err = mqtt.Header{Type: h.Type, Flags: h.Flags}.Check(mqtt.V5)
		}
		if err != nil || (n > 0 && n+h.Length > c.max) {
			c.bad++
			return false
		}
		if n == 0 || len(b) < n+h.Length {
			return true
		}
		c.Packet(h, b[n:n+h.Length])
		b = b[n+h.Length:]
	}
	return true
}

// feed imitates conn.serve with b as the input. The input arrives in pieces of cuts[i]*8+1 bytes,
// and the connection goes idle after each piece.
func feed(t *testing.T, client Client, b, cuts []byte) bool {
	s := &Server{opts: (&Options{}).withDefaults(), clock: atomic.Uint32{}}
	// marked dead because there is no socket to close
	c := &conn{s: s, l: &listener{}, client: client, dead: true}
	defer func() {
		if c.in != nil {
			s.inPool.put(c.in)
		}
		if held := s.inPool.held.Load(); held != 0 {
			t.Errorf("%d bytes of buffers are still held at the end", held)
		}
	}()
	for i, received := 0, 0; len(b) > 0; i++ {
		piece := b
		if i < len(cuts) {
			piece = b[:min(len(b), int(cuts[i])*8+1)]
		}
		b = b[len(piece):]
		for r := bytes.NewReader(piece); r.Len() > 0; {
			n, _ := r.Read(c.readSpace())
			received += n
			c.noteRead(n)
			if held := s.inPool.held.Load(); held > int64(2*received+64<<10) {
				t.Fatalf("%d bytes of buffers are held after receiving %d", held, received)
			}
			if !c.handleInput() {
				return false
			}
		}
		c.shrink()
	}
	return true
}
