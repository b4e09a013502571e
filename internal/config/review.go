package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Exposure says what can be reached from where. Remedy is empty if there is nothing to change.
type Exposure struct{ Text, Remedy string }

// Review returns the security section of doctor. It only knows the configuration, and not the
// firewalls around the node.
func (c *Config) Review() (all []Exposure) {
	for _, on := range c.listenersInUse() {
		all = append(all, c.reviewListener(on))
	}
	if c.fromElsewhere() {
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

func reach(hosts []string) string {
	if onLoopback(hosts) {
		return "from this machine only"
	}
	return "from the network (" + strings.ReplaceAll(strings.Join(hosts, ","), allInterfaces, "all interfaces") + ")"
}

func (c *Config) reviewListener(on listenerInUse) Exposure {
	methods := on.Methods
	if methods == nil {
		methods = c.Auth.Methods
	}
	methods = slices.DeleteFunc(slices.Clone(methods), func(m string) bool { return m == auth.LoginAnonymous })
	anonymous, exposed := c.AdmitsAnonymous(on.Listener), !onLoopback(on.BindAddress)
	needsCertificate := on.tls && c.TLS.RequireClientCert
	how := "with authentication by " + strings.Join(methods, ", ")
	switch {
	case anonymous && needsCertificate:
		how = "with any client certificate of sslCaCertFile"
	case anonymous:
		how = "without authentication"
	}
	e := Exposure{Text: fmt.Sprintf("%sPort %s is reachable %s, %s", on.key, on.Port, reach(on.BindAddress), how)}
	switch {
	case anonymous && exposed && !needsCertificate:
		e.Remedy = "set passwordFile, and remove allowAnonymous=true and the method anonymous; or set " + on.key + "BindAddress=localhost"
	case anonymous && !needsCertificate && strings.HasPrefix(on.key, "mqttWs") && slices.Contains(c.Listeners.AllowedOrigins, "*"):
		e.Text += ", and by every web page that is opened on it"
		e.Remedy = "list your own pages in allowedOrigins"
	case exposed && !on.tls && slices.ContainsFunc(methods, func(m string) bool { return m != auth.LoginCertificate }):
		e.Text += ", without TLS"
		e.Remedy = "unless a load balancer terminates TLS, credentials can be read on the way: set enableTlsServer=true and " + on.key + "Port=off"
	}
	return e
}

// reviewAccess reviews what clients can do to each other.
func (c *Config) reviewAccess() (all []Exposure) {
	logins := c.AllLogins()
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
			"bindClientId is off, so a user can take another's client ID, with its %c topics, and delete its offline session",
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
		e := Exposure{Text: fmt.Sprintf("consolePort %s is reachable %s, %s", c.Console.Port, reach(c.Console.Address), how)}
		if !onLoopback(c.Console.Address) {
			e.Text += ", without TLS"
			e.Remedy = "put it behind a proxy with TLS, and set consoleAddress=localhost"
		} else if how != "with a password" && (c.AnyLogin() || c.ACL.File != "" || c.HTTP.ACL.URL != "") {
			e.Remedy = "any local user can bypass the clients' authentication and ACL with it: set consolePassword"
		}
		all = append(all, e)
	}
	if c.Metrics.Port != Off {
		all = append(all, Exposure{Text: fmt.Sprintf("exporterPort %s is reachable %s, without authentication; it shows counters and health",
			c.Metrics.Port, reach(c.Metrics.Address))})
	}
	if c.Store.Type == StoreRocketMQ && c.RocketMQ.AccessKey == "" {
		all = append(all, Exposure{
			"RocketMQ is used without credentials, so whoever reaches it can read and write all messages, sessions and bans",
			"enable RocketMQ's ACL and set rocketmqAccessKey, or keep it on a private network",
		})
	}
	return all
}
