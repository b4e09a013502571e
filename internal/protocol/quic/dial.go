package quic

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	quicgo "github.com/quic-go/quic-go"
)

// Dial connects to addr, which has the form host:port. from is the local host to bind to. If it is
// empty, the connection follows this machine to a new address.
func Dial(ctx context.Context, addr, from string, config *tls.Config) (net.Conn, error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "udp", service)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	config = config.Clone()
	if config.ServerName == "" {
		config.ServerName = host
	}
	if len(config.NextProtos) == 0 {
		config.NextProtos = []string{alpn}
	}
	// Nothing refuses a connection to a wrong address, so IPv4 goes first as the likelier one.
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return a.Unmap().BitLen() - b.Unmap().BitLen() })
	for i, ip := range ips {
		c, failure := dial(ctx, netip.AddrPortFrom(ip.Unmap(), uint16(port)), from, config)
		if failure == nil {
			return c, nil
		}
		if _, answered := errors.AsType[*quicgo.TransportError](failure); answered {
			return nil, failure
		}
		if i == 0 {
			err = fmt.Errorf("no QUIC connection to UDP port %d: %w", port, failure)
		}
	}
	return nil, err
}

func dial(ctx context.Context, to netip.AddrPort, from string, config *tls.Config) (*Conn, error) {
	socket, err := new(net.ListenConfig).ListenPacket(ctx, "udp", net.JoinHostPort(from, "0"))
	if err != nil {
		return nil, err
	}
	c := &Conn{transport: &quicgo.Transport{Conn: socket, ConnectionIDLength: connectionIDLength}}
	c.conn, err = c.transport.Dial(ctx, net.UDPAddrFromAddrPort(to), config, &quicgo.Config{
		// Many NATs forget a UDP flow after 30 s.
		KeepAlivePeriod: 20 * time.Second, MaxIdleTimeout: time.Minute,
		MaxIncomingStreams: -1, MaxIncomingUniStreams: -1, MaxStreamReceiveWindow: maxWindow,
	})
	if err == nil {
		c.stream, err = c.conn.OpenStreamSync(ctx)
	}
	if err != nil {
		_ = closeTransport(c.transport)
		return nil, err
	}
	return c, nil
}
