package server

import (
	"bufio"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/pires/go-proxyproto"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"

	"github.com/pires/go-proxyproto/tlvparse"
)

// proxied is what a load balancer says, with a PROXY header, of the client that it has connected. Of the library this uses the parser alone, which bounds what it reads:
// its net.Conn would hide the socket, and so keep a buffer and a goroutine for each idle connection. The header is read on the connection's own goroutine, and
// Options.ConnectTimeout bounds that.
type proxied struct {
	once       sync.Once
	err        error
	client     atomic.Pointer[netip.AddrPort] // nil: not known, or the load balancer itself, which looks whether this port answers
	commonName string                         // of the client certificate that the load balancer has verified
	rest       []byte                         // came behind the header in the same read
}

var errNoHeader = errors.New("no PROXY header")

// readHeader reads the PROXY header, if one is due, the first time that it is called. A header is never guessed: whoever may begin with one has to, since
// otherwise a client behind a load balancer that sends none could send its own [PROXY protocol, 2].
func (s *sock) readHeader() error {
	p := s.proxied
	if p == nil {
		return nil
	}
	p.once.Do(func() {
		r := bufio.NewReaderSize(s.nc, minChunk)
		h, err := proxyproto.Read(r)
		if err != nil {
			p.err = errNoHeader
			if errors.Is(err, proxyproto.ErrNoProxyProtocol) && r.Buffered() == 0 {
				return // it only looks whether the port is open
			}
			s.c.l.refuse(s.peer(), &mqtt.Error{Reason: "a load balancer sent no valid PROXY header", Facts: []any{
				"err", err, "key", "proxyProtocolTrustedIPs", "hint", "turn the PROXY protocol on at this address, or take it out of the key",
			}})
			return
		}
		if tcp, ok := h.SourceAddr.(*net.TCPAddr); ok && !h.Command.IsLocal() {
			addr := tcp.AddrPort()
			addr = netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
			p.client.Store(&addr)
			if s.c.l.proxyCertificates {
				p.commonName = verifiedCommonName(h)
			}
		}
		p.rest, _ = r.Peek(r.Buffered())
	})
	return p.err
}

// verifiedCommonName returns the common name in a version 2 header, or "". HAProxy also reports the
// name of a certificate that failed verification, if it is set to ignore such errors, and it
// reports success if there was no certificate [PROXY protocol, 2.2.6].
func verifiedCommonName(h *proxyproto.Header) string {
	tlvs, err := h.TLVs()
	if err != nil {
		return ""
	}
	ssl, found := tlvparse.FindSSL(tlvs)
	if !found || !ssl.ClientSSL() || !ssl.Verified() || !ssl.ClientCertConn() && !ssl.ClientCertSess() {
		return ""
	}
	name, _ := ssl.ClientCN()
	return name
}

// describePeer is called after the handshakes.
func (c *conn) describePeer(state *tls.ConnectionState) session.Peer {
	peer := session.Peer{Addr: c.sock.peer(), Listener: string(c.l.kind), TLS: state}
	if c.sock.proxied != nil {
		peer.ProxyCommonName = c.sock.proxied.commonName
	}
	if ws, ok := c.stream.(*wsStream); ok {
		peer.Addr = ws.client
	}
	return peer
}

// takeRest reads what came behind the header.
func (p *proxied) takeRest(b []byte) (n int) {
	if p != nil && len(p.rest) > 0 {
		n = copy(b, p.rest)
		if p.rest = p.rest[n:]; len(p.rest) == 0 {
			p.rest = nil
		}
	}
	return n
}

// RemoteAddr implements net.Conn: the client's address. Package http asks for it first, on the connection's goroutine.
func (s *sock) RemoteAddr() net.Addr {
	_ = s.readHeader() // Read returns it
	return net.TCPAddrFromAddrPort(s.peer())
}
