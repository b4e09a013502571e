package listen

import (
	"bufio"
	"net"

	"github.com/pires/go-proxyproto"
)

// SkipProxyHeader returns a listener that discards a PROXY header from the given load balancers.
// The header is optional, because AWS NLB sends one in its health checks, while a Prometheus server
// in the same network does not. The content of the header is not used.
func SkipProxyHeader(inner net.Listener, balancers Networks) net.Listener {
	return proxyListener{inner, balancers}
}

type proxyListener struct {
	net.Listener
	balancers Networks
}

// Accept implements net.Listener.
func (l proxyListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if tcp, ok := c.RemoteAddr().(*net.TCPAddr); ok && l.balancers.Contains(tcp.AddrPort().Addr()) {
		return &proxyConn{Conn: c}, nil
	}
	return c, nil
}

type proxyConn struct {
	net.Conn
	r *bufio.Reader // nil before the first Read
}

// Read implements net.Conn.
func (c *proxyConn) Read(b []byte) (int, error) {
	if c.r == nil {
		c.r = bufio.NewReader(c.Conn)
		// This consumes nothing if there is no header. net/http rejects a malformed one.
		_, _ = proxyproto.Read(c.r)
	}
	return c.r.Read(b)
}
