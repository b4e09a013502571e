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

// proxied holds the information that a load balancer has sent about its client in a PROXY header.
// We use only the parser of the proxyproto library, which limits how much it reads. The library's
// net.Conn wrapper would hide the socket, so each idle connection would need a buffer and a
// goroutine. The header is read on the connection's own goroutine, within Options.ConnectTimeout.
type proxied struct {
	once sync.Once
	err  error
	// client is nil if the address is unknown, or if the connection is the load balancer's own
	// health check.
	client atomic.Pointer[netip.AddrPort]
	// commonName is the common name of the client certificate that the load balancer has verified.
	commonName string
	verified   bool   // there is such a certificate, with or without a common name
	rest       []byte // bytes that were read past the end of the header
}

var errNoHeader = errors.New("no PROXY header")

// readHeader reads the PROXY header on its first call, if the peer is a load balancer. The header
// is mandatory for load balancers and is never auto-detected. Otherwise, if a load balancer sent no
// header, its clients could forge their own [PROXY protocol, 2].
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
				return // The peer is only probing the port.
			}
			s.c.l.logRefusal(s.peer(), &mqtt.Error{Reason: "a load balancer sent no valid PROXY header", LogFields: []any{
				"err", err, "key", "proxyProtocolTrustedIPs", "hint",
				"enable the PROXY protocol on this load balancer, or remove its address from this setting",
			}})
			return
		}
		if tcp, ok := h.SourceAddr.(*net.TCPAddr); ok && !h.Command.IsLocal() {
			addr := tcp.AddrPort()
			addr = netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
			p.client.Store(&addr)
			if s.c.l.proxyCertificates {
				p.commonName, p.verified = verifiedCommonName(h)
			}
		}
		p.rest, _ = r.Peek(r.Buffered())
	})
	return p.err
}

// verifiedCommonName returns the common name of the verified client certificate in a version 2
// header, or "" if there is none. It checks both that a certificate was presented and that it was
// verified. HAProxy can be configured to ignore verification errors, and then reports the name of
// an invalid certificate. It also reports success if there was no certificate at all [PROXY
// protocol, 2.2.6].
func verifiedCommonName(h *proxyproto.Header) (name string, verified bool) {
	tlvs, err := h.TLVs()
	if err != nil {
		return "", false
	}
	ssl, found := tlvparse.FindSSL(tlvs)
	if !found || !ssl.ClientSSL() || !ssl.Verified() || (!ssl.ClientCertConn() && !ssl.ClientCertSess()) {
		return "", false
	}
	name, _ = ssl.ClientCN()
	return name, true
}

// checkProxyCertificate enforces Listener.RequireProxyCertificate, and logs a refusal.
func (c *conn) checkProxyCertificate() error {
	p := c.sock.proxied
	if !c.l.needsCertificate || (p != nil && p.verified) {
		return nil
	}
	// a header without a client is the load balancer's health check
	if p == nil || p.client.Load() != nil {
		c.l.logRefusal(c.sock.peer(), &mqtt.Error{Reason: "no load balancer has verified a client certificate", LogFields: []any{
			"hint", "the client needs a certificate, which the load balancer must verify and report (HAProxy: send-proxy-v2-ssl-cn)",
		}})
	}
	return errNoHeader
}

// describePeer returns the session's view of the peer. It must be called after the handshakes.
func (c *conn) describePeer(state *tls.ConnectionState) session.Peer {
	peer := session.Peer{Addr: c.sock.peer(), Listener: c.l.name, TLS: state}
	if c.sock.proxied != nil {
		peer.ProxyCommonName = c.sock.proxied.commonName
	}
	if ws, ok := c.stream.(*wsStream); ok {
		peer.Addr = ws.client
	}
	return peer
}

// takeRest copies the bytes that were read past the end of the header into b.
func (p *proxied) takeRest(b []byte) (n int) {
	if p != nil && len(p.rest) > 0 {
		n = copy(b, p.rest)
		p.rest = p.rest[n:]
		if len(p.rest) == 0 {
			p.rest = nil
		}
	}
	return n
}

// RemoteAddr implements net.Conn, and returns the address of the client. It may block to read the
// PROXY header, because net/http calls it before the first Read, on the connection's goroutine.
func (s *sock) RemoteAddr() net.Addr {
	_ = s.readHeader() // If this fails, Read reports the error.
	return net.TCPAddrFromAddrPort(s.peer())
}
