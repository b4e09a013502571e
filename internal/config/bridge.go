package config

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Bridge holds the settings of one outgoing bridge.
type Bridge struct {
	bridge.Config
	LocalClientID string // only for import

	// These fields are converted into Config by completeBridges.
	topics        string
	sessionExpiry time.Duration
}

func bridgeSection() section {
	all := newSection("bridge", func(c *Config) *map[string]*Bridge { return &c.Bridges }, func(s instance[Bridge]) []Key {
		keys := slices.Concat(bridgeRouteFields(s), bridgeSessionFields(s), bridgeStartFields(s), bridgeTLSFields(s))
		for i := range keys {
			keys[i].Reloadable = true
		}
		return keys
	})
	all.reloadable = true
	return all
}

func bridgeRouteFields(s instance[Bridge]) []Key {
	return []Key{
		field(s, "address", "", bridgeAddresses(), func(b *Bridge) *[]bridge.Address { return &b.Addresses },
			"Addresses of the remote broker that the bridge NAME connects to. An address without a scheme uses TLS if caFile, caPath "+
				"or certFile is set. See docs/guides/bridges.md.", secretURL, mustAgreeAs(bridgeHosts)),
		field(s, "topics", "", bridgeRules(), func(b *Bridge) *string { return &b.topics },
			"The topics to forward, as rules in mosquitto's format, separated by semicolons: "+
				"pattern, direction (out, in or both), QoS, local prefix and remote prefix. The default QoS is 1.",
			mustAgreeAs(parsedBridgeRules), defaultChangedIn("0.9")),
		field(s, "roundRobin", "false", bools(), func(b *Bridge) *bool { return &b.RoundRobin },
			"Whether all addresses are equal. Otherwise the bridge returns to the first address as soon as it is reachable.", mustAgree),
		field(s, "bindAddress", "", texts(), func(b *Bridge) *string { return &b.BindAddr },
			"Local IP address to connect from. Default: chosen by the system."),
		field(s, "outgoingRetain", "true", bools(), func(b *Bridge) *bool { return &b.OutgoingRetain },
			"Whether outgoing messages keep their RETAIN flag. Turn it off for an MQTT 3 broker without retained messages.", mustAgree),
		field(s, "maxPacketSize", "0", sizeInts(0, 256<<20), func(b *Bridge) *int { return &b.MaxPacket },
			"Larger outgoing packets are dropped and counted. With 0, those that the remote broker refuses are set aside.", mustAgree),
		field(s, "maxInflight", "100", ints(1, 4096), func(b *Bridge) *int { return &b.MaxInflight },
			"Maximum number of unacknowledged messages in each direction. An MQTT 5 broker may lower it. Unless this is set or the "+
				"remote broker announces a limit, at most 19 outgoing messages have QoS 2, because mosquitto discards more.", mustAgree),
		field(s, "maxQueuedMessages", "0", ints(0, 1_000_000_000), func(b *Bridge) *int { return &b.MaxQueued },
			"Maximum number of QoS 1 and 2 messages that wait while the bridge is down or lagging. The oldest are forwarded and "+
				"the rest are dropped. 0 means no limit.", mustAgree),
		field(s, "maxPublishRate", "0", ints(0, 1_000_000), func(b *Bridge) *int { return &b.MaxPublishRate },
			"Maximum number of outgoing messages per second. With 0, the bridge finds the remote broker's limit by itself.", mustAgree),
		field(s, "notifications", bridge.NotifyBoth, bridgeNotifications(), func(b *Bridge) *string { return &b.Notifications },
			"Whether the bridge publishes a retained 1 or 0 on both brokers when it connects or disconnects. "+
				"local publishes it only here.", mustAgree),
		field(s, "notificationTopic", "", texts(), func(b *Bridge) *string { return &b.NotificationTopic },
			"Topic of the notifications. Default: $SYS/broker/connection/CLIENTID/state.", mustAgree),
	}
}

func bridgeSessionFields(s instance[Bridge]) []Key {
	versions := named(map[string]mqtt.Version{
		"3.1": mqtt.V31, "3.1.1": mqtt.V311, "5": mqtt.V5, "5.0": mqtt.V5, "mqttv31": mqtt.V31, "mqttv311": mqtt.V311, "mqttv50": mqtt.V5,
	}, "3.1", "3.1.1", "5")
	return []Key{
		field(s, "protocolVersion", "", versions, func(b *Bridge) *mqtt.Version { return &b.Version },
			"MQTT version of the connection. Only MQTT 5 forwards expiry and properties. Default: 5, or 3.1.1 if that fails.",
			mustAgree, defaultChangedIn("0.9")),
		field(s, "clientId", "", texts(), func(b *Bridge) *string { return &b.ClientID },
			"Client ID on the remote broker. Default: a unique ID that lasts across restarts.", mustAgree),
		field(s, "localClientId", "", texts(), func(b *Bridge) *string { return &b.LocalClientID },
			"The local_clientid that the bridge had in mosquitto. The command import needs it to find the bridge's queue."),
		field(s, "username", "", texts(), func(b *Bridge) *string { return &b.Username }, "User name on the remote broker."),
		field(s, "password", "", texts(), func(b *Bridge) *string { return &b.Password }, "Password on the remote broker.", secret),
		field(s, "cleanSession", "false", bools(), func(b *Bridge) *bool { return &b.CleanSession },
			"Whether the remote broker discards the bridge's session, and its incoming messages, when the connection ends.", mustAgree),
		field(s, "localCleanSession", "", bools(), func(b *Bridge) *bool { return &b.LocalCleanSession },
			"Whether outgoing messages are dropped while the bridge is disconnected. Default: the value of cleanSession.", mustAgree),
		field(s, "sessionExpiry", "never", durations(time.Second, 3650*24*time.Hour, true),
			func(b *Bridge) *time.Duration { return &b.sessionExpiry }, "How long an MQTT 5 broker is asked to keep the bridge's session.",
			mustAgree),
		field(s, "keepAlive", "60s", durations(time.Second, math.MaxUint16*time.Second, false),
			func(b *Bridge) *time.Duration { return &b.KeepAlive }, "Keep-alive interval of the connection.", mustAgree),
		field(s, "tryPrivate", "true", bools(), func(b *Bridge) *bool { return &b.TryPrivate },
			"Whether the bridge identifies itself as a bridge in MQTT 3, so that the remote broker preserves RETAIN flags and does not "+
				"return the bridge's own messages. If they come back anyway, the bridge filters them itself.", mustAgree),
		field(s, "attemptUnsubscribe", "true", bools(), func(b *Bridge) *bool { return &b.AttemptUnsubscribe },
			"Whether the bridge unsubscribes from the remote topics that it no longer needs. Without this, it cannot check "+
				"whether a retained message was deleted on the remote broker during an outage.", mustAgree),
		field(s, "remoteIsRocketmqtt", "false", bools(), func(b *Bridge) *bool { return &b.RemoteIsRocketmqtt },
			"Whether all addresses lead to rocketmqtt, which the bridge can ask where its backlog ends. With MQTT 5, "+
				"the bridge recognizes the current version by itself.", mustAgree),
	}
}

func bridgeStartFields(s instance[Bridge]) []Key {
	delays := durations(10*time.Millisecond, 24*time.Hour, false)
	return []Key{
		field(s, "startType", bridge.StartAutomatic, oneOf(bridge.StartAutomatic, bridge.StartLazy, bridge.StartOnce),
			func(b *Bridge) *string { return &b.StartType },
			"automatic stays connected. lazy disconnects after idleTimeout, until threshold messages are waiting. once never reconnects.",
			mustAgree),
		field(s, "threshold", "10", ints(1, math.MaxInt32), func(b *Bridge) *int { return &b.Threshold },
			"Number of waiting messages at which a lazy bridge connects. Values above maxInflight act as maxInflight.", mustAgree),
		field(s, "idleTimeout", "60s", durations(time.Second, 30*24*time.Hour, false),
			func(b *Bridge) *time.Duration { return &b.IdleTimeout }, "How long a lazy bridge stays connected without messages.",
			mustAgree),
		field(s, "reconnectMin", "5s", delays, func(b *Bridge) *time.Duration { return &b.ReconnectMin },
			"Shortest delay before reconnecting. The delay grows with random jitter. If the remote broker closes the connection "+
				"instead of accepting a message, the first attempts come sooner.", mustAgree),
		field(s, "reconnectMax", "30s", delays, func(b *Bridge) *time.Duration { return &b.ReconnectMax },
			"Longest delay before reconnecting.", mustAgree),
	}
}

func bridgeTLSFields(s instance[Bridge]) []Key {
	versions := named(map[string]uint16{
		"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}, "1.2", "1.3")
	return []Key{
		field(s, "caFile", "", files(), func(b *Bridge) *string { return &b.TLS.CAFile },
			"PEM file with the CAs that may sign the remote broker's certificate. Default: the CAs of the system."),
		field(s, "caPath", "", files(), func(b *Bridge) *string { return &b.TLS.CAPath }, "Directory with further such PEM files."),
		field(s, "certFile", "", files(), func(b *Bridge) *string { return &b.TLS.CertFile },
			"PEM file with the bridge's client certificate. The TLS files are read again for each connection."),
		field(s, "keyFile", "", files(), func(b *Bridge) *string { return &b.TLS.KeyFile }, "PEM file with the key of certFile."),
		field(s, "insecure", "false", bools(), func(b *Bridge) *bool { return &b.TLS.Insecure },
			"Whether to accept a certificate for a different host name. It must still be signed by a trusted CA.", mustAgree),
		field(s, "alpn", "", texts(), func(b *Bridge) *string { return &b.TLS.ALPN },
			"Protocol name to request with ALPN, such as x-amzn-mqtt-ca.", mustAgree),
		field(s, "tlsVersion", "1.2", versions, func(b *Bridge) *uint16 { return &b.TLS.MinVersion }, "Lowest TLS version to accept.",
			mustAgree),
	}
}

// named accepts the keys of values. shown lists the spellings that are documented and printed.
func named[T comparable](values map[string]T, shown ...string) kind[T] {
	return kind[T]{
		allowed: strings.Join(shown, " or "),
		parse: func(s string) (T, error) {
			v, ok := values[strings.ToLower(s)]
			if !ok {
				return v, errNotAllowed
			}
			return v, nil
		},
		format: func(v T) string {
			return shown[max(slices.IndexFunc(shown, func(s string) bool { return values[s] == v }), 0)]
		},
	}
}

// bridgeRules keeps the text for bridge.ParseRules, in whose syntax # and quotes have a meaning.
func bridgeRules() kind[string] {
	k := texts()
	k.suspect = suspectRules
	return k
}

func bridgeNotifications() kind[string] {
	k := oneOf(bridge.NotifyBoth, bridge.NotifyNone, bridge.NotifyLocal)
	parse := k.parse
	k.parse = func(s string) (string, error) {
		if on, err := bools().parse(s); err == nil {
			s = fmt.Sprint(on)
		}
		return parse(s)
	}
	return k
}

func bridgeAddresses() kind[[]bridge.Address] {
	return kind[[]bridge.Address]{
		allowed: "comma-separated addresses: host:port, or a mqtt, mqtts, ws, wss or quic URL without a user",
		parse: func(s string) (all []bridge.Address, err error) {
			for _, text := range strings.Fields(strings.NewReplacer(",", " ", ";", " ").Replace(s)) {
				a, err := bridge.ParseAddress(text)
				if err != nil {
					return nil, err
				}
				all = append(all, a)
			}
			return all, nil
		},
		format: func(all []bridge.Address) string {
			var texts []string
			for _, a := range all {
				texts = append(texts, a.URL())
			}
			return strings.Join(texts, ",")
		},
	}
}

// Consumers returns the settings of the bridges and then of the webhooks, each sorted by name.
func (c *Config) Consumers() (all []consumer.Spec) {
	for _, name := range slices.Sorted(maps.Keys(c.Bridges)) {
		all = append(all, &c.Bridges[name].Config)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Webhooks)) {
		all = append(all, &c.Webhooks[name].Config)
	}
	return all
}

func (l *loader) completeBridges(confDir string) {
	users := map[[2]string]string{} // by address and client ID
	for _, name := range slices.Sorted(maps.Keys(l.config.Bridges)) {
		b, prefix := l.config.Bridges[name], "bridge."+name+"."
		b.Name, b.Spelling = name, l.spellBridge(prefix)
		b.TLS.Spelling = b.Spelling
		l.fillBridgeClientID(b, prefix)
		l.fillBridgeDefaults(b, prefix)
		l.checkBridge(b, prefix)
		l.completeBridgeTLS(b, prefix, confDir)
		for _, a := range b.Addresses {
			key := [2]string{a.HostPort, b.ClientID}
			if other := users[key]; other != "" && other != name {
				l.fail("the bridges %s and %s would disconnect each other from %s: give each its own %s", other, name, a,
					b.Spelling.Of("clientId"))
			}
			users[key] = name
		}
	}
}

// fillBridgeClientID completes the client ID, and the topic that contains it. In a cluster, every
// node has to use the same ID, to resume the session on the remote broker.
func (l *loader) fillBridgeClientID(b *Bridge, prefix string) {
	key, isCluster := prefix+"clientId", l.config.Store.Type == StoreRocketMQ
	suffix := strings.ReplaceAll("-"+b.Name, ".", "-") // NATS refuses IDs with dots
	switch {
	case l.settings[key].from == MosquittoDefault:
		b.HostID = &bridge.HostID{Suffix: strings.TrimPrefix(b.ClientID, l.host.Name)}
	case b.ClientID != "":
	default:
		host := l.host.Name
		if isCluster || host == "" {
			host = "rocketmqtt"
		}
		b.ClientID, b.HostID = strings.ReplaceAll(host, ".", "-")+suffix, &bridge.HostID{Suffix: suffix, Unique: true}
		if !isCluster && !l.config.Store.Persistence {
			b.HostID.Seed = l.storelessSeed(b)
		}
	}

	// On a machine, the ID is not kept, because copies of a disk image need different IDs.
	if id := b.HostID; id != nil {
		id.Kept, id.InTopic = l.host.IsContainer || isCluster, b.NotificationTopic == ""
		if id.Kept && l.isSet(key) {
			l.reasons[key] = MosquittoDefault + ", unless the bridge has run under another host name"
		}
	}
	if b.NotificationTopic == "" {
		b.NotificationTopic = bridge.StateTopic(b.ClientID)
	}
}

func (l *loader) fillBridgeDefaults(b *Bridge, prefix string) {
	if !l.isSet(prefix + "protocolVersion") {
		b.Version, b.AnyVersion = mqtt.V5, true
	}
	if !l.isSet(prefix + "localCleanSession") {
		b.LocalCleanSession = b.CleanSession
	}
	b.MaxInflightQoS2 = b.MaxInflight
	if !l.isSet(prefix + "maxInflight") {
		b.MaxInflightQoS2 = bridge.SafeInflightQoS2
	}
	if !l.isSet(prefix + "reconnectMax") {
		b.ReconnectMax = max(b.ReconnectMax, b.ReconnectMin)
	} else if !l.isSet(prefix + "reconnectMin") {
		b.ReconnectMin = min(b.ReconnectMin, b.ReconnectMax)
	}
	b.KeepAlive = b.KeepAlive.Truncate(time.Second) // the unit in CONNECT
	b.SessionExpiry = math.MaxUint32
	if b.sessionExpiry != Never {
		b.SessionExpiry = uint32(b.sessionExpiry / time.Second)
	}
}

func (l *loader) checkBridge(b *Bridge, prefix string) {
	var err error
	b.Rules, err = bridge.ParseRules(b.topics)
	if err != nil {
		l.fail("%s: %v", l.withSource(prefix+"topics"), err)
	} else if len(b.Rules) == 0 {
		l.fail("%stopics is missing: set it to rules such as sensors/# out 1", prefix)
	}
	if hasRuleInComment(b.topics) {
		l.fail("%s has a comment that ends at a semicolon, so the rest would be forwarded as a rule: put comments on their own line",
			l.withSource(prefix+"topics"))
	}
	l.reportExclusions(prefix+"topics", b.Rules, func(r bridge.Rule) string { return r.String() })
	if len(b.Addresses) == 0 {
		l.fail("%saddress needs the address of the remote broker", prefix)
	}
	if b.ReconnectMin > b.ReconnectMax {
		l.fail("%s must not exceed %s", l.withSource(prefix+"reconnectMin"), l.withSource(prefix+"reconnectMax"))
	}
	if b.Password != "" && b.Username == "" && (b.Version != mqtt.V5 || b.AnyVersion) { // [MQTT-3.1.2-22 in 3.1.1]
		l.fail("%s requires %susername", l.withSource(prefix+"password"), prefix)
	}
	if b.BindAddr != "" && !isAddress(b.BindAddr) {
		l.fail("%s: want an IP address", l.withSource(prefix+"bindAddress"))
	}
	if name := b.NotificationTopic; b.Notifications != bridge.NotifyNone &&
		(!topic.ValidName(name) || topic.TooDeep(name) || !session.Publishable(name, l.config.Topics.ClientEvents)) {
		l.warn("%snotificationTopic: %q has more than %d levels, has a wildcard or is reserved, so the bridge sends no notifications",
			prefix, name, topic.MaxLevels)
		b.Notifications = bridge.NotifyNone
	}
}

func (l *loader) completeBridgeTLS(b *Bridge, prefix, confDir string) {
	t := &b.TLS
	t.CAFile, t.CAPath = resolve(confDir, t.CAFile), resolve(confDir, t.CAPath)
	t.CertFile, t.KeyFile = resolve(confDir, t.CertFile), resolve(confDir, t.KeyFile)
	hasFiles := t.CAFile != "" || t.CAPath != "" || t.CertFile != ""
	for i := range b.Addresses {
		a := &b.Addresses[i]
		if a.Scheme == "" && hasFiles {
			a.Scheme = "mqtts"
		}
	}
	if i := slices.IndexFunc(b.Addresses, func(a bridge.Address) bool { return !a.Encrypted() }); i >= 0 {
		secure := b.Addresses[i]
		secure.Scheme = cmp.Or(secure.Scheme, "mqtt") + "s"
		remedy := "write " + secure.String()
		if l.isDirective(prefix + "address") {
			remedy = "add 'bridge_cafile FILE' or 'bridge_tls_use_os_certs true'"
		}
		l.rejectPlaintext(prefix+"address", remedy,
			prefix+"caFile", prefix+"caPath", prefix+"certFile", prefix+"tlsVersion", prefix+"alpn", prefix+"insecure")
	}
	if (t.CertFile == "") != (t.KeyFile == "") {
		l.fail("the bridge %s needs %s and %s to be set together", b.Name, b.Spelling.Of("certFile"), b.Spelling.Of("keyFile"))
	}
	if t.Insecure {
		l.warn("%s lets any holder of a certificate from a trusted CA pose as the remote broker", l.withSource(prefix+"insecure"))
	}
}
