package server

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Three things that the connections share are held for as long as the peer likes: the memory for
// an incomplete packet, the memory for unread output, and a listener's slot for a handshake. Their
// timeouts are generous, because most stalls harm nobody. While another client is waiting, the
// scanner applies the much shorter ones in stallLimits.
//
// The stalled connection is closed without a DISCONNECT, like one that has timed out. Every library
// that reconnects at all does so after that, and repeats what has not been acknowledged.

// stallLimits holds the multiples of Options.stall, in ticks.
type stallLimits struct {
	wait      int32 // [1 s] a shorter wait for a lane is normal, and costs nobody a connection
	handshake int32 // [2 s] a client sends its first message as soon as it has connected
	input     int32 // [5 s] outlasts two retransmissions of a TCP segment
	output    int32 // [10 s] a slow reader opens its TCP window only in large steps
	longWait  int32 // [10 s] a wait that is a problem even if the holder makes progress
	problem   int32 // [30 s] how long the problem outlasts the wait
}

func (s *Server) stallLimits() stallLimits {
	fifths := func(n time.Duration) int32 { return int32(s.ticks(s.opts.stall * n / 5)) }
	return stallLimits{
		wait: fifths(1), handshake: fifths(2), input: fifths(5), output: fifths(10), longWait: fifths(10), problem: fifths(30),
	}
}

const (
	// progressBytes is the amount of input that counts as progress without completing a packet. The
	// slowest real links carry more than that in Options.stall.
	progressBytes = 256
	// firstMessageBytes is less than any ClientHello or WebSocket request.
	firstMessageBytes = 32
)

// Sharer is implemented by a Client that can be named in a problem, and that knows whether others
// are waiting for its output. Its methods are called only after Client.Connected has returned true,
// and must not block.
type Sharer interface {
	ID() string
	// DelaysOthers reports whether another client is waiting for memory that is in use until this
	// client has read its output.
	DelaysOthers() bool
}

var _ Sharer = (*session.Client)(nil)

// noteInput counts n bytes from the socket. They are counted before decoding, because one TLS
// record can take a minute on a slow link.
func (c *conn) noteInput(n int) {
	if total := c.sock.received.Add(uint32(n)); total/progressBytes == (total-uint32(n))/progressBytes {
		return
	}
	now := c.s.now()
	before, active := c.progressAt.Swap(now), c.lastPacketAt.Load()
	if n >= progressBytes && active != 0 && c.partialAt.Load() != 0 {
		gap := min(since(now, before), since(now, active), c.s.stalls.input)
		c.longestGap.Store(max(c.longestGap.Load(), gap))
	}
}

// checkUpload closes c if it has stopped in the middle of a packet whose memory others are waiting
// for. silent does not include the time in which the server was not reading.
func (c *conn) checkUpload(now uint32, silent int32) (closed bool) {
	s, lane := c.s, laneID(c.holds.Load())
	waited := s.longestWait[lane]
	if lane == noLane || waited < s.stalls.wait {
		return false
	}

	// A slow link delivers whole segments, which are 7 s apart at 200 bytes per second. An upload
	// that has already recovered from a pause therefore gets up to twice the time.
	isStalled := silent > s.stalls.input+c.longestGap.Load()
	awaitsReader := c.sock.isAttached() && c.readiness.Load()&claimed != 0
	switch {
	case isStalled && !awaitsReader:
		s.stats.timeouts.Add(1)
		c.evict(now, stalledUpload, &mqtt.Error{
			Reason:    "the client stopped in the middle of a packet while others were waiting",
			LogFields: []any{"waited", time.Duration(silent) * s.opts.tick, "hint", hintStalledUpload},
		})
		return true
	case lane != unreserved && waited > s.stalls.longWait:
		s.blame(now, slowUpload, c)
	}
	return false
}

// checkUnreadOutput closes c if it has stopped reading output whose memory others need. blocked is
// the time since a write last made progress.
func (c *conn) checkUnreadOutput(now uint32, blocked int32) (closed bool) {
	s := c.s
	if blocked <= s.stalls.output || !c.full.Load() {
		return false
	}
	deniedAt := s.outputDeniedAt.Load()
	isNeeded := deniedAt != 0 && since(now, deniedAt) <= s.stalls.wait
	c.asSharer(func(client Sharer) { isNeeded = isNeeded || client.DelaysOthers() })
	if !isNeeded {
		return false
	}

	// On a slow link, the kernel can take longer than the timeout to ask for more output.
	isDelivering := false
	c.sock.control(func(fd int) { isDelivering = isDeliveringFD(fd, s.opts.stall) })
	if isDelivering {
		return false
	}
	s.stats.slow.Add(1)
	c.evict(now, stalledReader, &mqtt.Error{
		Reason:    "the client stopped reading while others were waiting",
		LogFields: []any{"waited", time.Duration(blocked) * s.opts.tick, "hint", hintStalledReader},
	})
	return true
}

// checkHandshake closes c if it has not begun its handshake while another socket needs its slot. A
// handshake that has begun keeps the whole of Options.ConnectTimeout, because a microcontroller may
// compute for seconds between its messages.
func (c *conn) checkHandshake(now uint32) {
	if !c.opening.Load() || since(now, c.acceptedAt) <= c.s.stalls.handshake || !c.l.isCrowded(now) {
		return
	}
	if c.l.tls == nil && c.l.web == nil && c.sock.proxied == nil { // nothing waits for the client
		return
	}
	// In a storm, the handshake's goroutine may not have had the CPU time to read.
	if hasUnreadInput(c.sock.unattached()) || c.sock.received.Load() >= firstMessageBytes {
		return
	}
	c.s.stats.timeouts.Add(1)
	c.disconnect(&mqtt.Error{
		Reason: "the client began no handshake while others were waiting",
		LogFields: []any{
			"waited", time.Duration(since(now, c.acceptedAt)) * c.s.opts.tick,
			"hint", "find out what connects from this address and sends nothing",
		},
	}, false)
}

func hasUnreadInput(nc net.Conn) (unread bool) {
	if socket, ok := nc.(streamSocket); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { unread = hasInputFD(int(fd)) }) // fails after Close
		}
	}
	return unread
}

// isCrowded reports whether a socket has had to wait for a slot since the previous tick.
func (l *listener) isCrowded(now uint32) bool {
	at := l.waitedAt.Load()
	return l.waits.Load() || (at != 0 && since(now, at) <= 1)
}

// noteWaits records how long the connections in each lane for packets have been waiting.
func (s *Server) noteWaits(now uint32) {
	for id := smallPackets; id <= hugePackets; id++ {
		s.longestWait[id] = s.lanes[id].longestWait(now)
	}
	// Any packet could continue in the memory of those that have no reservation.
	s.longestWait[unreserved] = slices.Max(s.longestWait[smallPackets : hugePackets+1])
	if s.longestWait[unreserved] > s.stalls.longWait {
		s.blame(now, busyBroker, nil)
	}
}

func (c *conn) evict(now uint32, why delayCause, e *mqtt.Error) {
	c.s.blame(now, why, c)
	c.disconnect(e, why == stalledReader)
}

// asSharer calls f if the connection has a connected Client that is a Sharer.
func (c *conn) asSharer(f func(Sharer)) {
	if client, ok := c.client.(Sharer); ok {
		c.callback(func() {
			if c.client.Connected() {
				f(client)
			}
		})
	}
}

// delayCause says why messages have waited for memory. A higher value is a more certain cause.
type delayCause uint8

const (
	busyBroker delayCause = iota // the holders are waiting for the broker, as for a rate limit
	slowUpload
	stalledUpload
	stalledReader
)

const (
	hintStalledUpload = "fix this client's network or firmware, so that it completes its packets; or raise memoryLimit"
	hintStalledReader = "fix this client or its network, so that it keeps reading; or raise memoryLimit"
)

// delay is the latest occasion on which messages have waited for memory.
type delay struct {
	at      uint32
	cause   delayCause
	problem health.Problem
}

// blame records that messages are waiting for the memory that holder has. holder is nil for
// busyBroker.
func (s *Server) blame(now uint32, why delayCause, holder *conn) {
	if last := s.delay.Load(); last != nil {
		age := since(now, last.at)
		// Among many stalled clients, the next holder looks slow until its own timeout.
		if (last.cause == why && age == 0) || (last.cause > why && age <= s.stalls.longWait) {
			return
		}
	}

	var id, who string
	if holder != nil {
		const maxID = 256 // bytes
		holder.asSharer(func(client Sharer) { id = textutil.Truncate(client.ID(), maxID) })
		who = "a client at " + holder.sock.peer().Addr().String()
	}
	if id != "" {
		who = fmt.Sprintf("client %q", id)
	}
	text, hint := "packets have waited for memory while earlier ones were being throttled or stored", "raise memoryLimit"
	switch why {
	case slowUpload:
		text = who + " has been sending a large packet slowly, and the packets of others have waited for its memory"
		hint = "raise memoryLimit, or make this client's messages smaller"
	case stalledUpload:
		text = who + " stopped in the middle of a packet, and was disconnected because the packets of others waited for its memory"
		hint = hintStalledUpload
	case stalledReader:
		text = who + " stopped reading, and was disconnected because the messages for others needed its memory"
		hint = hintStalledReader
	}

	p := health.MessagesWaiting.New(text).WithHint(hint).WithLink("/clients")
	if id != "" {
		p = p.About(health.ClientSubject, id).WithLink("/activity?client=" + url.QueryEscape(id))
	}
	s.delay.Store(&delay{now, why, p})
}

// ClientProblems names the client whose memory others have recently had to wait for.
func (s *Server) ClientProblems() []health.Problem {
	if d := s.delay.Load(); d != nil && since(s.now(), d.at) <= s.stalls.problem {
		return []health.Problem{d.problem}
	}
	return nil
}
