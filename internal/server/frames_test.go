package server

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// trickle returns its input in pieces of at most size bytes, with errWouldBlock before each.
type trickle struct {
	in      []byte
	size    int
	blocked bool
	out     bytes.Buffer
}

func (t *trickle) Write(b []byte) (int, error) { return t.out.Write(b) }

func (t *trickle) Read(b []byte) (int, error) {
	t.blocked = !t.blocked
	if t.blocked {
		return 0, errWouldBlock
	}
	if len(t.in) == 0 {
		return 0, io.EOF
	}
	n := copy(b[:min(len(b), t.size)], t.in)
	t.in = t.in[n:]
	return n, nil
}

// readFrames decodes WebSocket frames. It returns the MQTT bytes, the server's response, and the
// error that ended the stream.
func readFrames(frames []byte, pieceSize int) (payload, response []byte, err error) {
	under := &trickle{in: frames, size: pieceSize}
	w, buf := &wsStream{c: &conn{s: new(Server)}, inner: under}, make([]byte, 300)
	for err == nil || errors.Is(err, errWouldBlock) {
		var n int
		n, err = w.Read(buf)
		payload = append(payload, buf[:n]...)
	}
	return payload, under.out.Bytes(), err
}

func clientFrame(op ws.OpCode, fin bool, payload []byte) []byte {
	return ws.MustCompileFrame(ws.MaskFrameWith(ws.NewFrame(op, fin, payload), [4]byte{1, 2, 3, 4}))
}

// Messages of any size and fragmentation, with pings between them, can be read in pieces of any
// size.
func TestFramesResumeAtEveryByte(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	var frames, want, pongs []byte
	for op := ws.OpBinary; len(want) < 300_000; {
		payload := make([]byte, []int{0, 1, 125, 126, 1000, 65535, 65536}[rng.IntN(7)])
		for i := range payload {
			payload[i] = byte(rng.Uint32())
		}
		ping, fin := payload[:min(len(payload), 125)], rng.IntN(2) == 0
		frames = slices.Concat(frames, clientFrame(op, fin, payload), clientFrame(ws.OpPing, true, ping))
		want, pongs = append(want, payload...), append(pongs, ws.MustCompileFrame(ws.NewPongFrame(ping))...)
		op = ws.OpContinuation
		if fin {
			op = ws.OpBinary
		}
	}
	for _, size := range []int{1, 2, 7, 300} {
		if got, response, err := readFrames(frames, size); !bytes.Equal(got, want) || !bytes.Equal(response,
			pongs) || !errors.Is(err, io.EOF) {
			t.Errorf("in pieces of %d: got %d of %d payload bytes and %d of %d response bytes, %v",
				size, len(got), len(want), len(response), len(pongs), err)
		}
	}
}

func TestFramesThatEndTheConnection(t *testing.T) {
	for name, c := range map[string]struct {
		frames []byte
		status ws.StatusCode
	}{
		"unmasked":           {ws.MustCompileFrame(ws.NewBinaryFrame([]byte("x"))), ws.StatusProtocolError},
		"stray continuation": {clientFrame(ws.OpContinuation, true, nil), ws.StatusProtocolError},
		"unfinished message": {
			slices.Concat(clientFrame(ws.OpBinary, false, nil), clientFrame(ws.OpBinary, true, nil)), ws.StatusProtocolError,
		},
		"long ping":              {clientFrame(ws.OpPing, true, make([]byte, 126)), ws.StatusProtocolError},
		"reserved opcode":        {clientFrame(3, true, nil), ws.StatusProtocolError},
		"compressed":             {[]byte{0xC2, 0x80, 0, 0, 0, 0}, ws.StatusProtocolError},
		"negative length":        {[]byte{0x82, 0xFF, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}, ws.StatusProtocolError},
		"truncated close status": {clientFrame(ws.OpClose, true, []byte{3}), ws.StatusProtocolError},
		"text":                   {clientFrame(ws.OpText, true, []byte("x")), ws.StatusUnsupportedData},
		"close with a status":    {clientFrame(ws.OpClose, true, ws.NewCloseFrameBody(ws.StatusGoingAway, "bye")), ws.StatusGoingAway},
	} {
		before, after := clientFrame(ws.OpBinary, true, []byte("before")), clientFrame(ws.OpBinary, true, []byte("after"))
		got, response, err := readFrames(slices.Concat(before, c.frames, after), 300)
		want := ws.MustCompileFrame(ws.NewCloseFrame(ws.NewCloseFrameBody(c.status, "")))
		if string(got) != "before" || !bytes.Equal(response, want) || errors.Is(err, io.EOF) {
			t.Errorf("%s: read %q and %v, responded with %x", name, got, err, response)
		}
	}
}

// The result does not depend on how the input is split.
func FuzzFrames(f *testing.F) {
	f.Add(slices.Concat(clientFrame(ws.OpBinary, false, make([]byte, 200)), clientFrame(ws.OpPing, true, []byte("p")),
		clientFrame(ws.OpClose, true, nil)), byte(3))
	f.Fuzz(func(t *testing.T, frames []byte, size byte) {
		want, wantResponse, wantErr := readFrames(frames, 300)
		got, response, err := readFrames(frames, 1+int(size))
		if !bytes.Equal(got, want) || !bytes.Equal(response, wantResponse) || err.Error() != wantErr.Error() {
			t.Errorf("got %x, %x, %v; want %x, %x, %v", got, response, err, want, wantResponse, wantErr)
		}
	})
}
