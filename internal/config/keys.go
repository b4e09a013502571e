package config

import (
	"log/slog"
	"math"
	"net/netip"
	"time"
)

func listenKeys() []Key {
	return []Key{
		key(ConnectConf, "bindAddress", "", hosts(), func(c *Config) *[]string { return &c.Listeners.BindAddress },
			"Addresses that the MQTT listeners bind to. Default: all interfaces if an authentication method is configured (like "+
				"the Java proxy), otherwise localhost, which means 127.0.0.1 and ::1. "+
				"To accept clients from other machines without authentication, also set allowAnonymous=true."),
		key(ConnectConf, "mqttPort", "1883", ports(), func(c *Config) *Port { return &c.Listeners.TCP.Port },
			"Port for MQTT over TCP.", java),
		key(ConnectConf, "mqttWsPort", "8888", ports(), func(c *Config) *Port { return &c.Listeners.WS.Port },
			"Port for MQTT over WebSocket, on any path, with the subprotocol mqtt. It does not accept TLS; use mqttWssPort for that.", java,
			differs("does not accept TLS, so use mqttWssPort for that; the Java proxy serves TLS on the same port")),
		key(ConnectConf, "allowedOrigins", "localhost,127.0.0.1,::1", origins(),
			func(c *Config) *[]string { return &c.Listeners.AllowedOrigins },
			"Origins of the web pages that may connect over WebSocket. "+
				"Pages from the broker's own host and port are also allowed, "+
				"unless the host name could be the result of DNS rebinding. Default: * if all clients must authenticate. "+
				"Otherwise, only pages served by this machine are allowed, "+
				"so that a website cannot use a broker on its visitor's network."),
		key(ConnectConf, "proxyProtocolTrustedIPs", "", prefixes(), func(c *Config) *[]netip.Prefix { return &c.Listeners.Balancers },
			"Load balancers that send the PROXY protocol, version 1 or 2 (HAProxy: send-proxy-v2). "+
				"Each of their connections to an MQTT port must begin with a PROXY header, "+
				"which supplies the client's address. A header from any other peer is rejected."),
		key(ConnectConf, "proxyProtocolCertificates", "false", bools(), func(c *Config) *bool { return &c.Listeners.ProxyCertificates },
			"Trust the client certificate that a load balancer has verified and reports in its PROXY header (HAProxy: "+
				"send-proxy-v2-ssl-cn). "+
				"The certificate's common name is then the user name for login=certificate."),
		key(ConnectConf, "forwardedForTrustedIPs", "", prefixes(), func(c *Config) *[]netip.Prefix { return &c.Listeners.Forwarders },
			"HTTP proxies whose X-Forwarded-For header is trusted as the client's address on the WebSocket ports and the "+
				"console. They may also serve the console under the path in X-Forwarded-Prefix. "+
				"The headers are ignored if any other peer sends them."),
		key(ConnectConf, "enableTlsSever", "false", bools(), func(c *Config) *bool { return &c.TLS.Enabled },
			"Enables the TLS listeners, mqttTlsPort and mqttWssPort. Both enableTlsServer and the Java proxy's enableTlsSever work.",
			java, alias("enableTlsServer"),
			differs("enables TLS; the Java proxy's main branch cannot enable it from a conf file")),
		key(ConnectConf, "mqttTlsPort", "8883", ports(), func(c *Config) *Port { return &c.Listeners.TLS.Port },
			"Port for MQTT over TLS 1.2 or 1.3. Requires enableTlsServer=true.", java),
		key(ConnectConf, "mqttWssPort", "off", ports(), func(c *Config) *Port { return &c.Listeners.WSS.Port },
			"Port for MQTT over WebSocket with TLS. Requires enableTlsServer=true."),
		key(ConnectConf, "sslServerCertFile", "mqtt.crt", files(), func(c *Config) *string { return &c.TLS.CertFile },
			"Server certificate chain in PEM format. A relative path is resolved against the conf directory.", java, reloadable),
		key(ConnectConf, "sslServerKeyFile", "mqtt.key", files(), func(c *Config) *string { return &c.TLS.KeyFile },
			"Private key of the server certificate, in PEM format.", java, reloadable),
		key(ConnectConf, "sslServerKeyPassword", "", texts(), func(c *Config) *string { return &c.TLS.KeyPassword },
			"Passphrase for the encrypted private keys of all listeners and the console.", java,
			differs("needs a converted copy of the Java proxy's encrypted key; keep the original for a rollback (docs/migrate/java.md)"),
			keepSpaces, secret, reloadable),
		key(ConnectConf, "sslCaCertFile", "", files(), func(c *Config) *string { return &c.TLS.ClientCAFile },
			"CAs that issue client certificates, in PEM format. If this is set, any certificate that a client presents is verified.",
			java, reloadable),
		key(ConnectConf, "sslCrlFile", "", files(), func(c *Config) *string { return &c.TLS.CRLFile },
			"Certificate revocation lists (CRLs) in PEM or DER format, signed by the CAs in sslCaCertFile. "+
				"A client with a revoked certificate is refused, and a connected client is disconnected when its certificate "+
				"is added to the file."),
		key(ConnectConf, "needClientAuth", "false", bools(), func(c *Config) *bool { return &c.TLS.RequireClientCert },
			"Require TLS clients to present a certificate issued by a CA in sslCaCertFile.", java,
			differs("takes effect; the Java proxy's main branch cannot read it from a conf file"), reloadable,
			mustAgree, comparedIfPredefined(usesTLS)),
		key(ConnectConf, "tlsRsaKeyExchange", "false", bools(), func(c *Config) *bool { return &c.TLS.RSAKeyExchange },
			"Also offer cipher suites with RSA key exchange, for old modems that support nothing else. "+
				"They lack forward secrecy, so anyone who obtains the private key can decrypt the recorded traffic of such "+
				"clients. The certificate must have an RSA key."),
	}
}

func exporterKeys() []Key {
	return []Key{
		key(ConnectConf, "exporterPort", "9090", ports(), func(c *Config) *Port { return &c.Metrics.Port },
			"HTTP port for Prometheus metrics (/metrics) and health checks (/healthz and /readyz). See docs/reference/metrics.md.", java,
			differs("serves metrics under different names, and only at /metrics (docs/reference/metrics.md); "+
				"/-/healthy works as in the Java proxy")),
		key(ConnectConf, "exporterAddress", localhost, hosts(), func(c *Config) *[]string { return &c.Metrics.Address },
			"Addresses that exporterPort listens on. This key is independent of bindAddress because the port has no "+
				"authentication. The Java proxy listens on all interfaces."),
		key(ConnectConf, "enablePrometheus", "true", bools(), func(c *Config) *bool { return &c.Metrics.Enabled },
			"Enables exporterPort; false is equivalent to exporterPort=off. "+
				"The Java proxy defaults to false, but ships with conf files that set it to true.", java, javaDefault("false")),
	}
}

func connectionKeys() []Key {
	return []Key{
		key(ConnectConf, "maxConn", "100000", ints(1, 10_000_000), func(c *Config) *int { return &c.Connections.Max },
			"Maximum number of concurrent connections across all listeners. Further connections are closed.", java),
		key(ConnectConf, "connectTimeout", "10s", durations(time.Second, 10*time.Minute, false),
			func(c *Config) *time.Duration { return &c.Connections.ConnectTimeout },
			"Total time allowed for the TLS handshake, the WebSocket handshake and the CONNECT packet. "+
				"If the broker is busy, a CONNECT waits for its turn during the first three quarters of it."),
		key(ConnectConf, "webSocketPing", "45s", durations(time.Second, time.Hour, true),
			func(c *Config) *time.Duration { return &c.Connections.WebSocketPing },
			"How long a WebSocket may be idle in both directions before the broker sends a ping frame, so that a proxy keeps it open. "+
				"Clients that connect directly from the Internet get none. See docs/guides/listeners.md."),
		key(ConnectConf, "maxPacketSizeInByte", "", sizeInts(1024, 1<<28-1),
			func(c *Config) *int { return &c.Connections.MaxPacket },
			"Maximum size of a packet from a client, in bytes. A larger PUBLISH is skipped, and any other packet disconnects with 0x95. "+
				"Default: 1/32 of memoryLimit, at most 64MB. On RocketMQ, about 1% of it, from 1MB to 4032KB. "+
				"The Java proxy's default is 65536.", java, javaDefault("65536"),
			differs("skips a larger message, and refuses it (0x97 in MQTT 5; a disconnect in MQTT 3); "+
				"the Java proxy leaves the connection open but stops responding"), mustAgree),
		key(ConnectConf, "highWater", "262144", sizeInts(1024, 1<<30), func(c *Config) *int { return &c.Connections.HighWater },
			"Size of a client's write buffer, in bytes, above which the broker stops sending it PUBLISH packets. "+
				"A burst of QoS 0 messages may exceed it by 4 MB if the client keeps up.", java,
			differs("delays QoS 1 and 2 messages until the client has read more, and drops and counts QoS 0 messages; "+
				"the Java proxy skips pushes")),
		key(ConnectConf, "lowWater", "16384", sizeInts(1, 1<<30), func(c *Config) *int { return &c.Connections.LowWater },
			"Size of a client's write buffer, in bytes, at which the broker resumes sending it PUBLISH packets.", java),
		key(ConnectConf, "stopTimeout", "6s", durations(time.Second, 10*time.Minute, false),
			func(c *Config) *time.Duration { return &c.Shutdown.Timeout },
			"Maximum time that a shutdown waits for clients and for RocketMQ. Note that Docker kills the process after 10 s by default.",
			reloadable),
		key(ConnectConf, "drainTime", "0", durations(0, time.Hour, false), func(c *Config) *time.Duration { return &c.Shutdown.DrainTime },
			"Period over which a node disconnects its clients at shutdown, "+
				"so that they do not all reconnect to the other nodes at once. stopTimeout starts when this period ends. "+
				"0 disconnects all clients at once.", reloadable),
		key(ConnectConf, "serverReference", "", texts(), func(c *Config) *string { return &c.Shutdown.ServerReference },
			"Server that MQTT 5 clients are redirected to at shutdown, such as mqtt.example.com:1883. "+
				"If this is set, they are sent a DISCONNECT with 0x9C and this Server Reference, instead of only being closed.",
			reloadable),
	}
}

func clientKeys() []Key {
	return []Key{
		key(ConnectConf, "maxKeepAlive", "0", durations(0, math.MaxUint16*time.Second, false),
			func(c *Config) *time.Duration { return &c.Sessions.MaxKeepAlive },
			"Maximum keep-alive interval. An MQTT 5 client that requests more is assigned this value. 0 means no limit."),
		key(ConnectConf, "maxSessionExpiry", "30d", durations(time.Second, (math.MaxUint32-1)*time.Second, true),
			func(c *Config) *time.Duration { return &c.Sessions.MaxExpiry },
			"Maximum time that a session is kept after its client disconnects. It also applies to MQTT 3 sessions with clean=0.",
			mustAgree, defaultChangedIn("0.9")),
		key(ConnectConf, "serverReceiveMaximum", "32767", ints(1, math.MaxUint16),
			func(c *Config) *int { return &c.Sessions.ReceiveMaximum },
			"The Receive Maximum that MQTT 5 clients are told. A client with more unreleased QoS 2 messages is disconnected with 0x93. "+
				"Any client is slowed down once this many of its messages, or 1024, wait for the store.", java),
		key(ConnectConf, "maxInflight", "1024", ints(1, math.MaxUint16), func(c *Config) *int { return &c.Sessions.MaxInflight },
			"Maximum number of unacknowledged QoS 1 and 2 messages sent to a client. "+
				"The client's Receive Maximum applies if it is lower. For QoS 2 messages to MQTT 3 clients, see maxInflightQoS2."),
		key(ConnectConf, "maxInflightQoS2", "20", ints(1, math.MaxUint16), func(c *Config) *int { return &c.Sessions.MaxInflightQoS2 },
			"Maximum number of QoS 2 messages in flight to an MQTT 3 client. "+
				"Some old clients lose messages if more than 20 are in flight. "+
				"Raise the limit if your clients are newer and receive many QoS 2 messages."),
		key(ConnectConf, "topicAliasMaximum", "32", ints(0, math.MaxUint16), func(c *Config) *int { return &c.Sessions.TopicAliases },
			"Maximum number of topic aliases per MQTT 5 client, in each direction. "+
				"0 disables aliases, which helps with clients that mishandle them.",
			java),
		key(ConnectConf, "maxSubscriptions", "10000", ints(1, 1_000_000), func(c *Config) *int { return &c.Sessions.MaxSubscriptions },
			"Maximum number of topic filters per client. Further subscriptions are rejected with 0x97."),
		key(ConnectConf, "allowControlCharacters", "false", bools(), func(c *Config) *bool { return &c.Topics.AllowControlCharacters },
			"Allow clients to publish to topics that contain control characters. Some subscribers cannot handle such topics. "+
				"For example, Paho for Java loses its connection repeatedly. "+
				"If false, such messages are rejected with 0x90, and MQTT 3 clients are disconnected."),
		key(ConnectConf, "maxSessions", "1000000", ints(1, 100_000_000), func(c *Config) *int { return &c.Sessions.MaxPersistent },
			"Maximum total number of persistent sessions. A client that would create another one is refused. "+
				"Existing sessions can still be resumed.", mustAgree),
	}
}

// quotaKeys returns the keys of the limits that protect clients from each other.
func quotaKeys() []Key {
	return []Key{
		key(ServiceConf, "isolateUsers", "true", bools(), func(c *Config) *bool { return &c.Quotas.IsolateUsers },
			"Keeps one user from using up a shared limit, and from deleting another user's session. "+
				"If several users can log in, each gets at most 80% of a limit. "+
				"Turn it off for a fleet on one user that needs all of a limit, or for devices whose users change.",
			mustAgree, defaultChangedIn("0.9")),
		key(ConnectConf, "maxConnectRatePerAddress", "1000", ints(0, 1_000_000),
			func(c *Config) *int { return &c.Quotas.AddressConnectRate },
			"Maximum new connections per second from one address, averaged over 100 s, so the default allows a burst of 100000. "+
				"0 means no limit."),
		key(ConnectConf, "maxConnPerAddress", "auto", quotas(), func(c *Config) *int { return &c.Quotas.AddressConnections },
			"Maximum concurrent connections from one address, or from one /64 network for IPv6. "+
				"auto means 90% of maxConn, but at least 90000. 0 means that only maxConn applies. "+
				"Behind a load balancer, all clients share the load balancer's address unless proxyProtocolTrustedIPs is set."),
		key(ConnectConf, "maxConnectRatePerUser", "10000", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.UserConnectRate },
			"Maximum new connections per second for one authenticated user, averaged over 100 s. "+
				"0 means no limit."),
		key(ConnectConf, "maxConnPerUser", "auto", quotas(), func(c *Config) *int { return &c.Quotas.UserConnections },
			"Maximum concurrent connections for one user. 0 means that only maxConn applies. "+
				"auto means 90% of maxConn, but at least 90000. If username is set, auto is the same as 0, "+
				"because a whole fleet shares that user."),
		key(ConnectConf, "maxFailedLogins", "100", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.FailedLogins },
			"Number of consecutive authentication failures from an address after which "+
				"the user names that have failed there are throttled. "+
				"Only ten of their attempts per second are checked, and the rest are refused. "+
				"If this many different names have failed, the whole address is throttled. 0 means no limit."),
		key(ConnectConf, "flappingLimit", "0", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.FlappingLimit },
			"Maximum number of times per minute that a client ID may connect to one node. "+
				"A client ID that exceeds it is banned for flappingBanTime. 0 disables automatic bans."),
		key(ConnectConf, "flappingBanTime", "5m", durations(time.Second, 24*time.Hour, false),
			func(c *Config) *time.Duration { return &c.Quotas.FlappingBanTime },
			"How long an automatic ban lasts."),
		key(ConnectConf, "maxQueuedMessages", "0", ints(0, 1_000_000_000), func(c *Config) *int { return &c.Quotas.QueuedMessages },
			"Maximum number of messages queued for an offline session, like mosquitto's max_queued_messages. "+
				"The oldest are delivered and the rest are dropped. Shared subscriptions are not limited. 0 means no limit."),
		queueQos0Key(),
		key(ConnectConf, "maxPendingConnects", "1024", ints(1, 1_000_000), func(c *Config) *int { return &c.Quotas.PendingConnects },
			"Maximum number of CONNECT packets that are processed concurrently. "+
				"Only those with a persistent session or a will count. Up to 32 times as many can wait, within connectTimeout. "+
				"The rest are closed without a CONNACK, so that their clients retry."),
		key(ConnectConf, "maxPublishRate", "1000000", ints(0, 100_000_000), func(c *Config) *int { return &c.Quotas.PublishRate },
			"Maximum messages per second that one client may publish. A faster client is throttled: its messages wait in a 1 "+
				"MB buffer, and then in its socket. 0 means no limit."),
		key(ConnectConf, "maxPublishBytes", "1GB", sizes(0, 1<<40), func(c *Config) *int64 { return &c.Quotas.PublishBytes },
			"Maximum bytes per second that one client may publish. A faster client is throttled in the same way as for "+
				"maxPublishRate. 0 means no limit."),
	}
}

func storeKeys() []Key {
	return []Key{
		key(ServiceConf, "store", storeAuto, oneOf(storeAuto, StoreEmbedded, StoreRocketMQ),
			func(c *Config) *string { return &c.Store.Type },
			"Where messages are stored. auto means rocketmq if NAMESRV_ADDR is set, and otherwise embedded."),
		key(ServiceConf, "dataDir", "data", files(), func(c *Config) *string { return &c.Store.DataDir },
			"Data directory, which is created if it is missing. --data-dir also sets it. "+
				"A relative path is resolved against the working directory, so write ${confDir}/data for one in the conf directory. "+
				"In standalone mode, the directory holds the embedded store. "+
				"On RocketMQ, it holds this node's copy of the sessions of all nodes, which is rebuilt if it is lost. "+
				"Each node needs its own directory."),
		key(ServiceConf, "flushDiskType", "SYNC_FLUSH", flushTypes(), func(c *Config) *bool { return &c.Store.SyncFlush },
			"With SYNC_FLUSH, a message is acknowledged once it would survive a power loss. "+
				"With ASYNC_FLUSH, it is acknowledged once it would survive a crash of this process. "+
				"On RocketMQ, the brokers' own flushDiskType applies instead."),
		key(ServiceConf, "commitDelay", "0", durations(0, 30*time.Second, false),
			func(c *Config) *time.Duration { return &c.Store.CommitDelay },
			"Time for which the embedded log collects messages before it syncs them, which reduces the wear of flash storage. "+
				"With SYNC_FLUSH, QoS 1 and 2 messages are acknowledged and delivered that much later. "+
				"With ASYNC_FLUSH, nothing waits, and a power loss loses the messages of this time instead of those of 500 ms."),
		key(ServiceConf, "segmentSize", "auto", sizesOrAuto(1<<20, 1<<30), func(c *Config) *int64 { return &c.Store.SegmentSize },
			"Size of one segment file of the embedded log. The log is deleted one segment at a time. "+
				"auto means 1/32 of the disk or 1/8 of retentionBytes, whichever is less, from 1MB to 64MB. "+
				"On RocketMQ, this key has no effect, and neither do retentionTime, retentionBytes and diskReserve."),
		key(ServiceConf, "retentionTime", "3d", durations(time.Minute, 3650*24*time.Hour, true),
			func(c *Config) *time.Duration { return &c.Store.RetentionTime },
			"Age at which messages are deleted. Messages that are pending for a session are kept until they expire, "+
				"the session ends or the disk is nearly full. On RocketMQ, the brokers' fileReservedTime applies instead."),
		key(ServiceConf, "retentionBytes", "0", sizes(0, 1<<50), func(c *Config) *int64 { return &c.Store.RetentionBytes },
			"Log size above which the oldest messages are deleted, starting with those that are not pending for any session. "+
				"0 means no limit."),
		key(ServiceConf, "diskReserve", "auto", sizesOrAuto(1<<20, 1<<50), func(c *Config) *int64 { return &c.Store.DiskReserve },
			"Disk space to keep free. As free space approaches this value, "+
				"the oldest messages that are not pending for any session are deleted. "+
				"If that frees too little, publishes are rejected with 0x97 until space is available. "+
				"auto means 1/8 of the disk, from 2MB to 256MB. The files of other programs do not count as part of the disk."),
		key(ServiceConf, "autoRepair", "false", bools(), func(c *Config) *bool { return &c.Store.AutoRepair },
			"Repair a damaged data directory as serve --repair does, instead of refusing to start. It is meant for unattended devices. "+
				"A repair keeps every intact record and reports the others. It may repeat QoS 2 messages, undo deletions and lift bans."),
		key(ServiceConf, "maxIndexBytes", "auto", sizesOrAuto(0, 1<<50), func(c *Config) *int64 { return &c.Store.MaxIndexBytes },
			"Disk space in dataDir for the topic index, which lets a resumed session read only its own messages. "+
				"At the limit, the oldest part of the index is dropped, and sessions scan that part of the log instead. "+
				"On RocketMQ, auto means 1GB. In standalone mode, it means that the index shrinks with the log. 0 disables the index."),
		key(ServiceConf, "maxCatchUpBytes", "", sizes(1<<20, 1<<40), func(c *Config) *int64 { return &c.Store.MaxCatchUpBytes },
			"Memory for payloads of 4KB or more that were read from the log and are waiting for slow clients. "+
				"Sessions that receive the same message share one copy. "+
				"At the limit, other sessions wait before they read more large messages. Default: about 4% of memoryLimit, at most 128MB."),
	}
}

func eventKeys() []Key {
	return []Key{
		key(ServiceConf, "p2p", "", bools(), func(c *Config) *bool { return &c.Topics.P2P },
			"Deliver messages published to FIRST-LEVEL/p2p/CLIENT-ID, and to topics below it, "+
				"to that client without a subscription. On RocketMQ, this applies to the first-level topics in "+
				"staticFirstTopics and ALL_FIRST_TOPICS. Default: true on RocketMQ, otherwise false.", mustAgree),
		key(ServiceConf, "clientEventTopic", "off", topicNames(), func(c *Config) *string { return &c.Topics.ClientEvents },
			"First-level topic for the events that report when and why clients connect and disconnect. "+
				"It is also the name of their RocketMQ topic. Each event is published to this name followed by a slash and the "+
				"client ID. Clients may subscribe to these topics but not publish to them. See docs/reference/client-events.md.",
			mustAgree),
	}
}

func rocketmqKeys() []Key {
	return []Key{
		key(ServiceConf, "NAMESRV_ADDR", "", hostPorts(), func(c *Config) *[]string { return &c.RocketMQ.NameServers },
			"Addresses of the RocketMQ name servers, or of the remoting port of RocketMQ's proxies. "+
				"If RocketMQ is not running yet, startup waits for it.", java),
		key(ServiceConf, "rocketmqNamespace", "", resourceNames(), func(c *Config) *string { return &c.RocketMQ.Namespace },
			"RocketMQ namespace of all topics and of rocketmqGroup. With inst1, the first-level topic fleet is stored in inst1%fleet. "+
				"If you change it, start with an empty dataDir."),
		key(ServiceConf, "rocketmqGroup", "", resourceNames(), func(c *Config) *string { return &c.RocketMQ.Group },
			"Consumer group with which nodes read. They store no offsets in it. "+
				"Default: CID_RMQ_SYS_LMQ_PULL, a system group that does not have to be created."),
		key(ServiceConf, "rocketmqAccessKey", "", texts(), func(c *Config) *string { return &c.RocketMQ.AccessKey },
			"Access key for RocketMQ's ACL. Requires rocketmqSecretKey. If neither is set, requests are not signed.", keepSpaces),
		key(ServiceConf, "rocketmqSecretKey", "", texts(), func(c *Config) *string { return &c.RocketMQ.SecretKey },
			"Secret key for RocketMQ's ACL.", keepSpaces, secret),
		key(ServiceConf, "rocketmqSecurityToken", "", texts(), func(c *Config) *string { return &c.RocketMQ.SecurityToken },
			"Security token for RocketMQ's ACL, if the access key comes with one.", keepSpaces, secret),
		key(ServiceConf, "rocketmqTls", "false", bools(), func(c *Config) *bool { return &c.RocketMQ.TLS },
			"Use TLS for connections to name servers and brokers. Their certificates must be valid for the hosts in "+
				"NAMESRV_ADDR and in each broker's brokerIP1."),
		key(ServiceConf, "rocketmqCaCertFile", "", files(), func(c *Config) *string { return &c.RocketMQ.CAFile },
			"CAs that issue the certificates of the name servers and brokers, in PEM format. "+
				"A relative path is resolved against the conf directory. Default: the system's CAs."),
		key(ServiceConf, "rocketmqCluster", "", texts(), func(c *Config) *string { return &c.RocketMQ.ClusterName },
			"RocketMQ cluster to use (brokerClusterName) if several clusters are registered with the name servers. "+
				"Default: all brokers are treated as one cluster.", keepSpaces, mustAgree),
		key(ServiceConf, "replacedBrokers", "", replacements(), func(c *Config) *map[string]string { return &c.RocketMQ.ReplacedBrokers },
			"RocketMQ brokers that were permanently removed, each paired with the broker that takes over its share of the "+
				"sessions and retained messages, such as broker-b:broker-a. Do not remove entries.", mustAgree),
	}
}

// clusterKeys describe how the nodes use RocketMQ.
func clusterKeys() []Key {
	return []Key{
		key(ServiceConf, "staticFirstTopics", "", firstTopics(), func(c *Config) *[]string { return &c.RocketMQ.StaticFirstTopics },
			"First-level topics that clients may use although an application or an operator has created them in RocketMQ. "+
				"Other existing topics are refused, unless a node has created them or ALL_FIRST_TOPICS lists them. "+
				"The node creates the listed topics if they are missing, and consumes them before it accepts clients. "+
				"The embedded store always covers every topic. The lists of the nodes may differ if p2p is false.",
			mustAgreeAs(unordered(",")), comparedIf(hasP2P), reloadable),
		key(ServiceConf, "percentFirstTopics", "false", bools(), func(c *Config) *bool { return &c.RocketMQ.PercentFirstTopics },
			"Let clients create and use the RocketMQ topics of any namespace, such as inst1%shop. "+
				"If false, a name with % needs to be listed like an application's topic.", mustAgree),
		key(ServiceConf, "localAddress", "", texts(), func(c *Config) *string { return &c.Cluster.LocalAddress },
			"Label of this node in logs and metrics. If it is an IP address, it is also used in message IDs. "+
				"A node does not need an address, so all hosts can share the same conf files."),
		key(ServiceConf, "systemTopicPrefix", systemPrefix, systemTopicPrefixes(),
			func(c *Config) *string { return &c.Cluster.SystemTopicPrefix },
			"Prefix of the RocketMQ topics that hold sessions, retained messages and topic names. "+
				"Nodes with the same prefix form one cluster. "+
				"Clusters with different prefixes still share messages. To separate those too, as for staging, use rocketmqNamespace."),
		key(ServiceConf, "defaultTopic", "MQTT_DEFAULT", topicNames(), func(c *Config) *string { return &c.RocketMQ.DefaultTopic },
			"RocketMQ topic for messages whose first-level topic has no RocketMQ topic and cannot get one. "+
				"That is the case if the name is not valid in RocketMQ, maxFirstTopics has been reached, "+
				"or the topic cannot be created. With off, such messages and subscriptions are rejected.", mustAgree),
		key(ServiceConf, "maxFirstTopics", "256", ints(1, 100_000), func(c *Config) *int { return &c.RocketMQ.MaxFirstTopics },
			"Maximum number of RocketMQ topics that nodes create for clients. Any further first-level topics use defaultTopic.", mustAgree),
		tagRulesKey(),
		key(ServiceConf, "apsaraProperties", "false", bools(), func(c *Config) *bool { return &c.RocketMQ.Apsara },
			"Add mqttSecondTopic, mqttRealTopic and qoslevel to each message, for consumers that were written for ApsaraMQ for MQTT. "+
				"These properties are always read.", mustAgree),
		key(ServiceConf, "topicQueueNums", "8", ints(1, 1024), func(c *Config) *int { return &c.RocketMQ.TopicQueues },
			"Number of queues per broker in a newly created RocketMQ topic. Existing topics are never changed.", mustAgree),
		key(ServiceConf, "queueFailover", "10s", durations(time.Second, 5*time.Minute, true),
			func(c *Config) *time.Duration { return &c.RocketMQ.QueueFailover },
			"How long publishes wait for an unresponsive broker. After that, its topics move to another broker, "+
				"and new messages overtake the undelivered ones on the unresponsive broker. If there is no other broker, "+
				"the publishes are rejected. With never, topics stay and keep their order, and publishes are rejected after 10s.",
			mustAgree),
		key(ServiceConf, "nodeHeartbeatInterval", "1s", durations(200*time.Millisecond, 10*time.Second, false),
			func(c *Config) *time.Duration { return &c.Cluster.HeartbeatInterval },
			"Interval at which a node writes a heartbeat to each queue of the session log.", mustAgree),
		key(ServiceConf, "nodeTimeout", "6s", durations(time.Second, 10*time.Minute, false),
			func(c *Config) *time.Duration { return &c.Cluster.NodeTimeout },
			"Time without a heartbeat after which the other nodes declare a node dead, "+
				"publish its clients' wills and take over its shared subscriptions. "+
				"It must be at least four times nodeHeartbeatInterval.", mustAgree),
		key(ServiceConf, "sessionHandoffTimeout", "1s", durations(100*time.Millisecond, time.Minute, false),
			func(c *Config) *time.Duration { return &c.Cluster.HandoffTimeout },
			"How long a CONNECT waits for the session's previous node to hand it off. "+
				"After that, the session is taken over by force, and QoS 1 messages may be redelivered.", mustAgree),
		key(ServiceConf, "finalizeUpgrade", "false", bools(), func(c *Config) *bool { return &c.Cluster.FinalizeUpgrade },
			"Set to true to let an upgrade continue although some sessions cannot be recovered. The node otherwise names those "+
				"sessions and exits. The changelog says which upgrade can need it."),
		key(ServiceConf, "requireSendOk", "true", bools(), func(c *Config) *bool { return &c.RocketMQ.RequireSendOK },
			"Refuse a publish that a broker has stored less durably than it is configured to "+
				"(FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT or SLAVE_NOT_AVAILABLE). "+
				"If false, the publish is acknowledged, and can be lost with that broker."),
		key(ServiceConf, "maxPendingBytes", "", sizes(8<<20, 1<<40), func(c *Config) *int64 { return &c.RocketMQ.MaxPendingBytes },
			"Memory for messages that RocketMQ has not acknowledged yet. At the limit, publishers wait. "+
				"Default: about 4% of memoryLimit, at most 64MB."),
		key(ServiceConf, "maxRecentBytes", "", sizes(1<<20, 1<<40), func(c *Config) *int64 { return &c.RocketMQ.MaxRecentBytes },
			"Memory for caching the newest messages, so that they do not have to be read from RocketMQ again when a client "+
				"briefly falls behind. Default: about 3% of memoryLimit, at most 64MB."),
		key(ServiceConf, "lmqDispatch", LMQAuto, oneOf(LMQAuto, LMQAlways, LMQNever),
			func(c *Config) *string { return &c.RocketMQ.LMQDispatch },
			"Whether messages are also written to the LMQs that the clients of Java proxies read. "+
				"Such messages are sent individually instead of in batches. "+
				"With auto, messages are written to LMQs while Java proxies use the same RocketMQ and for 3 days afterward, "+
				"so that clients can move in either direction.", mustAgree),
		key(ServiceConf, "clientRetryTopic", "off", topicNames(), func(c *Config) *string { return &c.RocketMQ.RetryTopic },
			"RocketMQ topic in which Java proxies store the messages that their clients have not acknowledged. "+
				"A client that moves from a Java proxy to rocketmqtt receives those messages first. "+
				"rocketmqtt never writes to the topic.", java, mustAgree),
		key(ServiceConf, "maxLmqQueues", "20000", ints(1, 10_000_000), func(c *Config) *int { return &c.RocketMQ.MaxLMQs },
			"Maximum number of per-topic and per-client LMQs that this node writes to within 3 to 6 days. "+
				"Each LMQ uses a file descriptor on a broker, so without a limit, "+
				"clients that use many different topics could exhaust the broker's file descriptors. "+
				"Beyond the limit, messages are not written to additional LMQs of these kinds."),
	}
}

func metaKeys() []Key {
	return []Key{
		key(ServiceConf, "enableMetaModule", "true", bools(), func(c *Config) *bool { return &c.Meta.Enabled },
			"Enables retained messages and wills, and consumes the first-level topics that the name servers list in "+
				"ALL_FIRST_TOPICS. If false, retained messages and wills are rejected and not stored, "+
				"and the listed topics are consumed only while they have subscribers.",
			mustAgree),
		key(ServiceConf, "willGrace", "10s", durations(0, MaxWillGrace, false), func(c *Config) *time.Duration { return &c.Meta.WillGrace },
			"Grace period in which the clients of a stopped node can reconnect before their wills are published. "+
				"It starts at the shutdown if other nodes are running, and otherwise at the next startup. "+
				"With 0, the wills are published immediately.", mustAgree, comparedIf(hasMetaModule)),
		key(ServiceConf, "retainMsgExpire", "never", milliseconds(time.Second, 3650*24*time.Hour, true),
			func(c *Config) *time.Duration { return &c.Meta.RetainFor },
			"Maximum time that a retained message is kept. The Java proxy's default is 259200000 (3 days).",
			java, javaDefault("259200000"), mustAgree, comparedIf(hasMetaModule)),
		key(MetaConf, "maxRetainedTopicNum", "1000000", ints(1, 100_000_000), func(c *Config) *int { return &c.Meta.MaxRetained },
			"Maximum number of retained messages per first-level topic. "+
				"Messages to further topics are delivered but not retained. Use maxRetainedBytes to limit the total size.",
			java, javaDefault("10000"),
			differs("is enforced; messages beyond the limit are delivered but not retained"), mustAgree, comparedIf(hasMetaModule)),
		key(MetaConf, "maxRetainedBytes", "1GB", sizes(1<<20, 1<<50), func(c *Config) *int64 { return &c.Meta.MaxRetainedBytes },
			"Maximum total size of all retained messages. Beyond it, a message is refused, or is delivered and clears the old value. "+
				"A device's will and its online status can still replace each other.",
			mustAgree, comparedIf(hasMetaModule)),
	}
}

func logKeys() []Key {
	return []Key{
		key(ServiceConf, "logLevel", "info", levels(), func(c *Config) *slog.Level { return &c.Log.Level },
			"Minimum level of the messages that are logged.", reloadable),
		key(ServiceConf, "otlpEndpoint", "", urls(), func(c *Config) *string { return &c.Log.TraceEndpoint },
			"OpenTelemetry collector that receives the spans of traced messages through OTLP over HTTP, such as http://localhost:4318.",
			secretURL),
		key(ServiceConf, "logFormat", LogText, oneOf(LogText, LogJSON), func(c *Config) *string { return &c.Log.Format },
			"Format of log lines."),
	}
}

// javaKeys returns the Java proxy's keys that have no effect in this broker. They are accepted so
// that a conf directory written for the Java proxy works unchanged.
func javaKeys() []Key {
	var all []Key
	add := func(keys []Key) { all = append(all, keys...) }
	add(ignored(ConnectConf, "thread counts are not configurable; the Go runtime uses all CPUs",
		"nettySelectorThreadNum", "nettyWorkerThreadNum"))
	add(ignored(ConnectConf, "order is always preserved per publisher and topic", "order"))
	add(ignored(ConnectConf, "messages are redelivered when the client reconnects, as the MQTT specification requires, with no retry limit",
		"maxRetryTime", "retryIntervalSeconds"))
	add(ignored(ConnectConf, "a session's offset advances only when messages are acknowledged", "sizeOfNotRollWhenAckSlow"))
	add(ignored(ConnectConf, "there is no cache per queue; all clients share the tail of the log",
		"queueCacheSize", "pullBatchSize", "maxTransferCountOnMessageInDisk"))
	add(ignored(ConnectConf, "nodes do not send events to each other", "rpcListenPort"))
	add(ignored(ConnectConf, "there is no JVM", "exportJvmInfo"))
	add(ignored(ConnectConf, "CoAP is not supported", "enableCoapConnect", "coapPort", "coapSessionTimeout"))
	add(ignored(ConnectConf, "always enabled", "enableSharedSubscription", "enableSubscriptionIdentifier"))
	add(ignored(ConnectConf, "controlled by enableMetaModule", "enableRetain"))
	add(ignored(ServiceConf, "nodes do not send events to each other", "eventNotifyRetryTopic", "eventNotifyRetryMaxTime", "csRpcPort"))
	add(ignored(ServiceConf, "there are no p2p queues; a session's offset determines its pending messages", "clientP2pTopic"))
	add(ignored(ServiceConf, "there is no meta service", "metaAddr"))
	add(ignored(ServiceConf, "the Java proxy does not use it either", "authThreadNum"))
	add(ignored(ServiceConf, "the Java proxy's consumer has no equivalent here", "threadNum", "pullBatch"))
	add(ignored(MetaConf, "there is no meta service", "selfAddress", "membersAddress", "allNodeAddress", "raftNodePort", "metaPort",
		"electionTimeoutMs", "snapshotIntervalSecs", "raftServiceName", "scanNum"))

	// Only the releases 1.0.0 and 1.0.1, or commits around them, have these keys.
	add(ignored(ConnectConf, "thread counts are not configurable; the Go runtime uses all CPUs", "nettySelectThreadNum"))
	add(ignored(MetaConf, "there is no meta service", "clusterName", "dbPath", "raftDataPath", "raftGroupNum"))
	add(ignored(MetaConf, "controlled by maxRetainedTopicNum", "maxRetainedMessageNum", "limitRetainedMessageCount"))

	// rocketmqtt init has written this key, so it is no sign of the Java proxy's files.
	return append(all, Key{Name: "lenientMqtt", File: ServiceConf, IgnoredReason: "always enabled"})
}

// MaxWillGrace is the highest value of willGrace.
const MaxWillGrace = 24 * time.Hour
