package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Exposure is one finding of the security review. Remedy is empty if nothing needs to change.
type Exposure struct{ Text, Remedy string }

// Review returns the security section of `rocketmqtt doctor`. It is based only on the
// configuration, so it cannot take firewalls into account.
func (c *Config) Review() (all []Exposure) {
	for _, listener := range c.listenersInUse() {
		all = append(all, c.reviewListener(listener))
	}
	if c.acceptsRemoteClients() {
		all = append(all, c.reviewAccess()...)
	}
	for _, trusted := range []struct {
		key      string
		networks []netip.Prefix
	}{{"proxyProtocolTrustedIPs", c.AllBalancers()}, {"forwardedForTrustedIPs", c.Listeners.Forwarders}} {
		if slices.ContainsFunc(trusted.networks, func(p netip.Prefix) bool { return p.Bits() == 0 }) {
			all = append(all, Exposure{
				trusted.key + " trusts every address, so a client that reaches the port directly can claim any address",
				"list only your load balancers",
			})
		}
	}
	return append(all, c.reviewOperations()...)
}

func describeReach(hosts []string) string {
	if onLoopback(hosts) {
		return "from this machine only"
	}
	return "from the network (" + strings.ReplaceAll(strings.Join(hosts, ","), allInterfaces, "all interfaces") + ")"
}

func (c *Config) reviewListener(listener listenerInUse) Exposure {
	methods := listener.Methods
	if methods == nil {
		methods = c.Auth.Methods
	}
	methods = slices.DeleteFunc(slices.Clone(methods), func(m string) bool { return m == auth.LoginAnonymous })
	anonymous, exposed := c.AdmitsAnonymous(listener.Listener), !onLoopback(listener.BindAddress)
	needsCertificate := listener.tls && c.TLS.RequireClientCert
	how := "with authentication by " + strings.Join(methods, ", ")
	switch {
	case anonymous && needsCertificate:
		how = "with any client certificate issued by a CA in sslCaCertFile"
	case anonymous:
		how = "without authentication"
	}
	e := Exposure{Text: fmt.Sprintf("%sPort %s is reachable %s, %s", listener.key, listener.Port, describeReach(listener.BindAddress), how)}
	switch {
	case anonymous && exposed && !needsCertificate:
		e.Remedy = "set passwordFile and remove allowAnonymous=true and the anonymous method, or set " +
			listener.key + "BindAddress=localhost"
	case anonymous && !needsCertificate && strings.HasPrefix(listener.key, "mqttWs") && slices.Contains(c.Listeners.AllowedOrigins, "*"):
		e.Text += ", including by any web page that is opened on this machine"
		e.Remedy = "list your own pages in allowedOrigins"
	case exposed && !listener.tls && slices.ContainsFunc(methods, func(m string) bool { return m != auth.LoginCertificate }):
		e.Text += ", without TLS"
		e.Remedy = "unless a load balancer terminates TLS, credentials can be intercepted: set enableTlsServer=true and " +
			listener.key + "Port=off"
	}
	return e
}

// reviewAccess reports the ways in which clients can interfere with each other.
func (c *Config) reviewAccess() (all []Exposure) {
	logins := c.AllMethods()
	if c.ACL.File == "" && c.HTTP.ACL.URL == "" {
		e := Exposure{"every client may publish to and read every topic", "set aclFile; see docs/permissions.md"}
		if slices.Contains(logins, auth.LoginToken) || slices.Contains(logins, auth.LoginHTTP) {
			e.Text += ", unless its token or httpLoginUrl restricts it"
		}
		all = append(all, e)
	}
	hasUsers := slices.ContainsFunc(logins, func(m string) bool { return m != auth.LoginAnonymous && m != auth.LoginSignature })
	if hasUsers && !auth.Binding(c.Auth.BindClientID).Enabled() {
		all = append(all, Exposure{
			"bindClientId is off, so a user can take another user's client ID, " +
				"access that client's %c topics and delete its offline session",
			"set bindClientId=equal or prefix, unless your tokens or httpLoginUrl check the client ID",
		})
	}
	return all
}

func (c *Config) reviewOperations() (all []Exposure) {
	if c.Console.Port != Off {
		how := "with a password"
		if c.Console.UsersFile == "" && c.Console.Password == "" {
			how = "without authentication"
		}
		e := Exposure{Text: fmt.Sprintf("consolePort %s is reachable %s, %s", c.Console.Port, describeReach(c.Console.Address), how)}
		if !onLoopback(c.Console.Address) {
			e.Text += ", without TLS"
			e.Remedy = "put it behind a TLS reverse proxy and set consoleAddress=localhost"
		} else if how != "with a password" && (c.AnyListenerAuthenticates() || c.ACL.File != "" || c.HTTP.ACL.URL != "") {
			e.Remedy = "any local user can use it to bypass client authentication and the ACL: set consolePassword"
		}
		all = append(all, e)
	}
	if c.Metrics.Port != Off {
		all = append(all,
			Exposure{Text: fmt.Sprintf("exporterPort %s is reachable %s, without authentication; it serves metrics and health checks",
				c.Metrics.Port, describeReach(c.Metrics.Address))})
	}
	if c.Store.Type == StoreRocketMQ && c.RocketMQ.AccessKey == "" {
		all = append(all, Exposure{
			"RocketMQ is used without credentials, so anyone who can reach it can read and write all messages, sessions and bans",
			"enable RocketMQ's ACL and set rocketmqAccessKey, or keep it on a private network",
		})
	}
	return all
}
