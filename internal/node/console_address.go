package node

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// announcedConsole returns the URL under which the other nodes list this node's console, or "" if
// it is off. local is true if it serves only this machine.
func (n *Node) announcedConsole() (address string, local bool) {
	if n.console.addr == nil {
		return "", false
	}
	bound, err := url.Parse(n.consoleURL())
	if err != nil {
		return "", false
	}

	interfaces, _ := net.InterfaceAddrs() // without them, the host name has to do
	host := consoleHost(n.cfg, interfaces, nodeName(""))
	if host == "" {
		return bound.String(), true
	}
	bound.Host = net.JoinHostPort(host, bound.Port())
	return bound.String(), false
}

// consoleHost returns the host under which other machines are most likely to reach the console, or
// "" if it listens only on loopback addresses.
func consoleHost(c *config.Config, interfaces []net.Addr, hostname string) string {
	i := slices.IndexFunc(c.Console.Address, func(host string) bool {
		return !strings.EqualFold(host, "localhost") && !net.ParseIP(host).IsLoopback()
	})
	if i < 0 {
		return ""
	}

	switch host := c.Console.Address[i]; {
	case host != "*" && !net.ParseIP(host).IsUnspecified():
		return host
	case c.Console.CertFile != "": // certificates rarely list addresses
		return hostname
	case net.ParseIP(c.Cluster.LocalAddress).IsGlobalUnicast():
		return c.Cluster.LocalAddress
	}

	// The host name of a container or pod does not resolve elsewhere.
	for _, a := range interfaces {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			return prefix.Addr().String()
		}
	}
	return hostname
}
