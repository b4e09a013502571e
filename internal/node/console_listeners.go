package node

import (
	"net"
	"net/netip"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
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

// describeEndpoints adds the current access rules and certificates to a result of
// describeListeners.
func (n *Node) describeEndpoints(listeners []admin.Listener) (all []admin.Endpoint) {
	for _, one := range listeners {
		switch e := (admin.Endpoint{Listener: one}); {
		case one.Service == "mqtt":
			all = append(all, n.describeEndpoint(one))
		case one.Protocol == "https":
			e.Certificate = n.certificates.find(consoleCertificate(n.cfg).Name)
			all = append(all, e)
		}
	}
	return all
}

func (n *Node) describeEndpoint(one admin.Listener) admin.Endpoint {
	l := n.cfg.Listener(one.Name)
	e := admin.Endpoint{
		Listener: one, Methods: n.auth.access[l.Name].chain.MethodNames(), BindsClientID: auth.Binding(l.BindClientID).Enabled(),
	}
	e.OnlyLocal = l.Socket != "" || (l.LoopbackOnly && slices.Equal(e.Methods, []string{auth.LoginAnonymous})) || l.IsOnLoopback()
	if l.TLS.Enabled {
		e.Certificate = n.certificates.find(l.Key("certFile"))
		e.NeedsCertificate = l.TLS.RequireClientCert || slices.Equal(e.Methods, []string{auth.LoginCertificate})
	}
	return e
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
