package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// locateNamedListeners decides which named listeners are enabled. It runs before the rules that
// need the list of listeners.
func (l *loader) locateNamedListeners(confDir string) {
	named := l.config.Listeners.Named
	for _, name := range slices.Sorted(maps.Keys(named)) {
		one := named[name]
		one.Name, one.Socket, one.globalKeys = name, resolve(confDir, one.Socket), map[string]string{}
		port, socket := one.Key("port"), one.Key("socket")
		switch {
		case isPredefinedName(strings.ToLower(name)):
			l.fail("%s: tcp, tls, ws and wss are the names of the predefined listeners: choose another name", l.anyKeyOf(one))
			one.Port, one.Socket = Off, ""
		case !l.isSet(port, socket):
			l.fail("%s: set %s or %s", l.anyKeyOf(one), port, socket)
			one.Port = Off
		case !l.isSet(port):
			one.Port = Off
		case one.Socket != "" && one.Port != Off:
			l.fail("%s and %s are both set: a listener has either a port or a socket", l.withSource(port), l.withSource(socket))
		}
		if !one.IsQUIC() {
			l.turnOffDefaultPort(one.Port, port)
		}
	}
}

// anyKeyOf returns one of the keys that declared a listener, with its source.
func (l *loader) anyKeyOf(one *Listener) string {
	for _, k := range listenerSection().keys(one.Name) {
		if l.isSet(k.Name) {
			return l.withSource(k.Name)
		}
	}
	return "listener." + one.Name
}

// turnOffDefaultPort gives a port to the named listener that asks for it, if another key has it
// only by default.
func (l *loader) turnOffDefaultPort(port Port, wantedBy string) {
	c := l.config
	for key, at := range map[string]*Port{
		"mqttPort": &c.Listeners.TCP.Port, "mqttWsPort": &c.Listeners.WS.Port, "mqttTlsPort": &c.Listeners.TLS.Port,
		"exporterPort": &c.Metrics.Port,
	} {
		if port > 0 && *at == port && !l.isSet(key) {
			*at, l.reasons[key] = Off, "default: "+wantedBy+" uses the port"
		}
	}
}

// completeNamedListeners fills in the settings that named listeners inherit, and checks them.
func (l *loader) completeNamedListeners(confDir string) {
	for _, one := range l.config.AllListeners() {
		if one.IsPredefined() {
			continue
		}
		for _, path := range []*string{
			&one.PasswordFile, &one.TLS.CertFile, &one.TLS.KeyFile, &one.TLS.ClientCAFile, &one.TLS.ClientCADir, &one.TLS.CRLFile,
		} {
			*path = resolve(confDir, *path)
		}
		if strings.EqualFold(one.ACLFile, "off") {
			one.ACLFile = ""
		}
		one.ACLFile = resolve(confDir, one.ACLFile)
		l.completeListenerMethods(one)
		l.inheritGlobals(one)
		l.completeListenerAddress(one)
		l.completeListenerTLS(one)
		l.checkNamedQUIC(one)
		l.checkListenerMethods(one)
	}
}

// inherit copies the value of a global key to a listener that does not set the key of the same
// name.
func inherit[T any](l *loader, one *Listener, name string, own *T, global T) {
	if !l.isSet(one.Key(name)) {
		*own, one.globalKeys[name] = global, name
	}
}

func (l *loader) inheritGlobals(one *Listener) {
	c := l.config
	inherit(l, one, "passwordFile", &one.PasswordFile, c.Auth.PasswordFile)
	inherit(l, one, "certificateUser", &one.CertUser, c.Auth.CertUser)
	inherit(l, one, "bindClientId", &one.BindClientID, c.Auth.BindClientID)
	inherit(l, one, "aclFile", &one.ACLFile, c.ACL.File)
	inherit(l, one, "topicAliasMaximum", &one.TopicAliases, c.Sessions.TopicAliases)
	origins := c.Listeners.AllowedOrigins
	if !l.isSet("allowedOrigins") && one.needsPassword() { // see completeOrigins
		origins = []string{"*"}
	}
	inherit(l, one, "allowedOrigins", &one.AllowedOrigins, origins)
	// Every peer of a Unix socket has the address 127.0.0.1. A global entry for a proxy on this
	// machine must not turn them all into trusted proxies.
	if one.Socket == "" && !one.IsQUIC() {
		inherit(l, one, "proxyProtocolTrustedIPs", &one.Balancers, c.Listeners.Balancers)
		inherit(l, one, "proxyProtocolCertificates", &one.ProxyCertificates, c.Listeners.ProxyCertificates && len(one.Balancers) > 0)
		inherit(l, one, "forwardedForTrustedIPs", &one.Forwarders, c.Listeners.Forwarders)
	}
}

// completeListenerMethods decides how clients authenticate. A listener that has its own credentials
// does not inherit the global methods, because those would admit further users.
func (l *loader) completeListenerMethods(one *Listener) {
	login, anonymous, allowed := one.Key("login"), one.Key("allowAnonymous"), one.AllowAnonymous
	for _, m := range []struct{ field, method string }{{"passwordFile", auth.LoginFile}, {"certificateUser", auth.LoginCertificate}} {
		switch key := one.Key(m.field); {
		case !l.isSet(key):
		case !l.isSet(login):
			one.Methods, l.reasons[login] = append(one.Methods, m.method), "default: the methods whose keys are set"
		case !slices.Contains(one.Methods, m.method):
			l.fail("%s is set, but %s does not list %s: add the method, or remove the key",
				l.withSource(key), l.withSource(login), m.method)
		}
	}
	one.AllowAnonymous = slices.Contains(one.Methods, auth.LoginAnonymous)
	if one.AllowAnonymous && l.isSet(anonymous) && !allowed {
		l.fail("%s lists anonymous, but %s is false: remove one of them", l.withSource(login), l.withSource(anonymous))
	}
	if one.Methods == nil {
		one.useGlobalMethods(l.config)
		l.reasons[login] = "default: the global methods"
	}
	if l.isSet(anonymous) {
		one.Methods, one.AllowAnonymous, one.LoopbackOnly = withAnonymous(one.Methods, allowed), allowed, false
	}
}

func (l *loader) completeListenerAddress(one *Listener) {
	bind := one.Key("bindAddress")
	switch {
	case one.Socket != "":
		one.BindAddress = nil
	case l.isSet(bind):
	case l.isSet("bindAddress"):
		one.BindAddress, l.reasons[bind] = l.config.Listeners.BindAddress, "default: bindAddress"
	case one.authenticates():
		one.BindAddress = l.defaultAddress(bind, one.Methods, "authentication is configured")
	default:
		one.BindAddress, l.reasons[bind] = []string{localhost}, "default: no authentication is configured"
		if key := one.Key("allowAnonymous"); l.isSet(key) && one.AllowAnonymous {
			l.warnOnlyLocal(key, bind)
		}
	}
}

// completeListenerTLS enables TLS if the listener has a certificate. Any other TLS key without one
// is an error, because the operator would wrongly believe that the listener is encrypted.
func (l *loader) completeListenerTLS(one *Listener) {
	t := &one.TLS
	t.Enabled = t.CertFile != ""
	t.KeyPassword = l.config.TLS.KeyPassword
	require := func(missing bool, want string, fields ...string) {
		for _, field := range fields {
			if key := one.Key(field); missing && l.isSet(key) && (field != "requireCertificate" || t.RequireClientCert) {
				l.fail("%s: set %s", l.withSource(key), want)
				return
			}
		}
	}
	require(!t.Enabled, one.Key("certFile")+" to enable TLS", "keyFile", "caFile", "caDir", "crlFile", "tlsMinVersion", "ciphers")
	require(!t.Enabled && !one.ProxyCertificates, one.Key("certFile")+" to enable TLS", "requireCertificate")
	require(t.KeyFile == "", one.Key("keyFile"), "certFile")
	require(t.SkipClientCert, one.Key("caForChainOnly")+"=false", "crlFile", "requireCertificate")
	require(t.Enabled && !t.SkipClientCert && !t.HasClientCAs(), one.Key("caFile")+" to the CAs that issue client certificates",
		"crlFile", "requireCertificate")
	if t.Enabled && t.MinVersion < "1.2" {
		l.warn("%s: TLS versions before 1.2 are insecure", l.withSource(one.Key("tlsMinVersion")))
	}
}

// changedEncryption returns the keys that turn TLS on or off, or change what a listener without TLS
// requires. A reload can only replace the settings of a TLS listener.
func changedEncryption(old, next *Config) (keys []string) {
	for _, l := range next.AllListeners() {
		switch before := old.Listener(l.Name); {
		case before == nil:
		case before.TLS.Enabled != l.TLS.Enabled:
			keys = append(keys, l.Key("certFile"))
		case !l.TLS.Enabled && before.TLS.RequireClientCert != l.TLS.RequireClientCert:
			keys = append(keys, l.Key("requireCertificate"))
		}
	}
	return keys
}

func (l *loader) checkListenerMethods(one *Listener) {
	onlyCertificates := slices.Equal(one.Methods, []string{auth.LoginCertificate})
	switch {
	case len(one.Methods) == 0 && l.isSet(one.Key("allowAnonymous")):
		l.warn("%s: every client is refused: configure a password file, or allow anonymous clients",
			l.withSource(one.Key("allowAnonymous")))
	case len(one.Methods) == 0:
		l.fail("%s: no client could connect, because no authentication is configured: set %s, or %s=true",
			l.withSource(one.addressKey()), "listener."+one.Name+".passwordFile", one.Key("allowAnonymous"))
	case !one.verifiesCertificates() && (onlyCertificates || l.isSet("listener."+one.Name+".certificateUser")):
		l.fail("%s: certificate authentication requires TLS: set %s, and set %s to the CAs that issue client certificates",
			l.withSource(l.keyEnablingCertificates(one)), one.Key("certFile"), one.Key("caFile"))
	case one.TrustUsername && one.authenticates():
		l.fail("%s requires anonymous to be the only method, but %s lists %s: set %s=false",
			l.withSource(one.Key("trustUsername")), l.withSource(l.methodsKey(one)), strings.Join(one.Methods, ","),
			one.Key("trustUsername"))
	}
	l.checkProxyCertificates(one.Key("proxyProtocolCertificates"), one.ProxyCertificates, one.Balancers, one.Key("certificateUser"),
		one.CertUser)
}

// checkPorts checks that no port or socket is used twice, and that at least one listener is on.
func (l *loader) checkPorts() {
	all := l.config.AllListeners()
	switch {
	case len(all) > 0:
	case l.config.TLS.RequireClientCert && !l.config.TLS.Enabled:
		l.fail("%s needs TLS: use %s", l.withSource("needClientAuth"), l.spellLines("needClientAuth", "enableTlsServer=true"))
	default:
		l.fail("all listeners are off: set mqttPort, mqttWsPort or enableTlsServer=true")
	}
	for i, one := range all {
		if j := slices.IndexFunc(all[:i], one.conflictsWith); j >= 0 {
			l.fail("%s and %s are both %s", l.withSource(all[j].addressKey()), l.withSource(one.addressKey()), one.Address())
		}
		if one.Port > 0 && one.Port == l.config.Metrics.Port && !one.IsQUIC() {
			l.fail("%s and %s are both %s", l.withSource(one.Key("port")), l.withSource("exporterPort"), one.Port)
		}
	}
}

// conflictsWith reports whether two listeners certainly cannot both be opened. They may share a
// port on different addresses.
func (l *Listener) conflictsWith(other *Listener) bool {
	if l.Address() != other.Address() || l.Port == 0 || l.IsQUIC() != other.IsQUIC() {
		return false
	}
	return l.Socket != "" || slices.Contains(other.BindAddress, allInterfaces) || slices.ContainsFunc(l.BindAddress,
		func(host string) bool {
			return host == allInterfaces || slices.Contains(other.BindAddress, host)
		})
}

// portKey returns the key of a listener or of the exporter that uses port, or "" if there is none.
func (c *Config) portKey(port Port) string {
	if port <= 0 {
		return ""
	}
	for _, one := range c.AllListeners() {
		if one.Port == port && !one.IsQUIC() {
			return one.Key("port")
		}
	}
	if c.Metrics.Port == port {
		return "exporterPort"
	}
	return ""
}
