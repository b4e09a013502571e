package server

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/gobwas/ws"
)

var errTextFrame = errors.New("received a WebSocket frame that is not binary")

const noCloseFrame = "closed without a WebSocket close frame, by a proxy or the client"

// closeFrameError means that the client has sent a close frame with this status code.
type closeFrameError ws.StatusCode

func (e closeFrameError) Error() string {
	return fmt.Sprint("closed by the client, WebSocket status ", uint16(e))
}

// wsStream presents the payloads of a WebSocket's binary frames as a continuous byte stream
// [MQTT-6.0.0-2]. Reading can stop at any byte and resume later, which an event loop requires and
// WebSocket libraries do not support.
type wsStream struct {
	c      *conn
	inner  io.ReadWriter  // the socket, or the TLS connection on top of it
	client netip.AddrPort // from X-Forwarded-For, or else the socket's peer address

	pings   bool // see conn.wantsPings
	pingDue atomic.Bool

	// Only the reader uses these fields.
	early      []byte // input that arrived together with the HTTP request
	err        error
	frame      ws.Header
	done       int64  // payload bytes of the current frame read so far
	control    []byte // payload of the current control frame read so far
	header     [ws.MaxHeaderSize]byte
	headerSize uint8 // number of valid bytes in header
	inPayload  bool
	fragmented bool

	mu     sync.Mutex // held while a frame is written
	closed bool       // a close frame was sent
}

// Read implements io.Reader.
func (w *wsStream) Read(b []byte) (n int, err error) {
	for n == 0 && w.err == nil && err == nil {
		n = copy(b, w.early)
		if n > 0 {
			w.early = w.early[n:]
		} else {
			w.early = nil
			n, err = w.inner.Read(b)
		}
		n = w.decode(b[:n])
	}
	if n > 0 {
		return n, nil // If there was an error, the next read of w.inner returns it again.
	}
	return 0, cmp.Or(w.err, err)
}

// decode strips the framing from b in place, leaving the MQTT bytes at the start of b, and returns
// their length. It stops at the first error.
func (w *wsStream) decode(b []byte) (n int) {
	for rest := b; len(rest) > 0 && w.err == nil; {
		if !w.inPayload {
			rest = w.takeHeader(rest)
		}
		if !w.inPayload {
			continue
		}
		payload := rest[:min(int64(len(rest)), w.frame.Length-w.done)]
		ws.Cipher(payload, w.frame.Mask, int(w.done%4))
		rest, w.done = rest[len(payload):], w.done+int64(len(payload))
		w.inPayload = w.done < w.frame.Length
		if !w.frame.OpCode.IsControl() {
			n += copy(b[n:], payload)
		} else {
			w.control = append(w.control, payload...)
			if !w.inPayload {
				w.err, w.control = w.handleControl(), nil
			}
		}
	}
	return n
}

// takeHeader consumes the bytes of a frame header from b, and starts the frame once the header is
// complete.
func (w *wsStream) takeHeader(b []byte) (rest []byte) {
	h := w.header[:]
	for int(w.headerSize) < frameHeaderSize(h[:w.headerSize]) {
		if len(b) == 0 {
			return nil
		}
		h[w.headerSize], b = b[0], b[1:]
		w.headerSize++
	}
	f := ws.Header{Fin: h[0]&0x80 != 0, Rsv: h[0] >> 4 & 7, OpCode: ws.OpCode(h[0] & 15), Masked: h[1]&0x80 != 0}
	f.Length = int64(h[1] & 127)
	switch f.Length {
	case 126:
		f.Length = int64(binary.BigEndian.Uint16(h[2:]))
	case 127:
		f.Length = int64(binary.BigEndian.Uint64(h[2:]))
	}
	if f.Masked {
		f.Mask = [4]byte(h[w.headerSize-4:])
	}
	w.frame, w.done, w.headerSize = f, 0, 0
	w.err = w.checkFrame()
	w.inPayload = w.err == nil
	return b
}

// frameHeaderSize returns the size of the frame header that starts with h. If h is too short to
// determine that, it returns the minimum size.
func frameHeaderSize(h []byte) int {
	if len(h) < 2 {
		return 2
	}
	size := 2 + 4*int(h[1]>>7)
	switch h[1] & 127 {
	case 126:
		size += 2
	case 127:
		size += 8
	}
	return size
}

func (w *wsStream) checkFrame() error {
	state := ws.StateServerSide
	if w.fragmented {
		state = state.Set(ws.StateFragmented)
	}
	// Paho for Python, and older versions of Paho for C, do not mask their answer to our pings.
	// Masking protects proxies from a payload that a web page has chosen, and this frame has none.
	if w.frame.OpCode == ws.OpPong && w.frame.Length == 0 {
		w.frame.Masked = true
	}
	err := ws.CheckHeader(w.frame, state)
	if w.frame.Length < 0 {
		err = ws.ErrHeaderLengthMSB
	}
	switch {
	case err != nil:
		w.sendClose(ws.StatusProtocolError)
		return fmt.Errorf("malformed WebSocket frame: %w", err)
	case w.frame.OpCode == ws.OpText: // [MQTT-6.0.0-1]
		w.sendClose(ws.StatusUnsupportedData)
		return errTextFrame
	case w.frame.OpCode.IsData():
		w.fragmented = !w.frame.Fin
	}
	return nil
}

func (w *wsStream) handleControl() error {
	switch w.frame.OpCode {
	case ws.OpPing:
		// If the client has closed its socket, the frames after this one must still be handled.
		if err := w.writeFrame(ws.OpPong, w.control); errors.Is(err, errBacklog) {
			return err
		}
	case ws.OpClose:
		status, reason := ws.ParseCloseFrameData(w.control)
		switch {
		case len(w.control) == 0:
			status = ws.StatusNoStatusRcvd
			_ = w.writeFrame(ws.OpClose, nil)
		case ws.CheckCloseFrameData(status, reason) != nil:
			w.sendClose(ws.StatusProtocolError)
		default:
			w.sendClose(status)
		}
		return closeFrameError(status)
	}
	return nil
}

// sendClose sends a close frame, unless one has already been sent.
func (w *wsStream) sendClose(status ws.StatusCode) {
	_ = w.writeFrame(ws.OpClose, ws.NewCloseFrameBody(status, ""))
}

// Write writes b as one binary message.
func (w *wsStream) Write(b []byte) (int, error) {
	if err := w.writeFrame(ws.OpBinary, b); err != nil {
		return 0, err
	}
	return len(b), nil
}

func (w *wsStream) writeFrame(op ws.OpCode, payload []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return net.ErrClosed
	}
	w.closed = op == ws.OpClose
	buf := w.c.s.outPool.get(ws.MaxHeaderSize + len(payload))
	defer w.c.s.outPool.put(buf)
	b := buf.mem[:1]
	b[0] = 0x80 | byte(op)
	switch n := len(payload); {
	case n < 126:
		b = append(b, byte(n))
	case n <= math.MaxUint16:
		b = binary.BigEndian.AppendUint16(append(b, 126), uint16(n))
	default:
		b = binary.BigEndian.AppendUint64(append(b, 127), uint64(n))
	}
	_, err := w.inner.Write(append(b, payload...))
	return err
}
