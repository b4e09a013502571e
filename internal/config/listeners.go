package config

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// listenerInUse is an enabled Listener together with the prefix of its keys.
type listenerInUse struct {
	*Listener
	key string
	tls bool
}

// listenersInUse returns the listeners that clients can connect to.
func (c *Config) listenersInUse() (all []listenerInUse) {
	for _, l := range []listenerInUse{
		{&c.Listeners.TCP, "mqtt", false},
		{&c.Listeners.WS, "mqttWs", false},
		{&c.Listeners.TLS, "mqttTls", true},
		{&c.Listeners.WSS, "mqttWss", true},
	} {
		if l.Port != Off && (c.TLS.Enabled || !l.tls) {
			all = append(all, l)
		}
	}
	return all
}

// listenerKeys returns the keys that override a global setting for one listener.
func listenerKeys() (all []Key) {
	for _, one := range []struct {
		key string
		at  func(*Config) *Listener
	}{
		{"mqtt", func(c *Config) *Listener { return &c.Listeners.TCP }},
		{"mqttWs", func(c *Config) *Listener { return &c.Listeners.WS }},
		{"mqttTls", func(c *Config) *Listener { return &c.Listeners.TLS }},
		{"mqttWss", func(c *Config) *Listener { return &c.Listeners.WSS }},
	} {
		port := one.key + "Port"
		all = append(all,
			key(ConnectConf, one.key+"Login", "", methodLists(), func(c *Config) *[]string { return &one.at(c).Methods },
				"Authentication methods for "+port+". Overrides login and allowAnonymous. See docs/security.md."),
			key(ConnectConf, one.key+"BindAddress", "", hosts(), func(c *Config) *[]string { return &one.at(c).BindAddress },
				"Bind addresses for "+port+". Default: bindAddress, or localhost if bindAddress is not set and "+
					one.key+"Login=anonymous."),
			key(ConnectConf, one.key+"ProxyProtocolTrustedIPs", "", prefixesOrOff(),
				func(c *Config) *[]netip.Prefix { return &one.at(c).Balancers },
				"Load balancers that send the PROXY protocol to "+port+". Overrides proxyProtocolTrustedIPs. off means none."),
		)
	}
	return all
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

// completeListeners fills in each listener's missing settings from the global ones. It also rejects
// a listener that other machines could use without authentication, unless the operator allowed that
// explicitly.
func (l *loader) completeListeners() {
	c := l.config
	for _, listener := range []struct {
		*Listener
		key string
	}{{&c.Listeners.TCP, "mqtt"}, {&c.Listeners.WS, "mqttWs"}, {&c.Listeners.TLS, "mqttTls"}, {&c.Listeners.WSS, "mqttWss"}} {
		bind := listener.key + "BindAddress"
		switch {
		case l.isSet(bind):
		case l.isSet("bindAddress") || listener.Methods == nil:
			listener.BindAddress, l.reasons[bind] = c.Listeners.BindAddress, "default: bindAddress"
		case slices.Equal(listener.Methods, []string{auth.LoginAnonymous}):
			listener.BindAddress, l.reasons[bind] = []string{localhost}, "default: "+listener.key+"Login=anonymous"
		default:
			listener.BindAddress, l.reasons[bind] = []string{allInterfaces}, "default: clients must authenticate"
		}
		if listener.Balancers == nil {
			listener.Balancers = c.Listeners.Balancers
		}
	}
	for _, listener := range c.listenersInUse() {
		bind := listener.key + "BindAddress"
		if listener.Methods == nil && !c.HasAuthMethod() && c.Auth.LoopbackOnly && l.isSet(bind) && !onLoopback(listener.BindAddress) {
			l.fail("%s=%s exposes the broker to other machines without authentication: set passwordFile, "+
				"or allow this with %sLogin=anonymous", l.withSource(bind), strings.Join(listener.BindAddress, ","), listener.key)
		}
		if !listener.tls && !c.Listeners.ProxyCertificates && slices.Equal(listener.Methods, []string{auth.LoginCertificate}) {
			l.fail("%s: client certificates require TLS, so no client could authenticate", l.withSource(listener.key+"Login"))
		}
	}
}

func (l *loader) checkProxyCertificates() {
	c := l.config
	switch {
	case !c.Listeners.ProxyCertificates:
	case len(c.AllBalancers()) == 0:
		l.fail("%s: set proxyProtocolTrustedIPs to the load balancers that verify the certificates",
			l.withSource("proxyProtocolCertificates"))
	case c.Auth.CertUser != "" && c.Auth.CertUser != auth.CommonName:
		l.fail("%s: a PROXY header carries only the common name, but %s is %s",
			l.withSource("proxyProtocolCertificates"), l.withSource("certificateUser"), c.Auth.CertUser)
	}
}

// AllBalancers returns the load balancers of all listeners.
func (c *Config) AllBalancers() (all []netip.Prefix) {
	for _, listener := range c.listenersInUse() {
		all = append(all, listener.Balancers...)
	}
	return all
}

// AdmitsAnonymous reports whether a client can connect to a listener without credentials.
func (c *Config) AdmitsAnonymous(listener *Listener) bool {
	if listener.Methods == nil {
		return c.Auth.AllowAnonymous
	}
	return slices.Contains(listener.Methods, auth.LoginAnonymous)
}

// keyListingMethod returns a key whose value lists the given authentication method, or "" if there
// is none. The keys of disabled listeners are ignored.
func (l *loader) keyListingMethod(login string) string {
	if slices.Contains(l.config.Auth.Methods, login) {
		return "login"
	}
	for _, listener := range l.config.listenersInUse() {
		if slices.Contains(listener.Methods, login) {
			return listener.key + "Login"
		}
	}
	return ""
}

// AllMethods returns the authentication methods used by any listener, without duplicates.
func (c *Config) AllMethods() []string {
	all := slices.Clone(c.Auth.Methods)
	for _, listener := range c.listenersInUse() {
		for _, login := range listener.Methods {
			if !slices.Contains(all, login) {
				all = append(all, login)
			}
		}
	}
	return all
}

// AnyListenerAuthenticates reports whether any listener has an authentication method other than
// anonymous.
func (c *Config) AnyListenerAuthenticates() bool {
	return slices.ContainsFunc(c.AllMethods(), func(l string) bool { return l != auth.LoginAnonymous })
}

// webSocketsNeedPassword reports whether every WebSocket client must supply a user name and
// password.
func (c *Config) webSocketsNeedPassword() bool {
	must := func(logins []string) bool {
		return len(logins) > 0 && !slices.Contains(logins, auth.LoginAnonymous) && !slices.Contains(logins, auth.LoginCertificate)
	}
	for _, listener := range c.listenersInUse() {
		switch {
		case !strings.HasPrefix(listener.key, "mqttWs"): // also matches mqttWss
		case listener.Methods != nil && !must(listener.Methods),
			listener.Methods == nil && (!must(c.Auth.Methods) || c.Auth.AllowAnonymous):
			return false
		}
	}
	return c.AnyListenerAuthenticates()
}

// acceptsRemoteClients reports whether clients on other machines can connect.
func (c *Config) acceptsRemoteClients() bool {
	return slices.ContainsFunc(c.listenersInUse(), func(listener listenerInUse) bool { return !onLoopback(listener.BindAddress) })
}
