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
// configuration, so it cannot take firewalls into account. usesClientID reports whether an ACL file
// has patterns with %c.
func (c *Config) Review(usesClientID func(aclFile string) bool) (all []Exposure) {
	for _, listener := range c.AllListeners() {
		all = append(all, listener.review())
	}
	if c.AcceptsRemoteClients() {
		all = append(all, c.reviewAccess(usesClientID)...)
	}
	forwarders := slices.Clone(c.Listeners.Forwarders)
	for _, listener := range c.AllListeners() {
		forwarders = append(forwarders, listener.Forwarders...)
	}
	for _, trusted := range []struct {
		key      string
		networks []netip.Prefix
	}{{"proxyProtocolTrustedIPs", c.AllBalancers()}, {"forwardedForTrustedIPs", forwarders}} {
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
	return "from the network (" + describeHosts(hosts) + ")"
}

func (l *Listener) review() Exposure {
	methods := withAnonymous(l.Methods, false)
	exposed, open := !onLoopback(l.BindAddress), l.AllowAnonymous && !l.TLS.RequireClientCert
	how := "with authentication by " + strings.Join(methods, ", ")
	switch {
	case open:
		how = "without authentication"
	case len(l.Methods) == 0:
		how = "but refuses every client"
	case l.AllowAnonymous && !l.TLS.Enabled:
		how = "with any client certificate that a load balancer reports"
	case l.AllowAnonymous && l.TLS.ClientCAFile == "":
		how = "with any client certificate issued by a CA in " + l.Key("caDir")
	case l.AllowAnonymous:
		how = "with any client certificate issued by a CA in " + l.Key("caFile")
	}
	e := Exposure{Text: fmt.Sprintf("%s %s is reachable %s, %s", l.addressKey(), l.Address(), describeReach(l.BindAddress), how)}
	switch {
	case open && exposed:
		e.Remedy = "set passwordFile and remove allowAnonymous=true and the anonymous method, or set " + l.Key("bindAddress") + "=localhost"
	case open && l.Protocol == ProtocolWebSocket && slices.Contains(l.AllowedOrigins, "*"):
		e.Text += ", including by any web page that is opened on this machine"
		e.Remedy = "list your own pages in " + l.Key("allowedOrigins")
	case exposed && l.TrustUsername:
		e.Text += ", under any user name"
		e.Remedy = "remove " + l.Key("trustUsername") + " and set " + l.Key("certificateUser")
	case exposed && !l.TLS.Enabled && slices.ContainsFunc(methods, func(m string) bool { return m != auth.LoginCertificate }):
		remedy := l.Key("certFile") + " and " + l.Key("keyFile")
		if l.IsPredefined() {
			remedy = "enableTlsServer=true and " + l.Key("port") + "=off"
		}
		e.Text += ", without TLS"
		e.Remedy = "unless a load balancer terminates TLS, credentials can be intercepted: set " + remedy
	}
	return e
}

// reviewAccess reports the ways in which clients can interfere with each other.
func (c *Config) reviewAccess(usesClientID func(aclFile string) bool) (all []Exposure) {
	listeners, logins := c.AllListeners(), c.AllMethods()
	if open := namesOf(listeners, func(l *Listener) bool { return l.ACLFile == "" }); open != nil && !c.HasAuthorizer() {
		e := Exposure{
			"every client" + onListeners(open, listeners) + " may publish to and read every topic",
			"set aclFile; see docs/guides/permissions.md",
		}
		if slices.Contains(logins, auth.LoginToken) || slices.Contains(logins, auth.LoginHTTP) {
			e.Text += ", unless its token or httpLoginUrl restricts it"
		}
		all = append(all, e)
	}
	hasUsers := slices.ContainsFunc(logins, func(m string) bool {
		return m != auth.LoginAnonymous && m != auth.LoginSignature && m != auth.LoginPassword
	})
	isUnbound := func(l *Listener) bool { // a signature is valid for only one client ID
		return !auth.Binding(l.BindClientID).Enabled() && !slices.Equal(l.Methods, []string{auth.LoginSignature})
	}
	unbound := namesOf(listeners, isUnbound)
	if !hasUsers || unbound == nil {
		return all
	}

	e := Exposure{Text: "bindClientId is off" + onListeners(unbound, listeners) + ", so a user can take another user's client ID"}
	deletes := " and delete its offline session"
	if c.Quotas.IsolateUsers {
		e.Text, deletes = e.Text+" while it has no session", ""
	}

	const remedy = "set bindClientId=equal or prefix, unless your tokens or httpLoginUrl check the client ID"
	switch {
	case slices.ContainsFunc(listeners, func(l *Listener) bool { return isUnbound(l) && usesClientID(l.ACLFile) }):
		e.Text, e.Remedy = e.Text+deletes+", and access that client's %c topics", remedy
	case c.HasAuthorizer() || slices.Contains(logins, auth.LoginToken) || slices.Contains(logins, auth.LoginHTTP):
		e.Text, e.Remedy = e.Text+deletes+", and gain any permissions that depend on it", remedy
	default: // binding is not the right choice for phones and libraries that choose random IDs
		e.Text += deletes + ", but gains no topics other than a bridge's state (docs/guides/authentication.md#client-ids)"
	}
	return append(all, e)
}

// namesOf returns the names of the listeners that match.
func namesOf(listeners []*Listener, match func(*Listener) bool) (names []string) {
	for _, l := range listeners {
		if match(l) {
			names = append(names, l.Name)
		}
	}
	return names
}

// onListeners returns a phrase that limits a statement to the named listeners, or "" if it is true
// of all of them.
func onListeners(names []string, all []*Listener) string {
	switch len(names) {
	case len(all):
		return ""
	case 1:
		return " on listener " + names[0]
	}
	return " on listeners " + strings.Join(names, ", ")
}

func (c *Config) reviewOperations() (all []Exposure) {
	if c.Console.Port != Off {
		how := "with a password"
		if c.Console.UsersFile == "" && c.Console.Password == "" {
			how = "without authentication"
		}
		e := Exposure{Text: fmt.Sprintf("consolePort %s is reachable %s, %s", c.Console.Port, describeReach(c.Console.Address), how)}
		if !onLoopback(c.Console.Address) && c.Console.CertFile == "" {
			e.Text += ", without TLS"
			e.Remedy = "set consoleCertFile and consoleKeyFile, or put it behind a TLS reverse proxy and set consoleAddress=localhost"
		} else if how != "with a password" && c.RestrictsClients() {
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
