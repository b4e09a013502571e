package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const (
	connectTimeout = 10 * time.Second
	// how long to wait for the broker to close the connection after DISCONNECT
	disconnectTimeout = time.Second
	// the shortest silence after which the broker is declared dead
	minSilence    = 30 * time.Second
	forever       = 365 * 24 * time.Hour
	maxRetryDelay = 30 * time.Second
	readAhead     = 16 // packets that are decoded before they are handled
	maxBatch      = 64 // packets per write
	selectEvery   = 16 // turns of a busy session between checks of its timers and signals
)

// handler is the part of a session that differs between pub, sub and bench.
type handler interface {
	connected()
	wantsMessages() bool
	received(m *message) error
	subscribed(ack *mqtt.Suback) error
	// published is called when a QoS 1 or 2 message is acknowledged or rejected.
	published(m *mqtt.Publish, ack *mqtt.Ack) error
}

// session is the MQTT client of pub, sub and bench. One goroutine handles all packets and all
// input, so that messages and the lines of -d are printed in the order of the packets.
type session struct {
	*options
	broker  *Connector
	hello   mqtt.Connect
	handler handler

	// input delivers functions that the session runs whenever it can send another message.
	input <-chan func()
	// idle, if it is not nil, ends the session when it fires.
	idle <-chan time.Time

	lastID      uint16
	queued      []*mqtt.Publish      // messages that wait for the send window
	inFlight    map[uint16]*exchange // messages that wait for an acknowledgment
	sent        uint64               // number of exchanges so far
	maxInFlight int
	unreleased  map[uint16]*message // QoS 2 messages that await PUBREL; nil once handled
	finishing   bool                // disconnect once all messages are acknowledged
	everOnline  bool

	*connection
}

// connection is the state that ends with the network connection.
type connection struct {
	conn      *wire.Conn
	silence   *silenceLimit
	out       []wire.Packet     // packets for the next write
	connack   *mqtt.Connack     // nil until the broker has accepted the connection
	aliases   map[uint16][]byte // topic aliases of the broker
	aliasSent bool              // the broker knows the topic alias of -D
	// fires if the broker does not answer CONNECT, or does not close after DISCONNECT
	deadline  <-chan time.Time
	closing   bool  // DISCONNECT has been sent
	unwritten error // why a write failed
	ended     chan struct{}
	workers   sync.WaitGroup
}

// incoming is a packet from the broker, or the error that ended the connection.
type incoming struct {
	packet any
	body   []byte
	err    error
}

func newSession(o *options) (*session, error) {
	c, err := o.connector()
	if err != nil {
		return nil, err
	}
	return c.newSession(""), nil
}

func (c *Connector) newSession(id string) *session {
	return &session{
		options: c.o, broker: c, hello: c.hello(id), maxInFlight: min(cmp.Or(c.o.window, defaultWindow), 1<<15),
		inFlight: map[uint16]*exchange{}, unreleased: map[uint16]*message{}, connection: &connection{},
	}
}

// run connects and serves the session. After a failure, it connects again if retry agrees.
func (s *session) run(ctx context.Context, retry func(error) bool) error {
	for delay := time.Second; ; {
		err := s.connect(ctx)
		if err == nil || ctx.Err() != nil || !retry(err) {
			return err
		}
		if s.connack != nil || s.Mosquitto {
			delay = time.Second
		}
		if !s.Mosquitto {
			s.warn("rocketmqtt: %v; retrying\n", err)
		}
		if !syncutil.Sleep(ctx, delay) {
			return ctx.Err()
		}
		delay = min(2*delay, maxRetryDelay)
	}
}

// connect serves one network connection.
func (s *session) connect(ctx context.Context) error {
	c := &connection{ended: make(chan struct{}), aliases: map[uint16][]byte{}}
	s.connection = c
	timeout := connectTimeout
	if s.Mosquitto {
		timeout = time.Duration(s.keepAlive) * time.Second
	}
	dialCtx, cancel := context.WithTimeout(ctx, timeout)
	nc, err := s.broker.open(dialCtx)
	cancel()
	if err != nil {
		if isHandshakeCutShort(err) {
			err = fmt.Errorf("%w: the port may speak another protocol, or require a PROXY header from this address", err)
		}
		if n := &s.broker.node; (n.WebSocket != "" || n.QUIC) && ctx.Err() == nil {
			return err // mosquitto's tools have no text for this
		}
		return dialFailure(err)
	}
	c.silence = &silenceLimit{Conn: nc}
	c.conn, c.deadline = wire.New(c.silence, s.version), time.After(timeout)
	packets := make(chan incoming, readAhead)
	c.workers.Go(func() { c.read(packets) })
	defer func() {
		close(c.ended)
		_ = c.conn.Close()
		for range packets { // unblocks the reader
		}
		c.workers.Wait()
	}()
	s.send(&s.hello, "CONNECT")
	return s.serve(ctx, packets)
}

func (c *connection) read(packets chan<- incoming) {
	defer close(packets)
	for err := error(nil); err == nil; {
		var p any
		p, err = c.conn.Read(forever)
		packets <- incoming{p, c.conn.Body(), err}
	}
}

func (s *session) serve(ctx context.Context, packets <-chan incoming) (err error) {
	for turn, stop := 0, ctx.Done(); err == nil; turn++ {
		s.sendQueued()
		input := s.input
		if !s.canPublish() {
			input = nil
		}
		if len(s.out) > 0 && (len(packets) == 0 || len(s.out) >= maxBatch) {
			s.flush()
		}
		// The select is a large part of the cost of a QoS 0 message, so most turns skip it if work
		// is waiting.
		var p incoming
		switch skip := turn%selectEvery != 0; {
		case skip && len(input) > 0:
			(<-input)()
		case skip && len(packets) > 0:
			p = <-packets
		default:
			select {
			case p = <-packets:
			case next := <-input:
				next()
			case <-s.idle:
				s.finishing = true
			case <-s.deadline:
				return s.lost(incoming{err: context.DeadlineExceeded})
			case <-stop:
				stop = nil
				if s.connack == nil {
					return ctx.Err()
				}
				s.interrupt()
			}
		}
		if p.err != nil {
			return s.lost(p)
		}
		if p.packet != nil {
			err = s.handle(p)
		}
	}
	return err
}

// flush writes the pending packets. If that fails, the reader reports why, because the broker may
// have sent a DISCONNECT with a reason before it closed the connection.
func (s *session) flush() {
	if err := s.conn.Send(s.out...); err != nil {
		s.unwritten = cmp.Or(s.unwritten, err)
		s.deadline = time.After(disconnectTimeout)
	}
	clear(s.out)
	s.out = s.out[:0]
}

// lost returns the error for a connection that has ended, or nil if that was expected.
func (s *session) lost(p incoming) error {
	var malformed *mqtt.Error
	cause := p.err
	switch {
	case s.closing && s.tool == pub && !s.Mosquitto && errors.Is(cause, errno.ConnReset):
		cause = errors.New("the broker closed the connection before it had read all messages")
	case s.closing && s.unwritten == nil:
		return nil
	case errors.As(cause, &malformed) && s.connack == nil && len(p.body) == 2 && p.body[1] == 1:
		// An MQTT 3 broker refuses MQTT 5 with a CONNACK in its own format.
		return s.refused(&mqtt.Connack{Code: mqtt.UnsupportedProtocolVersion}, byte(mqtt.UnsupportedProtocolVersion))
	case malformed != nil:
		return &failure{status: exitProtocol, stderr: textProtocol, cause: cause}
	case isTLSAlert(cause): // in TLS 1.3, a rejected client certificate shows only now
	case isClosedByPeer(cause) && s.connack == nil:
		cause = s.broker.node.explainEarlyClose()
	case errors.Is(cause, io.EOF) && s.version != mqtt.V5 && len(s.inFlight) > 0:
		cause = errors.New("the broker closed the connection without acknowledging a message, " +
			"which is how MQTT 3 refuses one that is too large or cannot be stored; the broker's log has the reason")
	case errors.Is(cause, io.EOF):
		cause = errors.New("the broker closed the connection")
	case s.connack == nil:
		cause = fmt.Errorf("%s did not respond to CONNECT: %w", s.broker.node.Addr, cause)
	default:
		cause = cmp.Or(s.unwritten, cause)
	}
	return &failure{status: exitLost, stderr: textLost, cause: cause}
}

func isTLSAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// interrupt disconnects after a signal or a timeout. Like mosquitto's tools, it has the broker
// publish the will.
func (s *session) interrupt() {
	code := mqtt.Success
	if s.Mosquitto || s.hello.HasWill {
		code = mqtt.DisconnectWithWill
	}
	s.disconnect(code)
}

// disconnect sends DISCONNECT. The session then waits for the broker to close the connection, which
// shows that it has read everything.
func (s *session) disconnect(code mqtt.ReasonCode) {
	if s.closing {
		return
	}
	p := s.propertiesOf("disconnect")
	s.send(&mqtt.Disconnect{
		Code: code, HasSessionExpiry: p.has("session-expiry-interval"), SessionExpiry: p.number("session-expiry-interval", 0),
		Reason: string(p.bytes("reason-string")), ServerReference: string(p.bytes("server-reference")), User: p.users(),
	}, "DISCONNECT")
	s.closing, s.deadline = true, time.After(disconnectTimeout)
	s.flush()
}

// send adds a packet to the next write, and describes it for -d.
func (s *session) send(p wire.Packet, format string, args ...any) {
	if !s.closing {
		s.trace("sending "+format, args...)
		s.out = append(s.out, p)
	}
}

// trace prints a line about a packet if -d is set.
func (s *session) trace(format string, args ...any) {
	if s.debug {
		s.debugf("Client %s %s", cmp.Or(string(s.hello.ClientID), "(null)"), fmt.Sprintf(format, args...))
	}
}

// startPings sends PINGREQ from its own goroutine, so that the connection survives while the
// session waits for a slow reader of standard output.
func (s *session) startPings(keepAlive time.Duration) {
	if keepAlive == 0 {
		return
	}
	c := s.connection
	c.silence.limit.Store(int64(max(2*keepAlive, minSilence)))
	c.workers.Go(func() {
		ticker := time.NewTicker(keepAlive * 3 / 4)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				s.trace("sending PINGREQ")
				_ = c.conn.Send(wire.Ping{}) // the reader notices a dead connection
			case <-c.ended:
				return
			}
		}
	})
	_ = c.silence.extend() // for the Read that is already waiting
}

// silenceLimit fails a Read if no byte arrives for a while. Unlike a deadline per packet, it lets a
// large message take any time.
type silenceLimit struct {
	net.Conn
	limit atomic.Int64 // a time.Duration; 0 means none
}

func (c *silenceLimit) extend() error {
	return c.Conn.SetReadDeadline(time.Now().Add(cmp.Or(time.Duration(c.limit.Load()), forever)))
}

// SetReadDeadline ignores the deadline that wire.Conn sets for each packet, which Read would
// replace anyway.
func (*silenceLimit) SetReadDeadline(time.Time) error { return nil }

// Read implements io.Reader.
func (c *silenceLimit) Read(b []byte) (int, error) {
	if err := c.extend(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}
