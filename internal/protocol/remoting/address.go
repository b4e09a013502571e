package remoting

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// errAddress describes the expected format of an address.
var errAddress = errors.New("want host:port")

// HostPort converts a RocketMQ address to the form that net.Dial accepts. Brokers register IPv6
// addresses without brackets, so brokerIP1=::1 becomes ::1:10911, and Java splits such a string at
// its last colon (NetworkUtil.string2SocketAddress). Name server addresses in a configuration may
// have either form.
func HostPort(addr string) (string, error) {
	colon := strings.LastIndexByte(addr, ':')
	if colon <= 0 {
		return "", fmt.Errorf("address %q: %w", addr, errAddress)
	}
	host, port := addr[:colon], addr[colon+1:]
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("address %q: %w, with a port from 1 to 65535", addr, errAddress)
	}
	inner, opened := strings.CutPrefix(host, "[")
	inner, closed := strings.CutSuffix(inner, "]")
	if opened || closed || strings.Contains(host, ":") {
		if ip, err := netip.ParseAddr(inner); err != nil || !ip.Is6() || opened != closed {
			return "", fmt.Errorf("address %q: %w: %q is not an IPv6 address", addr, errAddress, host)
		}
	}
	return net.JoinHostPort(inner, port), nil
}

// dialable applies HostPort to each address. The addresses must already have been validated.
func dialable(addrs []string) []string {
	out := make([]string, len(addrs))
	for i, a := range addrs {
		out[i], _ = HostPort(a)
	}
	return out
}
