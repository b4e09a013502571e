package listen

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Networks is a set of trusted addresses.
type Networks []netip.Prefix

// Contains reports whether addr is in one of the networks.
func (n Networks) Contains(addr netip.Addr) bool {
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(n, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Client returns the address of the client behind trusted HTTP proxies. Each proxy appends the
// address of its peer to X-Forwarded-For, so the header is read from right to left, up to the first
// untrusted address. Anything further left may have been forged by the client. ok is false if a
// trusted proxy has written something that is not an address.
func (n Networks) Client(peer netip.AddrPort, h http.Header) (client netip.AddrPort, ok bool) {
	lines := h.Values("X-Forwarded-For")
	if len(lines) == 0 {
		return peer, true
	}
	for _, hop := range slices.Backward(strings.Split(strings.Join(lines, ","), ",")) {
		if !n.Contains(peer.Addr()) {
			break
		}
		hop = strings.TrimSpace(hop)
		next, err := netip.ParseAddrPort(hop) // Azure's Application Gateway includes the port
		if err != nil {
			addr, err := netip.ParseAddr(strings.Trim(hop, "[]"))
			if err != nil {
				return peer, false
			}
			next = netip.AddrPortFrom(addr, 0)
		}
		peer = netip.AddrPortFrom(next.Addr().Unmap().WithZone(""), next.Port())
	}
	return peer, true
}
