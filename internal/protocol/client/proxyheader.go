package client

import (
	"io"
	"net"
	"net/netip"
	"slices"
)

// SendProxyHeader begins a new connection with a PROXY header if the listener expects one, because
// the local address is among its load balancers. The header names no other client, so the listener
// sees the real address [PROXY protocol, 2.1]. After an error, the connection is closed.
func SendProxyHeader(nc net.Conn, balancers []netip.Prefix) error {
	from := netip.AddrFrom4([4]byte{127, 0, 0, 1}) // as the broker sees the peer of a Unix socket
	if tcp, ok := nc.LocalAddr().(*net.TCPAddr); ok {
		from = tcp.AddrPort().Addr().Unmap().WithZone("")
	}
	if !slices.ContainsFunc(balancers, func(p netip.Prefix) bool { return p.Contains(from) }) {
		return nil
	}
	_, err := io.WriteString(nc, "PROXY UNKNOWN\r\n")
	if err != nil {
		_ = nc.Close()
	}
	return err
}
