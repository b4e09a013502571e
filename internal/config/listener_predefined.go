package config

import (
	"net/netip"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// predefined describes one of the four TCP listeners that need no declaration.
type predefined struct {
	name, prefix string // prefix starts the names of its keys
	protocol     string
	tls          bool
	at           func(*Config) *Predefined
}

func predefinedListeners() []predefined {
	return []predefined{
		{"tcp", "mqtt", ProtocolMQTT, false, func(c *Config) *Predefined { return &c.Listeners.TCP }},
		{"ws", "mqttWs", ProtocolWebSocket, false, func(c *Config) *Predefined { return &c.Listeners.WS }},
		{"tls", "mqttTls", ProtocolMQTT, true, func(c *Config) *Predefined { return &c.Listeners.TLS }},
		{"wss", "mqttWss", ProtocolWebSocket, true, func(c *Config) *Predefined { return &c.Listeners.WSS }},
	}
}

func isPredefinedName(name string) bool {
	return slices.ContainsFunc(predefinedListeners(), func(p predefined) bool { return p.name == name })
}

// listenerKeys returns the keys that override a global setting for one predefined listener.
func listenerKeys() (all []Key) {
	for _, p := range predefinedListeners() {
		port := p.prefix + "Port"
		all = append(all,
			key(ConnectConf, p.prefix+"Login", "", methodLists(), func(c *Config) *[]string { return &p.at(c).Methods },
				"Authentication methods for "+port+". Overrides login and allowAnonymous. See docs/guides/authentication.md.",
				mustAgree, comparedIfPredefined(func(l *Listener) bool { return l.Key("login") == p.prefix+"Login" })),
			key(ConnectConf, p.prefix+"BindAddress", "", hosts(), func(c *Config) *[]string { return &p.at(c).BindAddress },
				"Bind addresses for "+port+". Default: bindAddress, or localhost if bindAddress is not set and "+
					p.prefix+"Login=anonymous."),
			key(ConnectConf, p.prefix+"ProxyProtocolTrustedIPs", "", prefixesOrOff(),
				func(c *Config) *[]netip.Prefix { return &p.at(c).Balancers },
				"Load balancers that send the PROXY protocol to "+port+". Overrides proxyProtocolTrustedIPs. off means none."),
		)
	}
	return all
}

// listener combines the listener's own keys with the global ones.
func (p predefined) listener(c *Config) *Listener {
	own := p.at(c)
	l := &Listener{
		Name: p.name, Port: own.Port, BindAddress: own.BindAddress, Protocol: p.protocol, predefined: true,
		Methods: own.Methods, AllowAnonymous: slices.Contains(own.Methods, auth.LoginAnonymous),
		PasswordFile: c.Auth.PasswordFile, CertUser: c.Auth.CertUser, BindClientID: c.Auth.BindClientID, ACLFile: c.ACL.File,
		MaxQoS: 2, TopicAliases: c.Sessions.TopicAliases, AllowEmptyClientID: true,
		AllowedOrigins: c.Listeners.AllowedOrigins, Balancers: own.Balancers,
		ProxyCertificates: c.Listeners.ProxyCertificates, Forwarders: c.Listeners.Forwarders,
		globalKeys: map[string]string{
			"port": p.prefix + "Port", "bindAddress": p.prefix + "BindAddress", "login": p.prefix + "Login",
			"certFile": "sslServerCertFile", "keyFile": "sslServerKeyFile", "caFile": "sslCaCertFile", "crlFile": "sslCrlFile",
			"requireCertificate": "needClientAuth",
		},
	}
	for _, name := range []string{
		"passwordFile", "aclFile", "bindClientId", "allowedOrigins", "proxyProtocolTrustedIPs", "forwardedForTrustedIPs",
	} {
		l.globalKeys[name] = name
	}
	if own.Methods == nil {
		l.useGlobalMethods(c)
	}
	if p.tls {
		l.TLS = c.TLS
	}
	return l
}

func (l *Listener) useGlobalMethods(c *Config) {
	l.AllowAnonymous, l.LoopbackOnly = c.Auth.AllowAnonymous, c.Auth.AllowAnonymous && c.Auth.LoopbackOnly
	l.Methods = withAnonymous(c.Auth.Methods, l.AllowAnonymous)
}

// closePlaintextPorts closes the ports that would let a client avoid needClientAuth, unless the
// operator has named them.
func (l *loader) closePlaintextPorts() {
	for _, p := range predefinedListeners() {
		if port := p.prefix + "Port"; l.config.TLS.RequireClientCert && !p.tls && !l.isSet(port) {
			p.at(l.config).Port, l.reasons[port] = Off, "default: needClientAuth is true"
		}
	}
}

// completePredefinedListeners fills in the addresses and load balancers that are not set.
func (l *loader) completePredefinedListeners() {
	c := l.config
	for _, p := range predefinedListeners() {
		own, bind := p.at(c), p.prefix+"BindAddress"
		switch {
		case l.isSet(bind):
		case l.isSet("bindAddress") || own.Methods == nil:
			own.BindAddress, l.reasons[bind] = c.Listeners.BindAddress, "default: bindAddress"
		case slices.Equal(own.Methods, []string{auth.LoginAnonymous}):
			own.BindAddress, l.reasons[bind] = []string{localhost}, "default: "+p.prefix+"Login=anonymous"
		default:
			own.BindAddress = l.defaultAddress(bind, own.Methods, "clients must authenticate")
		}
		if own.Balancers == nil {
			own.Balancers = c.Listeners.Balancers
		}
	}
}

// completeOrigins allows all origins by default if WebSocket clients must authenticate, because a
// web page that does not know the credentials can do no harm. Client certificates do not count as
// authentication here, because browsers present them automatically.
func (l *loader) completeOrigins() {
	c := l.config
	open := slices.ContainsFunc(c.AllListeners(), func(one *Listener) bool {
		return one.IsPredefined() && one.Protocol == ProtocolWebSocket && !one.needsPassword()
	})
	if !l.isSet("allowedOrigins") && !open && c.AnyListenerAuthenticates() {
		c.Listeners.AllowedOrigins, l.reasons["allowedOrigins"] = []string{"*"}, "default: clients must authenticate"
	}
}
