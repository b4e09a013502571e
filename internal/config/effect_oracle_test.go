//go:build !race || bulk

package config_test

import (
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// effect holds the fields of a configuration that decide what a broker does, by their paths.
type effect map[string]string

// dropUnless removes the fields with the given paths, and all below them, unless isUsed is true.
func (e effect) dropUnless(isUsed bool, prefix, paths string) {
	if isUsed {
		return
	}
	for path := range strings.FieldsSeq(paths) {
		path = prefix + path
		maps.DeleteFunc(e, func(name, _ string) bool {
			rest, found := strings.CutPrefix(name, path)
			return found && (rest == "" || rest[0] == '.')
		})
	}
}

// effectOf says which fields package node puts to use. It knows nothing of keys or their sources,
// so that it is independent of the code under test.
func effectOf(c *config.Config) effect {
	e := effect{}
	flatten(e, "", reflect.ValueOf(c))
	// These reach the clients only through the listeners, or only describe the configuration.
	e.dropUnless(false, ".", "Listeners TLS Auth ACL.File Sessions.TopicAliases Settings Metrics.Enabled")

	var hasWebSocket, hasUsers, hasACL bool
	var methods []string
	for _, l := range c.AllListeners() {
		e.addListener(c, l)
		hasWebSocket, hasUsers = hasWebSocket || l.Protocol == config.ProtocolWebSocket, hasUsers || l.IdentifiesUsers()
		methods, hasACL = append(methods, l.Methods...), hasACL || l.ACLFile != ""
	}
	e.dropUnless(hasWebSocket, ".", "Connections.WebSocketPing")
	e.dropUnless(hasUsers, ".", "Quotas.UserConnections Quotas.UserConnectRate ACL.ShowPublishersTo")

	tokens, login, acl := slices.Contains(methods, auth.LoginToken), slices.Contains(methods, auth.LoginHTTP), c.HTTP.ACL.URL != ""
	e.dropUnless(hasACL || tokens || login || acl, ".", "ACL.DeniedPublish")
	e.dropUnless(tokens, ".", "JWT")
	e.dropUnless(c.JWT.KeysURL != "", ".JWT.", "KeysRefresh")
	e.dropUnless(login, ".HTTP.", "Login Recheck SuperuserURL VhostURL")
	e.dropUnless(login && c.HTTP.SuperuserURL != "", ".HTTP.", "SuperuserBody")
	e.dropUnless(acl, ".HTTP.", "ACL ResourceURL")
	e.dropUnless(login || acl, ".HTTP.", "Preset Method MaxConnections")
	e.dropUnless(login || acl || (tokens && c.JWT.KeysURL != ""), ".HTTP.", "TLS")
	e.dropUnless(c.HTTP.Preset == "" || c.HTTP.Preset == "go-auth", ".HTTP.", "Login.Answer ACL.Answer")

	if c.Console.Port != config.Off {
		flatten(e, ".Console.Forwarders", reflect.ValueOf(c.Listeners.Forwarders))
	}
	if c.Console.KeyFile != "" {
		e[".Console.KeyFile"] += c.TLS.KeyPassword
	}
	e.dropUnless(c.Console.Port != config.Off, ".Console.", "Address UsersFile Password CertFile KeyFile")
	e.dropUnless(c.Metrics.Port != config.Off, ".", "Metrics")
	e.dropUnused(c)
	return e
}

func (e effect) addListener(c *config.Config, l *config.Listener) {
	prefix := "listener." + l.Name
	flatten(e, prefix, reflect.ValueOf(l))
	prefix += "."
	uses := func(method string) bool { return slices.Contains(l.Methods, method) }
	if uses(auth.LoginPassword) || uses(auth.LoginSignature) {
		e[prefix+"SingleUser"] = c.Auth.Username + ":" + c.Auth.Password + ":" + c.Auth.SecretKey + ":" + c.Auth.PreviousSecretKey
	}

	verifies := l.TLS.HasClientCAs() || l.ProxyCertificates
	e.dropUnless(l.TLS.Enabled || l.ProxyCertificates, prefix, "TLS")
	e.dropUnless(l.TLS.MinVersion != "1.3" && !l.IsQUIC(), prefix, "TLS.Ciphers TLS.RSAKeyExchange")
	e.dropUnless(l.TLS.ClientCAFile+l.TLS.ClientCADir != "", prefix, "TLS.SkipClientCert")
	e.dropUnless(uses(auth.LoginFile), prefix, "PasswordFile")
	e.dropUnless(uses(auth.LoginCertificate) && verifies, prefix, "CertUser")
	e.dropUnless(l.Protocol == config.ProtocolWebSocket, prefix, "AllowedOrigins Forwarders")
	e.dropUnless(l.Socket != "", prefix, "SocketMode")
	e.dropUnless(slices.Contains(l.BindAddress, "::"), prefix, "IPv6Only")
	e.dropUnless(l.AllowEmptyClientID, prefix, "AssignedIDPrefix")
}

// dropUnused removes the fields of the store, the features and the bridges that are off.
func (e effect) dropUnused(c *config.Config) {
	isCluster := c.Store.Type == config.StoreRocketMQ
	e.dropUnless(isCluster, ".", "RocketMQ")
	e.dropUnless(isCluster, ".Cluster.", "SystemTopicPrefix HeartbeatInterval NodeTimeout HandoffTimeout FinalizeUpgrade")
	e.dropUnless(c.RocketMQ.TLS, ".RocketMQ.", "CAFile")
	e.dropUnless(!isCluster, ".Store.", "SegmentSize RetentionTime RetentionBytes")
	e.dropUnless(!isCluster && c.Store.Persistence, ".Store.", "SyncFlush CommitDelay DiskReserve AutoRepair")
	e.dropUnless(c.Store.Persistence, ".Store.", "DataDir")
	e.dropUnless(!c.Store.Persistence, ".Store.", "MaxMemoryBytes")

	e.dropUnless(c.Sessions.MaxPayload > 0 && c.Sessions.MaxPayload <= c.Connections.MaxPacket, ".Sessions.", "MaxPayload")
	e.dropUnless(c.Meta.Enabled, ".", "Meta")
	e.dropUnless(c.Prefixes.Delayed, ".Prefixes.", "MaxDelayed MaxDelayedBytes")
	e.dropUnless(c.Quotas.FlappingLimit > 0, ".Quotas.", "FlappingBanTime")
	e.dropUnless(c.Log.Level <= slog.LevelInfo, ".Log.", "Connections Subscriptions")
	e.dropUnless(slices.Contains(c.Log.Destinations, config.LogToFile), ".Log.", "File")
	e.dropUnless(slices.Contains(c.Log.Destinations, config.LogToSyslog), ".Log.", "Facility")

	for name, b := range c.Bridges {
		prefix := ".Bridges." + name + "."
		e.dropUnless(false, prefix, "Spelling TLS.Spelling") // only for hints
		e.dropUnless(len(b.Addresses) > 1, prefix, "RoundRobin")
		e.dropUnless(b.Notifications != bridge.NotifyNone, prefix, "NotificationTopic HostID.InTopic")
		e.dropUnless(b.Version == mqtt.V5, prefix, "SessionExpiry")
		e.dropUnless(b.StartType == bridge.StartLazy, prefix, "Threshold IdleTimeout")
		e.dropUnless(b.Addresses[0].Encrypted(), prefix, "TLS")
	}
}

// morePermissive returns the listeners and connections that are more open than a setting says. Like
// effectOf, it looks only at what the broker would do.
func morePermissive(c *config.Config, key, value string) (names []string) {
	section, field := "", key
	if dot := strings.LastIndexByte(key, '.'); dot >= 0 {
		section, field = key[:dot], key[dot+1:]
	}
	for _, l := range c.AllListeners() {
		if (section == "" || section == "listener."+l.Name) && breaks(c, l, field, value) {
			names = append(names, l.Name)
		}
	}

	kind, name, _ := strings.Cut(section, ".")
	asksForTLS := slices.Contains(strings.Fields("caFile caPath certFile keyFile tlsVersion alpn"), field)
	switch isCluster := c.Store.Type == config.StoreRocketMQ; {
	case kind == "bridge" && asksForTLS && !c.Bridges[name].Addresses[0].Encrypted(),
		kind == "webhook" && asksForTLS && !strings.HasPrefix(c.Webhooks[name].URL, "https:"),
		key == "rocketmqCaCertFile" && isCluster && !c.RocketMQ.TLS,
		strings.HasSuffix(key, "Answer") && c.HTTP.Preset != "" && c.HTTP.Preset != "go-auth":
		names = append(names, key)
	}
	return names
}

// breaks reports whether a listener admits a client or an action that a setting would refuse.
func breaks(c *config.Config, l *config.Listener, key, value string) bool {
	uses := func(method string) bool { return slices.Contains(l.Methods, method) }
	takesAnyPassword := slices.Equal(l.Methods, []string{auth.LoginAnonymous})
	hasOther := func(list []string) bool { return slices.ContainsFunc(list, func(s string) bool { return s != value }) }
	hasPrefix := func(prefixes string) bool {
		return slices.ContainsFunc(strings.Fields(prefixes), func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	}
	// The listeners of a mosquitto.conf take the place of the predefined ones.
	own := "mqtt" + map[[2]bool]string{{true, false}: "Tls", {false, true}: "Ws", {true, true}: "Wss"}[[2]bool{
		l.TLS.Enabled, l.Protocol == config.ProtocolWebSocket,
	}]
	isMeant := l.Socket == "" && !l.IsQUIC()
	switch {
	case key == own+"Login":
		return isMeant && hasOther(l.Methods)
	case key == own+"BindAddress":
		return isMeant && !l.IsOnLoopback() && hasOther(l.BindAddress)
	case key == "login":
		// allowAnonymous adds to the list.
		allowed := strings.Split(value, ",")
		return slices.ContainsFunc(l.Methods, func(m string) bool {
			return !slices.Contains(allowed, m) && (m != auth.LoginAnonymous || (!c.Auth.AllowAnonymous && !l.IsPredefined()))
		})
	case key == "allowAnonymous":
		return value == "false" && l.AllowAnonymous
	case key == "passwordFile":
		return takesAnyPassword || (uses(auth.LoginFile) && l.PasswordFile != value)
	case key == "certificateUser":
		hasCAs := func(l *config.Listener) bool { return l.TLS.HasClientCAs() }
		isMeant = hasCAs(l) || !slices.ContainsFunc(c.AllListeners(), hasCAs)
		return (takesAnyPassword && isMeant) || (uses(auth.LoginCertificate) && hasCAs(l) && l.CertUser != value)
	case hasPrefix("httpAcl httpResource"):
		return l.ACLFile == "" && c.HTTP.ACL.URL == ""
	case hasPrefix("jwt http username password secretKey previousSecretKey"):
		return takesAnyPassword && (!hasPrefix("http") || c.HTTP.ACL.URL == "")
	case key == "aclFile":
		return l.ACLFile != value
	case key == "bindClientId":
		return l.BindClientID != value
	case key == "bindAddress":
		return !l.IsOnLoopback() && hasOther(l.BindAddress)
	case key == "ipv6Only":
		return value == "true" && l.Socket == "" && !slices.Contains(l.BindAddress, "::")
	case key == "socketMode":
		return l.Socket == ""
	case key == "allowedOrigins":
		return l.Protocol == config.ProtocolWebSocket && hasOther(l.AllowedOrigins)
	case key == "proxyProtocolTrustedIPs":
		return slices.ContainsFunc(l.Balancers, func(p netip.Prefix) bool { return p.Addr().String() != value })
	case key == "needClientAuth":
		// A plaintext port beside a TLS port is open only if the operator has named it.
		isNamed := !l.TLS.Enabled && slices.ContainsFunc(c.AllListeners(), func(l *config.Listener) bool { return l.TLS.Enabled })
		return value == "true" && !l.TLS.RequireClientCert && !isNamed
	case key == "sslCaCertFile":
		return l.TLS.HasClientCAs() && l.TLS.ClientCAFile != value
	case key == "sslCrlFile":
		return l.TLS.HasClientCAs() && l.TLS.CRLFile != value
	}
	return false
}
