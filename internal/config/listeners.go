package config

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// AllListeners returns the listeners that clients can connect to: first the predefined ones, and
// then the named ones in order of name. The caller must not modify them.
func (c *Config) AllListeners() (all []*Listener) {
	for _, p := range predefinedListeners() {
		if p.at(c).Port != Off && (c.TLS.Enabled || !p.tls) {
			all = append(all, p.listener(c))
		}
	}
	if c.servesQUIC() {
		all = append(all, c.quicListener())
	}
	for _, name := range slices.Sorted(maps.Keys(c.Listeners.Named)) {
		if l := c.Listeners.Named[name]; l.enabled() {
			all = append(all, l)
		}
	}
	return all
}

// Listener returns the enabled listener with the given name, or nil if there is none.
func (c *Config) Listener(name string) *Listener {
	all := c.AllListeners()
	if i := slices.IndexFunc(all, func(l *Listener) bool { return l.Name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

// InProcessListener returns the listener whose settings apply to clients in the broker's own
// process, such as the console's test client. That is the one for mqttPort, even if the port is
// off. If it is off and a named listener restricts its clients, it is the first such listener
// instead, so that these clients are not exempt from every restriction.
func (c *Config) InProcessListener() *Listener {
	for _, l := range c.AllListeners() {
		if c.Listeners.TCP.Port == Off && !l.IsPredefined() && l.restrictsClients() {
			return l
		}
	}
	return predefinedListeners()[0].listener(c)
}

// Key returns the name of the key that decides one of the listener's settings, for use in messages.
// The argument is the last part of a listener.NAME key.
func (l *Listener) Key(field string) string {
	if key, ok := l.globalKeys[field]; ok {
		return key
	}
	return "listener." + l.Name + "." + field
}

// IsPredefined reports whether l is one of the listeners that need no declaration.
func (l *Listener) IsPredefined() bool { return l.predefined }

// Address returns the listener's port, or the path of its socket.
func (l *Listener) Address() string {
	if l.Socket != "" {
		return l.Socket
	}
	return l.Port.String()
}

// addressKey returns the key that sets Address.
func (l *Listener) addressKey() string {
	if l.Socket != "" {
		return l.Key("socket")
	}
	return l.Key("port")
}

func (l *Listener) enabled() bool { return l.Port != Off || l.Socket != "" }

// authenticates reports whether the listener has an authentication method other than anonymous.
func (l *Listener) authenticates() bool { return hasAuthMethod(l.Methods) }

// verifiesCertificates reports whether the listener can learn of a client's verified certificate.
func (l *Listener) verifiesCertificates() bool { return l.TLS.HasClientCAs() || l.ProxyCertificates }

// IdentifiesUsers reports whether a client of the listener can have a user name.
func (l *Listener) IdentifiesUsers() bool { return l.authenticates() || l.TrustUsername }

// restrictsClients reports whether the listener has a setting that limits who may connect or which
// topics they may use.
func (l *Listener) restrictsClients() bool {
	return l.authenticates() || l.ACLFile != "" || l.TLS.RequireClientCert
}

// needsPassword reports whether every client must supply a user name and password.
func (l *Listener) needsPassword() bool {
	return l.authenticates() && !l.AllowAnonymous && !slices.Contains(l.Methods, auth.LoginCertificate)
}

func hasAuthMethod(methods []string) bool {
	return slices.ContainsFunc(methods, func(m string) bool { return m != auth.LoginAnonymous })
}

// withAnonymous returns a copy of methods that lists the anonymous method if and only if allow is
// true.
func withAnonymous(methods []string, allow bool) []string {
	methods = slices.Clone(methods)
	switch {
	case !allow:
		return slices.DeleteFunc(methods, func(m string) bool { return m == auth.LoginAnonymous })
	case !slices.Contains(methods, auth.LoginAnonymous):
		return append(methods, auth.LoginAnonymous)
	}
	return methods
}

// prefixesOrOff is like prefixes, but also accepts "off". That value yields an empty list, whereas
// an unset key yields nil.
func prefixesOrOff() kind[[]netip.Prefix] {
	k := prefixes()
	parse, format := k.parse, k.format
	k.allowed += ", or off"
	k.parse = func(s string) ([]netip.Prefix, error) {
		if strings.EqualFold(s, "off") {
			return []netip.Prefix{}, nil
		}
		return parse(s)
	}
	k.format = func(all []netip.Prefix) string {
		if all != nil && len(all) == 0 {
			return "off"
		}
		return format(all)
	}
	return k
}

// checkListeners rejects listeners that no client could use, and those that other machines could
// use without authentication, unless the operator allowed that explicitly.
func (l *loader) checkListeners() {
	c := l.config
	for _, listener := range c.AllListeners() {
		bind := listener.Key("bindAddress")
		if listener.LoopbackOnly && l.isSet(bind) && !onLoopback(listener.BindAddress) {
			l.fail("%s=%s exposes the broker to other machines without authentication: set %s, or allow this with %s=anonymous",
				l.withSource(bind), strings.Join(listener.BindAddress, ","), listener.Key("passwordFile"), listener.Key("login"))
		}
		if l.isSet(listener.Key("login")) && !listener.TLS.Enabled && !listener.ProxyCertificates &&
			slices.Equal(listener.Methods, []string{auth.LoginCertificate}) {
			l.fail("%s: client certificates require TLS, so no client could authenticate", l.withSource(listener.Key("login")))
		}
	}
	l.checkProxyCertificates("proxyProtocolCertificates", c.Listeners.ProxyCertificates, c.AllBalancers(), "certificateUser",
		c.Auth.CertUser)
	l.warnIfOnlyLocal()
	l.checkSideDoors()
}

func (l *loader) checkProxyCertificates(key string, on bool, balancers []netip.Prefix, userKey, user string) {
	switch {
	case !on:
	case len(balancers) == 0:
		l.fail("%s: set proxyProtocolTrustedIPs to the load balancers that verify the certificates", l.withSource(key))
	case user != "" && user != auth.CommonName:
		l.fail("%s: a PROXY header carries only the common name, but %s is %s", l.withSource(key), l.withSource(userKey), user)
	}
}

func (l *loader) warnIfOnlyLocal() {
	c := l.config
	chosen := slices.ContainsFunc(c.AllListeners(), func(one *Listener) bool { return l.isSet(one.Key("bindAddress")) })
	if l.isSet("allowAnonymous") && c.Auth.AllowAnonymous && !l.isSet("bindAddress") && !chosen && !c.AcceptsRemoteClients() {
		l.warnOnlyLocal("allowAnonymous", "bindAddress")
	} else if l.reasons["bindAddress"] == usersStayLocal && !chosen {
		l.warnOnlyLocal("login", "bindAddress")
	}
	for _, one := range c.AllListeners() {
		if bind := one.Key("bindAddress"); l.reasons[bind] == usersStayLocal && l.isSet(one.Key("login")) {
			l.warnOnlyLocal(one.Key("login"), bind)
		}
	}
}

// warnOnlyLocal explains that allowing anonymous clients or stored users does not open a port to
// other machines, which an operator may expect.
func (l *loader) warnOnlyLocal(loginKey, bindKey string) {
	l.warn("%s: clients can still connect only from this machine; set %s=* to accept others, or %[2]s=localhost to keep it so",
		l.withSource(loginKey), l.spelledLike(loginKey, bindKey))
}

// checkSideDoors reports a listener that undermines the restrictions of another one.
func (l *loader) checkSideDoors() {
	all := l.config.AllListeners()
	restricted := slices.IndexFunc(all, func(one *Listener) bool { return !one.IsPredefined() && one.restrictsClients() })
	for _, one := range all {
		switch port := one.Key("port"); {
		case restricted >= 0 && one.IsPredefined() && !one.restrictsClients() && !l.isSet(port, one.Key("login")):
			other := all[restricted].addressKey()
			isUnasked := !one.TLS.Enabled && !l.isSet("login", "allowAnonymous")
			l.reportIneffective(isUnasked, "%s is open without the restrictions of %s: use %s, or keep it open with %s",
				l.withSource(port), l.withSource(other), l.spellLines(other, port+"=off"), l.spellLines(other, port+"="+one.Port.String()))
		case one.TrustUsername && slices.ContainsFunc(all, (*Listener).authenticates):
			l.warn("%s: a client of this listener can take over the session of a user who authenticated on another listener",
				l.withSource(one.Key("trustUsername")))
		}
	}
}

// AllBalancers returns the load balancers of all listeners that have a port.
func (c *Config) AllBalancers() (all []netip.Prefix) {
	for _, listener := range c.AllListeners() {
		if listener.Socket == "" {
			all = append(all, listener.Balancers...)
		}
	}
	return all
}

// AllMethods returns the global authentication methods and every listener's methods, without
// duplicates.
func (c *Config) AllMethods() []string {
	all := slices.Clone(c.Auth.Methods)
	for _, listener := range c.AllListeners() {
		for _, method := range listener.Methods {
			if !slices.Contains(all, method) {
				all = append(all, method)
			}
		}
	}
	return all
}

// AnyListenerAuthenticates reports whether any listener has an authentication method other than
// anonymous.
func (c *Config) AnyListenerAuthenticates() bool { return hasAuthMethod(c.AllMethods()) }

// RestrictsClients reports whether any listener authenticates its clients or limits their topics.
func (c *Config) RestrictsClients() bool {
	return c.HasAuthMethod() || c.ACL.File != "" || c.HasAuthorizer() || slices.ContainsFunc(c.AllListeners(), (*Listener).restrictsClients)
}

// AcceptsRemoteClients reports whether clients on other machines can connect.
func (c *Config) AcceptsRemoteClients() bool {
	return slices.ContainsFunc(c.AllListeners(), func(l *Listener) bool { return !onLoopback(l.BindAddress) })
}

// IsOnLoopback reports whether only this machine can reach the listener's port.
func (l *Listener) IsOnLoopback() bool { return onLoopback(l.BindAddress) }
