package bridge

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// batchBytes is how much is read or written at a time, unless a single packet is larger.
const batchBytes = 32 << 10

// frame is a packet from the remote broker.
type frame struct {
	mqtt.Header
	body []byte
	// the packet is a PUBLISH above the size limit, and body ends after its packet ID
	truncated bool
}

// batch holds the packets that arrived together. If err is set, the connection ended after them.
type batch struct {
	frames []frame
	err    error
}

// terms are the properties of a remote connection that depend on the remote broker.
type terms struct {
	version mqtt.Version
	private bool // the bridge identifies itself as a bridge in MQTT 3
	maxQoS  byte
	retain  bool
}

// hasNoLocal reports whether the remote broker withholds the bridge's own messages.
func (t *terms) hasNoLocal() bool { return t.version == mqtt.V5 || t.private }

// remote is one connection to the remote broker.
type remote struct {
	terms
	address   int // index in Config.Addresses
	present   bool
	window    int
	maxPacket int
	keepAlive time.Duration

	nc      net.Conn
	in      *bufio.Reader
	limit   int           // the size of the largest packet that is read completely
	timeout time.Duration // how long a read or a write may make no progress
	batches chan batch
	writes  chan []byte // unbuffered, so the writer has finished a buffer when it takes the next
	done    chan struct{}

	// Only the relay's goroutine uses these fields.
	out, spare []byte
}

func newRemote(nc net.Conn, t terms, limit int) *remote {
	c := &remote{
		terms: t, nc: nc, limit: limit, timeout: connectTimeout,
		batches: make(chan batch), writes: make(chan []byte), done: make(chan struct{}),
	}
	c.in = bufio.NewReaderSize(c, batchBytes)
	return c
}

// Read implements io.Reader. The timeout applies to each read instead of each packet, because a
// large packet takes long on a slow link.
func (c *remote) Read(b []byte) (int, error) {
	if err := c.nc.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.nc.Read(b)
}

// send queues a packet for the writer.
func (c *remote) send(p wire.Packet) { c.out = p.Append(c.out, c.version) }

// swap starts a new buffer after the writer has taken out.
func (c *remote) swap() { c.out, c.spare = c.spare[:0], c.out }

// readLoop passes incoming packets to the relay until the connection ends.
func (c *remote) readLoop() {
	for {
		var b batch
		for size := 0; size < batchBytes && b.err == nil && (size == 0 || c.hasWholeFrame()); {
			var f frame
			if f, b.err = readFrame(c.in, c.limit); b.err == nil {
				b.frames, size = append(b.frames, f), size+mqtt.MaxHeader+len(f.body)
			}
		}
		select {
		case c.batches <- b:
		case <-c.done:
			return
		}
		if b.err != nil {
			return
		}
	}
}

func (c *remote) hasWholeFrame() bool {
	b, _ := c.in.Peek(c.in.Buffered())
	h, n, _ := mqtt.ParseHeader(b)
	return n > 0 && n+h.Length <= len(b)
}

// readFrame reads one packet. Of a PUBLISH above the size limit, it keeps only what is needed to
// acknowledge the message.
func readFrame(in *bufio.Reader, limit int) (f frame, err error) {
	size := 0
	for n := 1; size == 0; n++ {
		b, err := in.Peek(n)
		if err == nil {
			f.Header, size, err = mqtt.ParseHeader(b)
		}
		if err != nil {
			return f, err
		}
	}
	_, _ = in.Discard(size) // the bytes are buffered
	keep := f.Length
	if f.truncated = size+f.Length > limit; f.truncated {
		if f.Type != mqtt.PUBLISH {
			return f, &mqtt.Error{Code: mqtt.PacketTooLarge, Reason: "the remote broker sent an oversized " + f.Type.String()}
		}
		b, err := in.Peek(2)
		if err != nil {
			return f, err
		}
		keep = min(keep, 2+int(binary.BigEndian.Uint16(b))+2)
	}
	f.body = make([]byte, keep)
	if _, err = io.ReadFull(in, f.body); err == nil {
		_, err = in.Discard(f.Length - keep)
	}
	return f, err
}

// writeLoop writes the relay's buffers, and closes the connection at the end. After an error it
// discards them, and leaves it to the reader to report the cause.
func (c *remote) writeLoop() {
	var err error
	for b := range c.writes {
		if err != nil {
			continue
		}
		if err = c.write(b); errors.Is(err, os.ErrDeadlineExceeded) {
			_ = c.nc.Close()
		}
	}
	_ = c.nc.Close()
}

func (c *remote) write(b []byte) error {
	const chunk = 2 * batchBytes
	for {
		n := min(len(b), chunk)
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.timeout)) // Write reports a closed connection
		if _, err := c.nc.Write(b[:n]); err != nil || n == len(b) {
			return err
		}
		b = b[n:]
		// PINGREQ waits behind a large packet, so the remote broker has nothing to respond to
		_ = c.nc.SetReadDeadline(time.Now().Add(c.timeout))
	}
}

// close ends the connection. It gives the writer a moment to write the queued packets.
func (c *remote) close() {
	const grace = time.Second
	close(c.done)
	abort := time.AfterFunc(grace, func() { _ = c.nc.Close() })
	defer abort.Stop()
	c.writes <- c.out
	c.writes <- nil // returns once the previous buffer has been written
	close(c.writes)
}
