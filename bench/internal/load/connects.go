package load

import (
	"fmt"
	"net/netip"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// dialsAtOnce is the maximum number of connections to open between two polls.
const dialsAtOnce = 32

// Connects describes a workload in which each client connects once and stays connected.
type Connects struct {
	Addr       netip.AddrPort
	Clients    []string // client IDs
	Clean      bool     // Clean Session flag of CONNECT
	Present    bool     // expected Session Present flag of every CONNACK
	MaxPending int      // maximum connections waiting for CONNACK
	Rate       float64  // connections per second; 0 means as fast as MaxPending allows

	// No new connection is opened once Warmup and Measure have both elapsed. If Measure is 0, all
	// Clients connect.
	Warmup, Measure time.Duration
	Timeout         time.Duration // Timeout ends the run if no CONNACK arrives for this long.

	// OnMeasure is called at the beginning and at the end of the measurement.
	OnMeasure func(begin bool)
}

// Connected is the result of Connect. Elapsed, Done and Time cover the measurement, while Faults
// covers the whole run:
//
//   - Unanswered counts clients that got no CONNACK or were refused.
//   - Damaged counts clients that got the wrong Session Present flag.
//   - Lost counts clients whose connection was closed after CONNACK.
type Connected struct {
	Elapsed time.Duration // up to the last CONNACK
	Done    uint64
	Faults
	Time stats.Histogram // from the first TCP packet to CONNACK

	conns []*Conn
}

// connecting is the state of a running Connects workload.
type connecting struct {
	*loop
	spec     Connects
	started  int64
	begin    int64 // start of the measurement; 0 during the warm-up
	at       int64 // when the last poll returned
	progress int64 // when the last CONNACK arrived
	next     int   // index of the next client to connect
	pending  int
	stopped  bool // no more clients will connect
	result   *Connected
}

// Connect runs a Connects workload. If it succeeds, the caller must call Disconnect or Close on the
// result.
func Connect(s Connects) (*Connected, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	l, err := newLoop()
	if err != nil {
		return nil, err
	}
	c := &connecting{loop: l, spec: s, result: &Connected{}}
	c.packet, c.failed, c.woke = c.handlePacket, c.handleClose, func() { c.at = c.now() }
	defer c.close()
	if err := c.run(); err != nil {
		return nil, err
	}
	c.result.conns, c.conns = c.conns, nil
	return c.result, nil
}

func (c *connecting) run() error {
	c.at = c.now()
	c.started, c.progress = c.at, c.at
	for !c.done() {
		if time.Duration(c.at) > maxRunTime {
			return fmt.Errorf("timed out after %s: %d of %d clients have dialed, %d are waiting for CONNACK",
				maxRunTime, c.next, len(c.spec.Clients), c.pending)
		}
		c.updatePhase()
		if err := c.dialSome(); err != nil {
			return err
		}
		wait := idlePoll
		if c.canDial() {
			wait = 0
		}
		if err := c.poll(wait); err != nil {
			return err
		}
	}
	c.finish()
	return nil
}

// updatePhase starts the measurement after the warm-up, and stops opening connections when the time
// is up or all clients have dialed.
func (c *connecting) updatePhase() {
	switch {
	case c.begin == 0:
		if time.Duration(c.at-c.started) >= c.spec.Warmup {
			c.markMeasurement(true)
			c.begin = c.now()
		}
	case c.spec.Measure > 0 && time.Duration(c.at-c.begin) >= c.spec.Measure:
		c.stopped = true
	}
	c.stopped = c.stopped || c.next == len(c.spec.Clients)
}

func (c *connecting) markMeasurement(begin bool) {
	if c.spec.OnMeasure != nil {
		c.spec.OnMeasure(begin)
	}
}

// canDial reports whether another client may connect now.
func (c *connecting) canDial() bool {
	due := c.spec.Rate == 0 || float64(c.next) <= time.Duration(c.at-c.started).Seconds()*c.spec.Rate
	return due && !c.stopped && c.next < len(c.spec.Clients) && c.pending < c.spec.MaxPending
}

// done reports whether the last client has been answered or the timeout has expired.
func (c *connecting) done() bool {
	return (c.stopped && c.pending == 0) || time.Duration(c.at-c.progress) > c.spec.Timeout
}

func (c *connecting) finish() {
	if c.begin == 0 {
		c.markMeasurement(true)
		c.begin = c.progress
	}
	c.markMeasurement(false)
	c.result.Elapsed = time.Duration(c.progress - c.begin)
	c.result.Unanswered += uint64(c.pending)
}

func (c *connecting) dialSome() error {
	for n := 0; n < dialsAtOnce && c.canDial(); n++ {
		if err := c.dial(c.spec.Clients[c.next]); err != nil {
			return fmt.Errorf("connect %s to %s: %w", c.spec.Clients[c.next], c.spec.Addr, err)
		}
		c.next++
		c.pending++
	}
	return nil
}

// dial starts a nonblocking connect. The loop sends CONNECT as soon as the connection is
// established.
func (c *connecting) dial(clientID string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	conn := &Conn{fd: fd, index: len(c.conns), dialed: c.now(), out: minimqtt.AppendConnect(nil, clientID, c.spec.Clean), blocked: true}
	c.conns = append(c.conns, conn)
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1); err != nil {
		return err
	}
	err = unix.Connect(fd, &unix.SockaddrInet4{Port: int(c.spec.Addr.Port()), Addr: c.spec.Addr.Addr().As4()})
	if err != nil && err != unix.EINPROGRESS {
		return err
	}
	return c.watch(unix.EPOLL_CTL_ADD, fd, conn.index, true)
}

// handlePacket handles a packet from the broker, which should be the connection's CONNACK.
func (c *connecting) handlePacket(conn *Conn, p *minimqtt.Packet) error {
	if conn.dialed == 0 || p.Kind != minimqtt.CONNACK {
		c.result.Damaged++
		return nil
	}
	switch {
	case p.Code != 0:
		c.result.Unanswered++
	case p.Session != c.spec.Present:
		c.result.Damaged++
	}
	if p.Code == 0 && c.begin > 0 && conn.dialed >= c.begin {
		c.result.Done++
		c.result.Time.Add(time.Duration(c.at - conn.dialed))
	}
	conn.refused = p.Code != 0
	c.stopWaiting(conn)
	return nil
}

// stopWaiting records that conn is no longer waiting for CONNACK.
func (c *connecting) stopWaiting(conn *Conn) {
	conn.dialed = 0
	c.pending--
	c.progress = c.at
}

// handleClose records that a connection was closed. The run continues with the other connections.
func (c *connecting) handleClose(conn *Conn, _ error) error {
	switch {
	case conn.dialed > 0:
		c.result.Unanswered++
		c.stopWaiting(conn)
	case !conn.refused:
		c.result.Lost++
	}
	conn.Close()
	return nil
}

// Disconnect sends DISCONNECT on every connection that is still open, and closes it.
func (r *Connected) Disconnect() {
	for _, c := range r.conns {
		c.Disconnect()
	}
}

// Close closes all connections without sending DISCONNECT.
func (r *Connected) Close() {
	for _, c := range r.conns {
		c.Close()
	}
}
