package mosquitto

import (
	"math"
	"slices"
	"strings"
)

// scope says which block a directive belongs to.
type scope int

const (
	global      scope = iota
	perListener       // the current listener, or the default listener if the file has none yet
	security          // like perListener with per_listener_settings true, and otherwise global
	perBridge         // the current connection
)

// treatment says what happens to a directive.
type treatment int

const (
	translated treatment = iota
	ignored              // harmless: one warning
	rejected             // affects security and cannot be honored: the broker does not start
)

// directive is one row of the table. docs/migrate/mosquitto.md is generated from the rows.
type directive struct {
	names     []string // the first one is the current name
	scope     scope
	syntax    syntax
	treatment treatment
	accepted  []string // values of an ignored or rejected directive that match our behavior
	note      string   // how it is translated, why it is ignored, or what to do instead

	// These fields decide whether and how an unused line is reported.
	neutral   string // a value that asks for nothing
	restricts string // the value that restricts access, or anyValue
	isList    bool   // each line adds a value, instead of replacing the one before

	// If key is set, the directive is translated by itself into that key, or into that field of
	// its listener or bridge. The code for its scope translates the other directives.
	key      string
	convert  conversion // nil keeps the value
	fallback string     // mosquitto's default, if it differs from ours and loses no messages

	// begin, if not nil, handles the line while the file is being read.
	begin func(*translator, *position, entry)
}

func (d directive) name() string { return d.names[0] }

func (d directive) isRestriction(e entry) bool {
	return d.restricts == anyValue || d.restricts == e.value
}

// direct declares a directive that has a key of its own.
func direct(names string, s syntax, key string, convert conversion, note string) directive {
	return directive{names: strings.Fields(names), syntax: s, key: key, convert: convert, note: note}
}

// combined declares a directive whose translation depends on other directives.
func combined(names string, s syntax, note string) directive {
	return directive{names: strings.Fields(names), syntax: s, note: note}
}

// structural declares a directive that changes how the lines after it are read.
func structural(names string, s syntax, begin func(*translator, *position, entry), note string) directive {
	return directive{names: strings.Fields(names), syntax: s, begin: begin, note: note}
}

func ignore(names string, s syntax, why string, accepted ...string) directive {
	return directive{names: strings.Fields(names), syntax: s, treatment: ignored, note: why, accepted: accepted}
}

func reject(names string, s syntax, remedy string, accepted ...string) directive {
	return directive{names: strings.Fields(names), syntax: s, treatment: rejected, note: remedy, accepted: accepted}
}

func (d directive) withDefault(value string) directive { d.fallback = value; return d }

// anyValue stands for every value of a directive.
const anyValue = "*"

func (d directive) restricting(value string) directive { d.restricts = value; return d }

func (d directive) neutralAt(value string) directive { d.neutral = value; return d }

// protection declares a boolean that restricts access if it is true, and is off by default.
func (d directive) protection() directive { return d.restricting("true").neutralAt("false") }

func (d directive) list() directive { d.isList = true; return d }

func in(s scope, all []directive) []directive {
	for i := range all {
		all[i].scope = s
	}
	return all
}

func directives() []directive {
	return slices.Concat(generalDirectives(), limitDirectives(), logDirectives(), pluginDirectives(),
		in(security, securityDirectives()), in(perListener, listenerDirectives()), in(perListener, tlsDirectives()),
		in(perBridge, bridgeDirectives()), in(perBridge, bridgeTLSDirectives()))
}

func index() map[string]*directive {
	all, byName := directives(), map[string]*directive{}
	for i := range all {
		for _, name := range all[i].names {
			byName[name] = &all[i]
		}
	}
	return byName
}

func generalDirectives() []directive {
	return []directive{
		structural("include_dir", path, (*translator).include, "Reads the directory's `.conf` files in mosquitto's order."),
		structural("per_listener_settings", boolean, (*translator).setPerListener,
			"Makes the security options apply to one listener.").protection(),
		combined("port", number, "The port of the default listener."),
		combined("bind_address", text, "The address of the default listener."),
		combined("persistence retained_persistence", boolean, "`persistence`"),
		combined("persistence_location", text,
			"`dataDir` is the directory `rocketmqtt-data` in this location. `MOSQUITTO_PERSISTENCE_LOCATION` overrides it."),
		combined("persistence_file", text, "A name other than `mosquitto.db` is appended to `dataDir`."),
		direct("persistent_client_expiration", word, "maxSessionExpiry", expiration, "`2m` is two months.").withDefault("0"),
		direct("pid_file", path, "pidFile", nil, ""),
		direct("user", text, "runAsUser", nil, "").withDefault("auto"),
		direct("retain_available", boolean, "retainAvailable", nil, ""),
		direct("sys_interval", number, "sysInterval", seconds(0), ""),
		direct("clientid_prefixes", text, "requiredClientIdPrefix", nil, ""),
		combined("check_retain_source", boolean,
			"`true` stops the start if there is an ACL file; see [What differs](#what-differs).").protection(),
		ignore("autosave_interval autosave_on_changes", word, "with persistence, each message is on disk before it is acknowledged"),
		ignore("allow_duplicate_messages", boolean, "a client with overlapping subscriptions receives each message once", "false"),
		direct("queue_qos0_messages", boolean, "queueQos0", oneOf("true", "#", "false", "none"), "`true` means `#`."),
		ignore("upgrade_outgoing_qos", boolean, "a message is never delivered at a higher QoS than it was published with", "false"),
		ignore("set_tcp_nodelay", boolean, "TCP_NODELAY is always on", "true"),
		ignore("retain_expiry_interval", number, "expired retained messages are removed automatically", "0"),
		ignore("enable_control_api", boolean, "there are no $CONTROL topics; --set consolePort=9091 serves the HTTP API", "false"),
		combined("websockets_headers_size packet_buffer_size", number, "WebSocket requests may always have 64 KB of headers."),
		ignore("retry_interval store_clean_interval trace_level trace_output ffdc_output max_log_entries", line,
			"mosquitto does not use it either"),
	}
}

const minPacketLimit = 1024

func limitDirectives() []directive {
	const maxPacket = 1<<28 - 1
	return []directive{
		direct("max_packet_size", number, "maxPacketSizeInByte", limit(minPacketLimit, maxPacket, maxPacket),
			"At least 1024. A larger packet disconnects its client, instead of being skipped.").withDefault("0"),
		direct("message_size_limit", number, "maxPayloadSize", limit(1, maxPacket, 0), ""),
		direct("max_inflight_messages", number, "maxInflight", limit(1, math.MaxUint16, math.MaxUint16),
			"Also sets `maxInflightQoS2`.").withDefault("20"),
		direct("max_queued_messages", number, "maxQueuedMessages", limit(1, 1_000_000_000, 0), ""),
		direct("max_keepalive", number, "maxKeepAlive", seconds(0), ""),
		direct("global_max_connections", number, "maxConn", limit(1, 10_000_000, 10_000_000), "").withDefault("-1"),
		direct("global_max_clients", number, "maxSessions", limit(1, 100_000_000, 100_000_000),
			"Counts only persistent sessions.").withDefault("-1"),
		ignore("max_inflight_bytes", number, "highWater limits the bytes that are buffered for a client", "0"),
		ignore("max_queued_bytes", number, "queues are positions in one log; to limit its size on disk, "+
			"add a line such as max_packet_size 1000000, and --set retentionBytes=SIZE", "0"),
		ignore("memory_limit", number, "it limits only the heap; --set memoryLimit=SIZE limits the whole process", "0"),
	}
}

func logDirectives() []directive {
	return []directive{
		combined("log_dest", line, "`logDestinations` and `logFile`. `dlt` and `android` are ignored with a warning.").list(),
		combined("log_type", word, "`logLevel` is the most detailed type that is listed. `subscribe` and `unsubscribe` set "+
			"`logSubscriptions`.").list(),
		direct("connection_messages", boolean, "logConnections", nil, "").withDefault("true"),
		direct("log_timestamp", boolean, "logTimestamp", nil, ""),
		direct("log_facility", number, "logFacility", facility, ""),
		ignore("log_timestamp_format", line, "timestamps are always in RFC 3339 format"),
		ignore("websockets_log_level", number, "logLevel also applies to WebSocket connections", "0"),
	}
}

func pluginDirectives() []directive {
	return []directive{
		structural("plugin auth_plugin global_plugin plugin_load", line, (*translator).beginPlugin,
			"See [Plugins](#plugins).").restricting(anyValue),
		structural("plugin_use", word, (*translator).usePlugin,
			"Applies a plugin from `plugin_load` to the current listener.").restricting(anyValue).list(),
		structural("plugin_opt_* auth_opt_*", line, (*translator).setPluginOption, "An option of the preceding plugin."),
		ignore("auth_plugin_deny_special_chars", boolean, "ACL patterns never match names that contain wildcards", "true"),
	}
}

func securityDirectives() []directive {
	return []directive{
		combined("allow_anonymous", boolean,
			"`login` and `allowAnonymous`. Without a password file, also `trustUsername`.").restricting("false"),
		combined("password_file", path, "`passwordFile`").restricting(anyValue),
		combined("acl_file", path, "`aclFile`").restricting(anyValue),
		direct("allow_zero_length_clientid", boolean, "allowEmptyClientId", nil, "").restricting("false"),
		direct("auto_id_prefix", text, "assignedClientIdPrefix", nil, ""),
		reject("psk_file", line, "use certificates or passwords instead of TLS-PSK"),
	}
}

func listenerDirectives() []directive {
	return []directive{
		structural("listener", line, (*translator).beginListener,
			"`port` and `bindAddress`, or `socket`. The port is the listener's name.").list(),
		combined("protocol", word, "`protocol`. A listener for `http_api` is skipped with a warning.").neutralAt("mqtt"),
		combined("socket_domain", word, "`bindAddress` and `ipv6Only`"),
		combined("bind_interface", text, "`bindAddress` follows the addresses of the interface."),
		direct("max_connections", number, "maxConn", limit(1, 10_000_000, 0), ""),
		direct("max_qos maximum_qos", number, "maxQos", nil, ""),
		direct("max_topic_alias", number, "topicAliasMaximum", nil, "").withDefault("10"),
		direct("use_username_as_clientid", boolean, "bindClientId", oneOf("true", "replace", "false", "off"), "").protection(),
		combined("listener_allow_anonymous", boolean, "Overrides `allow_anonymous`.").restricting("false"),
		combined("listener_auto_id_prefix", text, "Overrides `auto_id_prefix`."),
		combined("websockets_origin", line, "`allowedOrigins`").restricting(anyValue).list(),
		combined("enable_proxy_protocol", number, "`proxyProtocolTrustedIPs` trusts every address, as mosquitto does."),
		combined("accept_protocol_versions", line, "Stops the start unless it lists 3, 4 and 5."),
		ignore("max_topic_alias_broker", number, "max_topic_alias applies in both directions"),
		ignore("http_dir", line, "listeners do not serve files; use a web server"),
		reject("mount_point", line, "remove the line, and confine the clients to their topics with acl_file"),
		reject("proxy_protocol_v2_require_tls", boolean, "make the load balancer accept only TLS, and remove the line", "false"),
	}
}

func tlsDirectives() []directive {
	return []directive{
		direct("certfile", path, "certFile", nil, "").restricting(anyValue),
		direct("keyfile", path, "keyFile", nil, ""),
		combined("require_certificate", boolean,
			"`requireCertificate`. With `enable_proxy_protocol 2` and no `certfile`, also `proxyProtocolCertificates`.").protection(),
		combined("cafile", path, "`caFile`, and `caForChainOnly` unless certificates are required.").restricting(anyValue),
		combined("capath", path, "`caDir`, and `caForChainOnly` unless certificates are required.").restricting(anyValue),
		combined("crlfile", path, "`crlFile`, if certificates are required.").restricting(anyValue),
		combined("use_identity_as_username", boolean, "`login=certificate` and `certificateUser=commonName`").protection(),
		combined("use_subject_as_username", boolean, "`login=certificate` and `certificateUser=subject`").protection(),
		combined("tls_version", word, "`tlsMinVersion`").restricting("tlsv1.3"),
		combined("ciphers", text, "`ciphers`").restricting(anyValue),
		combined("ciphers_tls1.3", text, "Stops the start unless it lists both AES-GCM suites and ChaCha20."),
		ignore("dhparamfile", line, "only elliptic curves are used for Diffie-Hellman key exchange"),
		ignore("disable_client_cert_date_checks", boolean, "expired client certificates are always refused", "false"),
		reject("psk_hint", line, "use certificates or passwords instead of TLS-PSK"),
		reject("tls_engine tls_engine_kpass_sha1", line, "put the key in a PEM file, or terminate TLS in a proxy"),
		reject("tls_keyform", word, "put the key in a PEM file, or terminate TLS in a proxy", "pem"),
	}
}

func bridgeDirectives() []directive {
	return []directive{
		structural("connection", word, (*translator).beginBridge, "The name of the bridge."),
		combined("address addresses", text, "`address`"),
		combined("topic", line, "`topics`").list(),
		combined("remote_clientid clientid", text, "`clientId`. The default is `HOSTNAME.NAME`, as in mosquitto, but a container "+
			"[keeps it](../reference/bridges.md#client-ids)."),
		direct("remote_username username", text, "username", nil, ""),
		direct("remote_password password", text, "password", nil, ""),
		direct("cleansession", boolean, "cleanSession", nil, ""),
		direct("local_cleansession", boolean, "localCleanSession", nil, ""),
		direct("keepalive_interval", number, "keepAlive", seconds(5), ""),
		combined("restart_timeout", line, "`reconnectMin` and `reconnectMax`"),
		direct("round_robin", boolean, "roundRobin", nil, ""),
		direct("try_private", boolean, "tryPrivate", nil, ""),
		combined("notifications", boolean, "`notifications`").neutralAt("true"),
		combined("notifications_local_only", boolean, "`notifications=local`").neutralAt("false"),
		direct("notification_topic", text, "notificationTopic", nil, ""),
		direct("start_type", word, "startType", nil, ""),
		direct("threshold", number, "threshold", limit(1, math.MaxInt32, 1), ""),
		direct("idle_timeout", number, "idleTimeout", seconds(1), ""),
		direct("bridge_protocol_version", word, "protocolVersion", oneOf("mqttv31", "3.1", "mqttv311", "3.1.1", "mqttv50", "5"), ""),
		direct("bridge_attempt_unsubscribe", boolean, "attemptUnsubscribe", nil, ""),
		direct("bridge_outgoing_retain", boolean, "outgoingRetain", nil, ""),
		direct("bridge_max_packet_size", number, "maxPacketSize", limit(1, 1<<28-1, 0), ""),
		direct("bridge_session_expiry_interval", word, "sessionExpiry", sessionExpiry, ""),
		direct("bridge_bind_address", text, "bindAddress", nil, ""),
		direct("local_clientid", text, "localClientId", nil, ""),
		ignore("local_username local_password", line,
			"the local end of a bridge does not connect as a client; as in mosquitto, the ACL file does not apply to it"),
		ignore("bridge_receive_maximum bridge_max_topic_alias", number, "a bridge chooses its own MQTT 5 limits"),
		ignore("bridge_tcp_keepalive bridge_tcp_user_timeout", line, "keepalive_interval detects dead connections"),
		ignore("bridge_reload_type", word, "SIGHUP restarts a bridge that has changed at once"),
	}
}

func bridgeTLSDirectives() []directive {
	return []directive{
		direct("bridge_cafile", path, "caFile", nil, ""),
		direct("bridge_capath", path, "caPath", nil, ""),
		direct("bridge_certfile", path, "certFile", nil, ""),
		direct("bridge_keyfile", path, "keyFile", nil, ""),
		direct("bridge_insecure", boolean, "insecure", nil, "").restricting("false"),
		direct("bridge_alpn", text, "alpn", nil, ""),
		direct("bridge_tls_version", word, "tlsVersion", oneOf("tlsv1.3", "1.3", "tlsv1.2", "1.2", "tlsv1.1", "1.2", "tlsv1", "1.2"),
			"At least 1.2.").restricting("tlsv1.3"),
		combined("bridge_tls_use_os_certs", boolean, "Each `address` begins with `mqtts://`.").protection(),
		reject("bridge_psk bridge_identity", line, "use certificates or passwords instead of TLS-PSK"),
		reject("bridge_require_ocsp", boolean, "remove the line to connect without checking for revocation", "false"),
		reject("bridge_ciphers bridge_ciphers_tls1.3", line, "restrict the cipher suites on the remote broker, and remove the line"),
	}
}
