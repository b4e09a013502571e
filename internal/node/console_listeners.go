package node

import (
	"net"
	"net/netip"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// describeListeners lists the node's ports for its overview. That includes a port that waits for
// its address, for which the overview has a problem.
func (n *Node) describeListeners() (all []admin.Listener) {
	for _, l := range n.cfg.AllListeners() {
		one := admin.Listener{Service: "mqtt", Name: l.Name, Protocol: string(KindOf(l)), Socket: l.Socket}
		if l.Socket == "" {
			one.Hosts, one.Port = l.BindAddress, boundPort(n.addrs[l.Name], l.Port)
		}
		all = append(all, one)
	}

	isLate := slices.ContainsFunc(n.late.ports, func(p *latePort) bool { return p.key == "consolePort" })
	if c := &n.cfg.Console; n.console.addr != nil || isLate { // a busy port stays closed
		one := admin.Listener{Service: "console", Protocol: "http", Hosts: c.Address, Port: boundPort(n.console.addr, c.Port)}
		if c.CertFile != "" {
			one.Protocol = "https"
		}
		all = append(all, one)
	}
	if m := &n.cfg.Metrics; n.exporter != nil {
		all = append(all, admin.Listener{Service: "metrics", Protocol: "http", Hosts: m.Address, Port: boundPort(n.metrics, m.Port)})
	}
	return all
}

// boundPort prefers the port of addr, which may be nil, because the configured one can be 0.
func boundPort(addr net.Addr, configured config.Port) int {
	if addr != nil {
		if bound, err := netip.ParseAddrPort(addr.String()); err == nil {
			return int(bound.Port())
		}
	}
	return int(configured)
}
