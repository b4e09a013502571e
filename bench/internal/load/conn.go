package load

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

const (
	setupTimeout = 20 * time.Second
	maxOut       = 64 << 10 // maximum bytes buffered before a write
	perSubscribe = 200      // filters per SUBSCRIBE packet
)

// Conn is an MQTT connection on a raw socket. It bypasses the Go runtime's poller, because the
// event loop polls all connections itself.
type Conn struct {
	fd      int
	index   int     // in loop.conns
	secure  *secure // nil without TLS
	out     []byte  // out[off:] is waiting to be written
	off     int
	blocked bool   // the socket buffer is full; the loop waits for EPOLLOUT
	rest    []byte // incomplete packet left over from the last read
	pub     *publisher
	sub     *subscriber

	// The remaining fields are used only by Connect.
	dialed  int64 // when dialing started; 0 once CONNACK has arrived
	refused bool  // the CONNACK refused the connection
}

// Dial connects and waits for CONNACK. session reports whether the broker had a session for the
// client.
func Dial(addr netip.AddrPort, clientID string, clean bool) (c *Conn, session bool, err error) {
	return dial(addr, nil, clientID, clean)
}

func dial(addr netip.AddrPort, config *tls.Config, clientID string, clean bool) (c *Conn, session bool, err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, false, fmt.Errorf("create socket: %w", err)
	}
	c = &Conn{fd: fd, rest: make([]byte, 0, 512)}
	session, err = c.connect(addr, config, clientID, clean)
	if err != nil {
		c.Close()
		return nil, false, fmt.Errorf("connect %s to %s: %w", clientID, addr, err)
	}
	return c, session, nil
}

func (c *Conn) connect(addr netip.AddrPort, config *tls.Config, clientID string, clean bool) (session bool, err error) {
	limit := unix.NsecToTimeval(int64(setupTimeout))
	err = errors.Join(
		unix.SetsockoptInt(c.fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1),
		unix.SetsockoptTimeval(c.fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &limit),
		unix.Connect(c.fd, &unix.SockaddrInet4{Port: int(addr.Port()), Addr: addr.Addr().As4()}),
	)
	if err == nil && config != nil {
		c.secure, err = startTLS(socket(c.fd), config)
	}
	if err != nil {
		return false, err
	}
	if err := c.send(minimqtt.AppendConnect(nil, clientID, clean)); err != nil {
		return false, err
	}
	var p minimqtt.Packet
	if err := c.receive(&p, 4); err != nil {
		return false, err
	}
	if p.Kind != minimqtt.CONNACK || p.Code != 0 {
		return false, fmt.Errorf("unexpected reply to CONNECT: packet type %d, code %d", p.Kind, p.Code)
	}
	return p.Session, nil
}

// Subscribe subscribes to all filters and waits until the broker has granted them.
func (c *Conn) Subscribe(qos byte, filters []string) error {
	for id := uint16(1); len(filters) > 0; id++ {
		n := min(len(filters), perSubscribe)
		if err := c.send(minimqtt.AppendSubscribe(nil, id, qos, filters[:n]...)); err != nil {
			return err
		}
		var p minimqtt.Packet
		if err := c.receive(&p, 1); err != nil {
			return fmt.Errorf("wait for SUBACK: %w", err)
		}
		if p.Kind != minimqtt.SUBACK || p.Code >= 0x80 {
			return fmt.Errorf("unexpected reply to SUBSCRIBE: packet type %d, code %#x", p.Kind, p.Code)
		}
		filters = filters[n:]
	}
	return nil
}

// socket is a socket in blocking mode.
type socket int

func (s socket) Write(b []byte) (written int, err error) {
	for written < len(b) {
		n, err := unix.Write(int(s), b[written:])
		if err != nil && !errors.Is(err, unix.EINTR) {
			return written, fmt.Errorf("write: %w", err)
		}
		written += max(n, 0)
	}
	return written, nil
}

func (s socket) Read(b []byte) (int, error) {
	for {
		n, err := unix.Read(int(s), b)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return 0, fmt.Errorf("read: %w", err)
		case n == 0:
			return 0, errClosed
		}
		return n, nil
	}
}

// blocking returns the stream to use before the connection is added to a loop.
func (c *Conn) blocking() io.ReadWriter {
	if c.secure != nil {
		return c.secure.tls
	}
	return socket(c.fd)
}

func (c *Conn) send(b []byte) error {
	_, err := c.blocking().Write(b)
	return err
}

// receive waits for one packet. The argument step limits the size of each read, so that no part of
// the next packet is consumed.
func (c *Conn) receive(p *minimqtt.Packet, step int) error {
	var b []byte
	for {
		piece := make([]byte, step)
		n, err := c.blocking().Read(piece)
		if err != nil {
			return err
		}
		b = append(b, piece[:n]...)
		n, err = p.Parse(b)
		if n > 0 || err != nil {
			return err
		}
	}
}

// Disconnect sends DISCONNECT and closes the connection.
func (c *Conn) Disconnect() {
	_ = c.send(minimqtt.AppendDisconnect(nil))
	c.Close()
}

// Close closes the connection without sending DISCONNECT. It is safe to call more than once.
func (c *Conn) Close() {
	if c.fd >= 0 {
		_ = unix.Close(c.fd)
	}
	c.fd = -1
}

// flush writes as much of c.out as the socket accepts.
func (c *Conn) flush() (err error) {
	if c.secure != nil {
		c.out, err = c.secure.seal(c.out)
		if err != nil {
			return err
		}
	}
	for !c.blocked && c.off < len(c.out) {
		n, err := unix.Write(c.fd, c.out[c.off:])
		switch {
		case err == nil:
			c.off += n
		case err == unix.EAGAIN:
			c.blocked = true
		case err != unix.EINTR:
			return fmt.Errorf("write: %w", err)
		}
	}
	if c.off == len(c.out) {
		c.out, c.off = c.out[:0], 0
		if c.secure != nil {
			c.secure.sealed = 0
		}
	}
	return nil
}

// hasRoom reports whether more packets may be queued on c.
func (c *Conn) hasRoom() bool { return !c.blocked && len(c.out) < maxOut }

// read reads from the socket once, appending to the bytes left over from the previous read. It
// parses each complete packet into p and passes it to the packet callback. It uses buf as scratch
// space.
func (c *Conn) read(buf []byte, p *minimqtt.Packet, packet func(*Conn, *minimqtt.Packet) error) error {
	kept := copy(buf, c.rest)
	raw := buf[kept:]
	if c.secure != nil {
		raw = buf[len(buf)*3/4:]
	}
	n, err := unix.Read(c.fd, raw)
	switch {
	case errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR):
		return nil
	case err != nil:
		return fmt.Errorf("read: %w", err)
	case n == 0:
		return errClosed
	case c.secure != nil:
		n, err = c.secure.open(buf[kept:len(buf)-len(raw)], raw[:n])
		if err != nil {
			return fmt.Errorf("decrypt: %w", err)
		}
	}
	buf = buf[:kept+n]
	for {
		n, err := p.Parse(buf)
		if err != nil {
			return err
		}
		if n == 0 {
			break
		}
		if err := packet(c, p); err != nil {
			return err
		}
		buf = buf[n:]
	}
	c.rest = append(c.rest[:0], buf...)
	return nil
}

var errClosed = errors.New("the broker closed the connection")
