package config

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// listenerInUse is one with its port, and what the names of its keys begin with.
type listenerInUse struct {
	*Listener
	key string
	tls bool
}

// listenersInUse are those that clients can connect to.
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

// listenerKeys take the place of a key for all listeners on one of them.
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
			key(ConnectConf, one.key+"Login", "", logins(), func(c *Config) *[]string { return &one.at(c).Methods },
				"Ways to log in on "+port+", in place of login and allowAnonymous. See docs/security.md."),
			key(ConnectConf, one.key+"BindAddress", "", hosts(), func(c *Config) *[]string { return &one.at(c).BindAddress },
				"Addresses of "+port+", in place of bindAddress. Default: that; where neither is set and "+one.key+"Login=anonymous, localhost."),
			key(ConnectConf, one.key+"ProxyProtocolTrustedIPs", "", prefixesOrOff(), func(c *Config) *[]netip.Prefix { return &one.at(c).Balancers },
				"Load balancers that send the PROXY protocol to "+port+", in place of proxyProtocolTrustedIPs. off: none does."),
		)
	}
	return all
}

// prefixesOrOff tells no addresses at all from a value that was not set.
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

// perListener fills in what a listener has no setting of its own for, and sees that its clients have to log in unless somebody said that they need not.
func (l *loader) perListener() {
	c := l.config
	for _, on := range []struct {
		*Listener
		key string
	}{{&c.Listeners.TCP, "mqtt"}, {&c.Listeners.WS, "mqttWs"}, {&c.Listeners.TLS, "mqttTls"}, {&c.Listeners.WSS, "mqttWss"}} {
		bind := on.key + "BindAddress"
		switch {
		case l.set(bind):
		case l.set("bindAddress") || on.Methods == nil:
			on.BindAddress, l.why[bind] = c.Listeners.BindAddress, "default: bindAddress"
		case slices.Equal(on.Methods, []string{auth.LoginAnonymous}):
			on.BindAddress, l.why[bind] = []string{localhost}, "default: "+on.key+"Login=anonymous"
		default:
			on.BindAddress, l.why[bind] = []string{allInterfaces}, "default: there is a login"
		}
		if on.Balancers == nil {
			on.Balancers = c.Listeners.Balancers
		}
	}
	for _, on := range c.listenersInUse() {
		bind := on.key + "BindAddress"
		if on.Methods == nil && !c.Authenticated() && c.Auth.LoopbackOnly && l.set(bind) && !onLoopback(on.BindAddress) {
			l.fail("%s=%s opens the broker to other machines, and no client would have to log in: set passwordFile, or say %sLogin=anonymous", l.where(bind), strings.Join(on.BindAddress, ","), on.key)
		}
		if !on.tls && !c.Listeners.ProxyCertificates && slices.Equal(on.Methods, []string{auth.LoginCertificate}) {
			l.fail("%s: there are no certificates without TLS, so nobody could log in", l.where(on.key+"Login"))
		}
	}
}

func (l *loader) checkProxyCertificates() {
	c := l.config
	switch {
	case !c.Listeners.ProxyCertificates:
	case len(c.AllBalancers()) == 0:
		l.fail("%s: set proxyProtocolTrustedIPs to the load balancers that verify the certificates", l.where("proxyProtocolCertificates"))
	case c.Auth.CertUser != "" && c.Auth.CertUser != auth.CommonName:
		l.fail("%s: a PROXY header only has the common name, but %s is %s", l.where("proxyProtocolCertificates"), l.where("certificateUser"), c.Auth.CertUser)
	}
}

// AllBalancers returns the load balancers of all listeners.
func (c *Config) AllBalancers() (all []netip.Prefix) {
	for _, on := range c.listenersInUse() {
		all = append(all, on.Balancers...)
	}
	return all
}

// AdmitsAnonymous reports whether a client can connect to a listener without credentials.
func (c *Config) AdmitsAnonymous(on *Listener) bool {
	if on.Methods == nil {
		return c.Auth.AllowAnonymous
	}
	return slices.Contains(on.Methods, auth.LoginAnonymous)
}

// loginNamed returns the key that names a login, of those that count; empty: none does.
func (l *loader) loginNamed(login string) string {
	if slices.Contains(l.config.Auth.Methods, login) {
		return "login"
	}
	for _, on := range l.config.listenersInUse() {
		if slices.Contains(on.Methods, login) {
			return on.key + "Login"
		}
	}
	return ""
}

// AllLogins are the logins of any listener, each once.
func (c *Config) AllLogins() []string {
	all := slices.Clone(c.Auth.Methods)
	for _, on := range c.listenersInUse() {
		for _, login := range on.Methods {
			if !slices.Contains(all, login) {
				all = append(all, login)
			}
		}
	}
	return all
}

// AnyLogin reports whether clients can log in anywhere.
func (c *Config) AnyLogin() bool {
	return slices.ContainsFunc(c.AllLogins(), func(l string) bool { return l != auth.LoginAnonymous })
}

// pagesMustLogIn reports whether every client over WebSocket has to know a name and a password.
func (c *Config) pagesMustLogIn() bool {
	must := func(logins []string) bool {
		return len(logins) > 0 && !slices.Contains(logins, auth.LoginAnonymous) && !slices.Contains(logins, auth.LoginCertificate)
	}
	for _, on := range c.listenersInUse() {
		switch {
		case !strings.HasPrefix(on.key, "mqttWs"): // and mqttWss
		case on.Methods != nil && !must(on.Methods), on.Methods == nil && (!must(c.Auth.Methods) || c.Auth.AllowAnonymous):
			return false
		}
	}
	return c.AnyLogin()
}

// fromElsewhere reports whether other machines can connect.
func (c *Config) fromElsewhere() bool {
	return slices.ContainsFunc(c.listenersInUse(), func(on listenerInUse) bool { return !onLoopback(on.BindAddress) })
}
