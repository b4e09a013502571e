package throttle

import "net/netip"

const (
	// maxAddresses keeps the bursts of one cause below 2,500 lines per subjectWindow.
	maxAddresses = 250
	// One IPv6 host can use any address of its /64, and must not fill the table with them. The
	// devices of a LAN also share a /64, so it gets more than one entry.
	networkBits         = 64
	maxNetworkAddresses = 25
)

// addressBursts gives each address a burst of lines. An address that finds the table full has only
// the allowance that all addresses share, until the table is emptied after subjectWindow.
type addressBursts struct {
	lines    map[netip.Addr]int
	networks map[netip.Prefix]int // the number of addresses in lines, for each IPv6 network
}

// take counts a line of addr, and reports whether it is within the address's burst. The zero Addr
// has no burst.
func (b *addressBursts) take(addr netip.Addr) (inBurst, noRoom bool) {
	if !addr.IsValid() {
		return false, false
	}
	addr = addr.Unmap().WithZone("")
	switch n := b.lines[addr]; {
	case n == burst:
		return false, false
	case n == 0 && !b.reserve(addr):
		return false, true
	}
	b.lines[addr]++
	return true, false
}

// reserve makes room for a new address, or returns false.
func (b *addressBursts) reserve(addr netip.Addr) bool {
	if b.lines == nil {
		b.lines, b.networks = map[netip.Addr]int{}, map[netip.Prefix]int{}
	}
	if len(b.lines) == maxAddresses {
		return false
	}
	if addr.Is4() {
		return true
	}
	network := netip.PrefixFrom(addr, networkBits).Masked()
	if b.networks[network] == maxNetworkAddresses {
		return false
	}
	b.networks[network]++
	return true
}
