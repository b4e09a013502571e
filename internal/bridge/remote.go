package bridge

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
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

	guessed  bool   // the broker has not clearly refused the better terms; see negotiate.go
	fallback string // why MQTT 5 has failed, if it was tried
}

// hasNoLocal reports whether the remote broker withholds the bridge's own messages.
func (t *terms) hasNoLocal() bool { return t.version == mqtt.V5 || t.private }

// remote is one connection to the remote broker.
type remote struct {
	terms
	address            int // index in Config.Addresses
	present            bool
	window, windowQoS2 int
	maxPacket          int // that the remote broker accepts
	keepAlive          time.Duration
	connectTime        time.Duration // from the dial to the CONNACK
	timeout            time.Duration // how long the remote broker may be silent on an idle link

	nc      net.Conn
	meter   *meter
	in      *bufio.Reader
	limit   int // the size of the largest packet that is read completely
	batches chan batch
	blocked atomic.Bool // the reader is waiting for the relay
	writes  chan []byte // unbuffered, so the writer has finished a buffer when it takes the next
	done    chan struct{}

	// Only the relay's goroutine uses the remaining fields.
	out, spare []byte
	liveness   liveness
	recheckAt  time.Time // when to repeat the better offers, if the terms are a guess

	// These are offsets in the output.
	flushed      int64                   // the start of out
	arrived      int64                   // the end of the last packet that got a response
	acknowledged [mqtt.PUBCOMP + 1]int64 // likewise, by the type of the acknowledgment

	pings      []ping
	lastPing   ping
	answeredAt time.Time // when the last ping that was answered was sent
	quietAt    time.Time // likewise, for a ping during which activity did not change
	activity   int64     // counts the incoming packets that belong to QoS 1 and 2 messages
	lastAck    time.Time

	isRocketmqtt bool // it sends markers, and answers every packet or closes the connection
	marker       marker
}

func newRemote(nc net.Conn, socket *meter, t terms, limit int) *remote {
	return &remote{
		terms: t, nc: nc, meter: socket, in: bufio.NewReaderSize(nc, batchBytes), limit: limit,
		batches: make(chan batch), writes: make(chan []byte), done: make(chan struct{}),
	}
}

// hasResumed reports whether the remote broker has said that the session is present. MQTT 3.1 has
// no such flag, so present is an assumption there.
func (c *remote) hasResumed() bool { return c.present && c.version != mqtt.V31 }

// offset returns the number of bytes that have been queued on this connection.
func (c *remote) offset() int64 { return c.flushed + int64(len(c.out)) }

// send queues a packet for the writer.
func (c *remote) send(p wire.Packet) { c.out = p.Append(c.out, c.version) }

// swap starts a new buffer after the writer has taken out.
func (c *remote) swap() {
	c.flushed, c.out, c.spare = c.offset(), c.spare[:0], c.out
	if cap(c.spare) > 4*batchBytes {
		c.spare = nil // a large message must not stay in memory
	}
}

// readLoop passes incoming packets to the relay until the connection ends.
func (c *remote) readLoop() {
	for {
		var b batch
		for size := 0; size < batchBytes && b.err == nil && (size == 0 || c.hasWholeFrame()); {
			var f frame
			f, b.err = readFrame(c.in, c.limit)
			if b.err == nil {
				b.frames, size = append(b.frames, f), size+mqtt.MaxHeader+len(f.body)
			}
		}
		c.blocked.Store(true)
		select {
		case c.batches <- b:
			c.blocked.Store(false)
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
	f.truncated = size+f.Length > limit
	if f.truncated {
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
	_, err = io.ReadFull(in, f.body)
	if err == nil {
		_, err = in.Discard(f.Length - keep)
	}
	return f, err
}

// isClose reports whether the error of a read means that the other side has ended the connection.
func isClose(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || isReset(err) || client.IsWebSocketClose(err)
}

// writeLoop writes the relay's buffers, and closes the connection at the end. After an error it
// discards them, and leaves it to the reader to report the cause.
func (c *remote) writeLoop() {
	var err error
	for b := range c.writes {
		if err == nil && len(b) > 0 {
			_, err = c.nc.Write(b)
		}
	}
	_ = c.nc.Close()
}

// close ends the connection. It gives the writer a moment to write the queued packets.
func (c *remote) close() {
	const grace = time.Second
	close(c.done)
	abort := time.AfterFunc(grace, func() { _ = c.meter.Close() })
	defer abort.Stop()
	c.writes <- c.out
	c.writes <- nil // returns once the previous buffer has been written
	close(c.writes)
}
