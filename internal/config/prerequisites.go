package config

import (
	"cmp"
	"log/slog"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// prerequisite is a condition without which some keys have no effect. Within a section, the names
// are those of its fields.
type prerequisite struct {
	keys  string // patterns for matchesAny
	isMet bool
	// remedy lists the key=value settings that would meet the condition, separated by spaces. The
	// first key is the one that is in the way. It stands alone if no value would help. An uppercase
	// value is a placeholder.
	remedy string
}

// matchesAny reports whether a name matches one of the patterns, which are separated by spaces. A *
// matches any text.
func matchesAny(patterns, name string) bool {
	for pattern := range strings.FieldsSeq(patterns) {
		if matches, _ := path.Match(pattern, name); matches { // the patterns are constants
			return true
		}
	}
	return false
}

// unmetPrerequisites returns the zero obstacle if all prerequisites of a key are met.
func (l *loader) unmetPrerequisites(k *Key, global []prerequisite) (o obstacle) {
	// Whoever turns something off gets what they want.
	if k.get(l.config) == "false" || strings.EqualFold(l.settings[k.Name].text(), "off") {
		return o
	}

	name, prefix := k.Name, ""
	if k.field != "" {
		name, prefix = k.field, strings.TrimSuffix(k.Name, k.field)
	}
	for _, p := range l.prerequisitesIn(prefix, global) {
		if p.isMet || !matchesAny(p.keys, name) {
			continue
		}
		for line := range strings.FieldsSeq(p.remedy) {
			key, _, hasValue := strings.Cut(line, "=")
			o.key = cmp.Or(o.key, prefix+key)
			if hasValue {
				o.lines = appendNew(o.lines, prefix+line)
			}
		}
	}
	return o
}

// prerequisitesIn returns the prerequisites of the keys that begin with the prefix of a section, or
// global if prefix is empty.
func (l *loader) prerequisitesIn(prefix string, global []prerequisite) []prerequisite {
	kind, name, _ := strings.Cut(strings.TrimSuffix(prefix, "."), ".")
	switch kind {
	case "":
		return global
	case "listener":
		return listenerPrerequisites(l.config.Listeners.Named[name])
	case "bridge":
		return bridgePrerequisites(l.config.Bridges[name])
	}
	return nil
}

// isTurnedOff reports whether a port key is off by itself, and not because its feature is.
func (l *loader) isTurnedOff(port string) bool {
	value := cmp.Or(l.settings[port].text(), l.index[port].Default)
	// See turnOffDefaultPort.
	isTaken := slices.ContainsFunc(l.config.AllListeners(), func(one *Listener) bool {
		return !one.IsPredefined() && !one.IsQUIC() && one.Port.String() == value
	})
	return strings.EqualFold(value, "off") || (isTaken && !l.isSet(port))
}

func (l *loader) portPrerequisites() []prerequisite {
	c := l.config
	some := func(match func(*Listener) bool) bool { return slices.ContainsFunc(c.AllListeners(), match) }
	hasTLS, hasWebSocket := some(usesTLS), some(usesWebSocket)
	hasConsole, quic := c.Console.Port != Off, c.servesQUIC()
	const (
		tls      = "enableTlsServer=true"
		tlsFiles = "sslServerCertFile sslServerKeyFile sslCaCertFile sslCrlFile needClientAuth"
	)
	overrides := func(prefix string) string {
		return prefix + "Login " + prefix + "BindAddress " + prefix + "ProxyProtocolTrustedIPs"
	}
	return []prerequisite{
		{overrides("mqtt"), c.Listeners.TCP.Port != Off, "mqttPort=PORT"},
		{overrides("mqttWs"), c.Listeners.WS.Port != Off, "mqttWsPort=PORT"},
		{"mqttTlsPort mqttTlsProxy* mqttWss*", c.TLS.Enabled, tls},
		{"mqttTlsLogin mqttTlsBindAddress", c.TLS.Enabled || quic, tls},
		{"mqttTlsLogin mqttTlsBindAddress", !l.isTurnedOff("mqttTlsPort") || quic, "mqttTlsPort=PORT"},
		{"mqttTlsProxy*", !l.isTurnedOff("mqttTlsPort"), "mqttTlsPort=PORT"},
		{overrides("mqttWss"), !l.isTurnedOff("mqttWssPort"), "mqttWssPort=PORT"},
		{"enableTlsSever", c.Listeners.TLS.Port != Off || c.Listeners.WSS.Port != Off, "mqttTlsPort=PORT"},
		{tlsFiles, hasTLS || c.TLS.Enabled, tls},
		{tlsFiles, hasTLS || !l.isTurnedOff("mqttTlsPort"), "mqttTlsPort=PORT"},
		{"sslCrlFile needClientAuth", hasTLS || c.TLS.ClientCAFile != "", "sslCaCertFile=FILE"},
		{"tlsRsaKeyExchange", some(negotiatesCiphers) || c.TLS.Enabled, tls},
		{"tlsRsaKeyExchange", some(negotiatesCiphers) || !l.isTurnedOff("mqttTlsPort"), "mqttTlsPort=PORT"},
		{"sslServerKeyPassword", hasTLS || (hasConsole && c.Console.KeyFile != ""), tls},
		{"quicPort", c.Listeners.QUIC, "enableQuic=true"},
		{"enableQuic", !l.isTurnedOff("quicPort"), "quicPort=PORT"},

		{"allowedOrigins webSocketPing", hasWebSocket, "mqttWsPort=PORT"},
		{"forwardedForTrustedIPs", hasWebSocket || hasConsole, "mqttWsPort=PORT"},
		{"bindAddress", some(hasPort), "mqttPort=PORT"},
		{"proxyProtocol*", some(hasTCPPort), "mqttPort=PORT"},

		{"console*", hasConsole, "consolePort=9091"},
		{"console*", hasConsole || l.isSet("consoleUsers", "consolePassword") || !c.RestrictsClients(), "consolePassword=PASSWORD"},
		{"exporterPort exporterAddress", c.Metrics.Enabled, "enablePrometheus=true"},
		{"exporterAddress enablePrometheus", !l.isTurnedOff("exporterPort"), "exporterPort=9090"},
	}
}

func usesWebSocket(l *Listener) bool { return l.Protocol == ProtocolWebSocket }

// negotiatesCiphers is false for QUIC, which always uses TLS 1.3.
func negotiatesCiphers(l *Listener) bool { return usesTLS(l) && !l.IsQUIC() }

func hasPort(l *Listener) bool { return l.Socket == "" }

func hasTCPPort(l *Listener) bool { return hasPort(l) && !l.IsQUIC() }

func (l *loader) accessPrerequisites() []prerequisite {
	c := l.config
	h := &c.HTTP
	hasLoginHook, hasACLHook := h.Login.URL != "", h.ACL.URL != ""
	hasUsers := slices.ContainsFunc(c.AllListeners(), (*Listener).IdentifiesUsers)
	mayDeny := c.HasAuthorizer() || slices.ContainsFunc(c.AllListeners(), func(one *Listener) bool {
		return one.ACLFile != "" || slices.Contains(one.Methods, auth.LoginToken) || slices.Contains(one.Methods, auth.LoginHTTP)
	})
	return []prerequisite{
		{"jwtIn jwtUserClaim jwtClaims", l.isSet("jwtSecretFile", "jwtKeyFile", "jwtKeysUrl"), "jwtKeyFile=FILE"},
		{"jwtKeysRefresh", c.JWT.KeysURL != "", "jwtKeysUrl=URL jwtClaims=aud=NAME"},
		{"httpLogin* httpSuperuserBody httpVhostUrl", hasLoginHook, "httpLoginUrl=URL"},
		{"httpSuperuserBody", h.SuperuserURL != "", "httpSuperuserUrl=URL"},
		{"httpAcl* httpResourceUrl", hasACLHook, "httpAclUrl=URL"},
		{"httpPreset httpMethod httpMaxConnections", hasLoginHook || hasACLHook, "httpLoginUrl=URL"},
		{"httpCaFile httpCertFile httpKeyFile", hasLoginHook || hasACLHook || c.JWT.KeysURL != "", "httpLoginUrl=URL"},
		{"http*Answer", h.Preset == "" || h.Preset == hook.GoAuth, "httpPreset"},
		{"certificateUser", slices.ContainsFunc(c.AllListeners(), (*Listener).verifiesCertificates), "sslCaCertFile=FILE"},
		{"deniedPublish", mayDeny || c.Auth.Functions.Validate, "aclFile=FILE"},
		{"maxConnPerUser maxConnectRatePerUser", hasUsers, "passwordFile=FILE"},
		{"showPublishersTo", hasUsers || slices.Contains(c.ACL.ShowPublishersTo, "*"), "passwordFile=FILE"},
	}
}

func (l *loader) featurePrerequisites() []prerequisite {
	c := l.config
	const (
		rocketMQ = "NAMESRV_ADDR rocketmq* replacedBrokers staticFirstTopics percentFirstTopics systemTopicPrefix defaultTopic " +
			"maxFirstTopics tagRules apsaraProperties topicQueueNums queueFailover node* sessionHandoffTimeout finalizeUpgrade " +
			"requireSendOk maxPendingBytes maxRecentBytes lmqDispatch clientRetryTopic maxLmqQueues"
		disk     = "flushDiskType commitDelay diskReserve autoRepair"
		embedded = disk + " segmentSize retentionTime retentionBytes maxMemoryStoreBytes"
	)
	isCluster := c.Store.Type == StoreRocketMQ
	return []prerequisite{
		{rocketMQ, isCluster || !l.isSet("NAMESRV_ADDR"), "store=rocketmq"},
		{rocketMQ, isCluster || l.isSet("NAMESRV_ADDR"), "store=rocketmq NAMESRV_ADDR=HOST:PORT"},
		{"rocketmqCaCertFile", c.RocketMQ.TLS, "rocketmqTls=true"},
		{"maxLmqQueues", c.RocketMQ.LMQDispatch != LMQNever, "lmqDispatch=auto"},
		{embedded, !isCluster, "store"}, // to change the store would hide the cluster's data
		{"dataDir " + disk, c.Store.Persistence, "persistence=true"},
		{"maxMemoryStoreBytes", isCluster || !c.Store.Persistence, "persistence"},

		{"willGrace retain* maxRetained*", c.Meta.Enabled, "enableMetaModule=true"},
		{"maxDelayed*", c.Prefixes.Delayed, "delayedPublish=true"},
		{"flappingBanTime", c.Quotas.FlappingLimit > 0, "flappingLimit=NUMBER"},
		{"maxPayloadSize", c.Sessions.MaxPayload <= c.Connections.MaxPacket, "maxPacketSizeInByte=" + strconv.Itoa(c.Sessions.MaxPayload)},
		{"logConnections logSubscriptions", c.Log.Level <= slog.LevelInfo, "logLevel=info"},
		l.logPrerequisite("logFile", LogToFile),
		l.logPrerequisite("logFacility", LogToSyslog),
	}
}

func (l *loader) logPrerequisite(key, destination string) prerequisite {
	all := slices.DeleteFunc(slices.Clone(l.config.Log.Destinations), func(d string) bool { return d == LogToNone })
	return prerequisite{key, slices.Contains(all, destination), "logDestinations=" + strings.Join(append(all, destination), ",")}
}

func listenerPrerequisites(l *Listener) []prerequisite {
	if !l.enabled() {
		return []prerequisite{{"*", false, "port=PORT"}}
	}
	return []prerequisite{
		{"bindAddress ipv6Only", hasPort(l), "socket"},
		{"ipv6Only", slices.Contains(l.BindAddress, "::") || !hasPort(l), "bindAddress=::"},
		{"socketMode", !hasPort(l), "port"},
		{"allowedOrigins forwardedForTrustedIPs", usesWebSocket(l), "protocol=websocket"},
		{"caForChainOnly", l.TLS.ClientCAFile != "" || l.TLS.ClientCADir != "", "caFile"},
		{"tlsMinVersion ciphers", negotiatesCiphers(l), "protocol"},
		{"ciphers", l.TLS.MinVersion != "1.3", "tlsMinVersion=1.2"},
		{"assignedClientIdPrefix", l.AllowEmptyClientID, "allowEmptyClientId=true"},
	}
}

func bridgePrerequisites(b *Bridge) []prerequisite {
	return []prerequisite{
		{"roundRobin", len(b.Addresses) > 1, "address"},
		{"notificationTopic", b.Notifications != bridge.NotifyNone, "notifications=true"},
		{"sessionExpiry", b.Version == mqtt.V5, "protocolVersion=5"},
		{"threshold idleTimeout", b.StartType == bridge.StartLazy, "startType=lazy"},
	}
}
