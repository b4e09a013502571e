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
			"Addresses that clients connect to. Default: all interfaces when clients have a login (as the Java proxy), else localhost, which is 127.0.0.1 and ::1. Other machines without any login need allowAnonymous=true."),
		key(ConnectConf, "mqttPort", "1883", ports(), func(c *Config) *Port { return &c.Listeners.TCP.Port },
			"MQTT over TCP.", java),
		key(ConnectConf, "mqttWsPort", "8888", ports(), func(c *Config) *Port { return &c.Listeners.WS.Port },
			"MQTT over WebSocket, on any path, with the sub-protocol mqtt. TLS is not accepted on it: see mqttWssPort.", java,
			differs("answers without TLS, which has mqttWssPort; there TLS is on the same port")),
		key(ConnectConf, "allowedOrigins", "localhost,127.0.0.1,::1", origins(), func(c *Config) *[]string { return &c.Listeners.AllowedOrigins },
			"Web pages that may connect over WebSocket, by where they come from; so may those of the broker's own host and port, unless DNS rebinding could have produced that name. Default: * when all clients have to log in, else pages that this machine serves: without a login, any page that somebody visits could use a broker in his network."),
		key(ConnectConf, "proxyProtocolTrustedIPs", "", prefixes(), func(c *Config) *[]netip.Prefix { return &c.Listeners.Balancers },
			"Load balancers that send the PROXY protocol, version 1 or 2 (HAProxy: send-proxy-v2). All their connections, on every port of MQTT, have to begin with its header, and the client's address is the one in it. From anybody else a header is refused."),
		key(ConnectConf, "proxyProtocolCertificates", "false", bools(), func(c *Config) *bool { return &c.Listeners.ProxyCertificates },
			"Trust the client certificate that a load balancer has verified and names in its PROXY header (HAProxy: send-proxy-v2-ssl-cn). "+
				"Its common name is then the user name for login=certificate."),
		key(ConnectConf, "forwardedForTrustedIPs", "", prefixes(), func(c *Config) *[]netip.Prefix { return &c.Listeners.Forwarders },
			"HTTP proxies whose X-Forwarded-For header gives the client's address, on the WebSocket ports and the console. The header of any other peer is ignored."),
		key(ConnectConf, "enableTlsSever", "false", bools(), func(c *Config) *bool { return &c.TLS.Enabled },
			"Listen on mqttTlsPort and mqttWssPort too. The Java proxy's spelling; enableTlsServer is understood.", java, alias("enableTlsServer"),
			differs("turns TLS on; the main branch there has no way to turn it on from a file")),
		key(ConnectConf, "mqttTlsPort", "8883", ports(), func(c *Config) *Port { return &c.Listeners.TLS.Port },
			"MQTT over TLS 1.2 or 1.3, when enableTlsSever=true.", java),
		key(ConnectConf, "mqttWssPort", "off", ports(), func(c *Config) *Port { return &c.Listeners.WSS.Port },
			"MQTT over WebSocket over TLS, when enableTlsSever=true."),
		key(ConnectConf, "sslServerCertFile", "mqtt.crt", files(), func(c *Config) *string { return &c.TLS.CertFile },
			"Certificate chain, PEM. A relative path starts at the conf directory.", java, live),
		key(ConnectConf, "sslServerKeyFile", "mqtt.key", files(), func(c *Config) *string { return &c.TLS.KeyFile },
			"Private key of the certificate, PEM, not encrypted.", java,
			differs("must not be encrypted"), live),
		key(ConnectConf, "sslCaCertFile", "", files(), func(c *Config) *string { return &c.TLS.ClientCAFile },
			"Authorities that sign client certificates, PEM. Set, a certificate that a client shows is verified.", java, live),
		key(ConnectConf, "sslCrlFile", "", files(), func(c *Config) *string { return &c.TLS.CRLFile },
			"Lists of revoked client certificates (CRL), PEM or DER, signed by authorities in sslCaCertFile. Clients with such a certificate are refused, and disconnected when it comes into the file."),
		key(ConnectConf, "needClientAuth", "false", bools(), func(c *Config) *bool { return &c.TLS.RequireClientCert },
			"TLS clients must show a certificate signed by sslCaCertFile.", java,
			differs("is obeyed; the main branch there cannot read it from a file"), live),
		key(ConnectConf, "tlsRsaKeyExchange", "false", bools(), func(c *Config) *bool { return &c.TLS.RSAKeyExchange },
			"Offer cipher suites with RSA key exchange too, for old modems that have no other. Who gets hold of the private key can read what such clients sent before. The certificate must have an RSA key."),
	}
}

func exporterKeys() []Key {
	return []Key{
		key(ConnectConf, "exporterPort", "9090", ports(), func(c *Config) *Port { return &c.Metrics.Port },
			"Metrics for Prometheus and health, over HTTP: /metrics, /healthz, /readyz. See docs/metrics.md.", java,
			differs("has metrics of other names, on the path /metrics alone (docs/metrics.md); /-/healthy is answered as there")),
		key(ConnectConf, "exporterAddress", localhost, hosts(), func(c *Config) *[]string { return &c.Metrics.Address },
			"Addresses that exporterPort listens on, whatever bindAddress is: there is no login on it. The Java proxy listens on all interfaces."),
		key(ConnectConf, "enablePrometheus", "true", bools(), func(c *Config) *bool { return &c.Metrics.Enabled },
			"false closes exporterPort, as exporterPort=off does. The Java proxy's default is false, but the files it ships with say true.", java, there("false")),
	}
}

func connectionKeys() []Key {
	return []Key{
		key(ConnectConf, "maxConn", "100000", ints(1, 10_000_000), func(c *Config) *int { return &c.Connections.Max },
			"Connections at a time, all listeners together. One more is answered with a CONNACK code and closed.", java,
			differs("has one more told so in CONNACK (0x89; 3 in MQTT 3) before it is closed, there it is closed")),
		key(ConnectConf, "connectTimeout", "10s", durations(time.Second, 10*time.Minute, false), func(c *Config) *time.Duration { return &c.Connections.ConnectTimeout },
			"Time for the TLS and WebSocket handshakes and the CONNECT packet together."),
		key(ConnectConf, "maxPacketSizeInByte", "1048576", sizeInts(1024, 1<<28-1), func(c *Config) *int { return &c.Connections.MaxPacket },
			"Largest packet that a client may send, in bytes. A larger one is answered with 0x95 and closed. The Java proxy's default is 65536.", java, there("65536"),
			differs("closes the connection of who sends a larger packet, in MQTT 5 with 0x95; there it stays open and hears nothing more")),
		key(ConnectConf, "highWater", "262144", sizeInts(1024, 1<<30), func(c *Config) *int { return &c.Connections.HighWater },
			"Bytes waiting to be written to one client above which it is sent no PUBLISH.", java,
			differs("holds QoS 1 and 2 messages back until the client has read on, and drops and counts those of QoS 0; there pushes are skipped")),
		key(ConnectConf, "lowWater", "16384", sizeInts(1, 1<<30), func(c *Config) *int { return &c.Connections.LowWater },
			"Bytes waiting at which it is sent PUBLISH again.", java),
		key(ConnectConf, "stopTimeout", "6s", durations(time.Second, 10*time.Minute, false), func(c *Config) *time.Duration { return &c.Shutdown.Timeout },
			"Longest that a stop waits for clients and for RocketMQ. Docker kills after 10 s."),
		key(ConnectConf, "drainTime", "0", durations(0, time.Hour, false), func(c *Config) *time.Duration { return &c.Shutdown.DrainTime },
			"Time over which a node that stops sends its clients away, so that the other nodes do not get all of them at once. It comes before stopTimeout. 0: all at once."),
		key(ConnectConf, "serverReference", "", texts(), func(c *Config) *string { return &c.Shutdown.ServerReference },
			"Where a node that stops sends clients of MQTT 5: they are told 0x9C with this Server Reference, such as mqtt.example.com:1883, in place of 0x8B."),
	}
}

func clientKeys() []Key {
	return []Key{
		key(ConnectConf, "maxKeepAlive", "0", durations(0, math.MaxUint16*time.Second, false), func(c *Config) *time.Duration { return &c.Sessions.MaxKeepAlive },
			"Longest keep-alive; an MQTT 5 client that asks for more is told this one. 0: no limit."),
		key(ConnectConf, "maxSessionExpiry", "7d", durations(time.Second, (math.MaxUint32-1)*time.Second, true), func(c *Config) *time.Duration { return &c.Sessions.MaxExpiry },
			"Longest time that a session outlives its connection, MQTT 3 sessions with clean=0 included."),
		key(ConnectConf, "serverReceiveMaximum", "1024", ints(1, math.MaxUint16), func(c *Config) *int { return &c.Sessions.ReceiveMaximum },
			"QoS 1 and 2 messages that a client may send before they are acknowledged.", java),
		key(ConnectConf, "maxInflight", "1024", ints(1, math.MaxUint16), func(c *Config) *int { return &c.Sessions.MaxInflight },
			"QoS 1 and 2 messages sent to a client before it acknowledges them; its own Receive Maximum may be lower. For QoS 2 and clients below MQTT 5 see maxInflightQoS2."),
		key(ConnectConf, "maxInflightQoS2", "20", ints(1, math.MaxUint16), func(c *Config) *int { return &c.Sessions.MaxInflightQoS2 },
			"QoS 2 messages that a client below MQTT 5 gets at a time. Old ones lose what is beyond 20: raise it when yours are newer and get much by QoS 2."),
		key(ConnectConf, "topicAliasMaximum", "32", ints(0, math.MaxUint16), func(c *Config) *int { return &c.Sessions.TopicAliases },
			"Topic aliases of an MQTT 5 client, in each direction. 0: none, for clients that have trouble with them.", java),
		key(ConnectConf, "maxSubscriptions", "10000", ints(1, 1_000_000), func(c *Config) *int { return &c.Sessions.MaxSubscriptions },
			"Topic filters of one client. One more is answered with 0x97."),
		key(ConnectConf, "allowControlCharacters", "false", bools(), func(c *Config) *bool { return &c.Topics.AllowControlCharacters },
			"Let clients publish to topics with control characters. Some subscribers do not survive them: Paho for Java loses its connection, again and again. Else they are refused with 0x90; in MQTT 3 the connection is closed."),
		key(ConnectConf, "maxSessions", "1000000", ints(1, 100_000_000), func(c *Config) *int { return &c.Sessions.MaxPersistent },
			"Sessions that outlive their connection, of all clients. A client that would begin one more is refused with 0x97 (3 in MQTT 3); those that exist go on."),
	}
}

// quotaKeys are those that protect clients from each other.
func quotaKeys() []Key {
	return []Key{
		key(ConnectConf, "maxConnectRatePerAddress", "1000", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.AddressConnectRate },
			"Connects a second from one address, on average over 100 s: 100000 may come at once. One more is refused with 0x9F (3 in MQTT 3). 0: any number."),
		key(ConnectConf, "maxConnPerAddress", "auto", quotas(), func(c *Config) *int { return &c.Quotas.AddressConnections },
			"Connections of one address at a time, of IPv6 of one /64 network. One more is refused with 0x97 (3 in MQTT 3). auto: nine tenths of maxConn, at least 90000. 0: as many as maxConn. "+
				"Behind a load balancer all clients have its address, unless proxyProtocolTrustedIPs is set."),
		key(ConnectConf, "maxConnectRatePerUser", "10000", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.UserConnectRate },
			"Connects a second of one user that has logged in, on average over 100 s. One more is refused with 0x9F (3 in MQTT 3). 0: any number."),
		key(ConnectConf, "maxConnPerUser", "auto", quotas(), func(c *Config) *int { return &c.Quotas.UserConnections },
			"Connections of one user at a time. auto: nine tenths of maxConn, at least 90000; as many as maxConn when username is set, since a whole fleet has that user. 0: as many as maxConn."),
		key(ConnectConf, "maxFailedLogins", "100", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.FailedLogins },
			"Logins from one address that may fail one after the other. Then ten a second are looked at, until one succeeds; the others are refused with 0x9F (3 in MQTT 3). 0: any number."),
		key(ConnectConf, "flappingLimit", "0", ints(0, 1_000_000), func(c *Config) *int { return &c.Quotas.FlappingLimit },
			"Connections of one client ID to one node per minute, above which the ID is banned for flappingBanTime. 0: no automatic bans."),
		key(ConnectConf, "flappingBanTime", "5m", durations(time.Second, 24*time.Hour, false), func(c *Config) *time.Duration { return &c.Quotas.FlappingBanTime },
			"How long an automatic ban lasts."),
		key(ConnectConf, "maxQueuedMessages", "0", ints(0, 1_000_000_000), func(c *Config) *int { return &c.Quotas.QueuedMessages },
			"QoS 1 and 2 messages that a returning session receives of those that arrived while it was offline, like mosquitto's max_queued_messages. The oldest are delivered and the rest are dropped. Shared subscriptions are not limited. 0: no limit."),
		key(ConnectConf, "maxPendingConnects", "1024", ints(1, 1_000_000), func(c *Config) *int { return &c.Quotas.PendingConnects },
			"CONNECTs with a persistent session or a will that are processed at a time. Up to 32 times as many wait for their turn, for at most 5 s. The rest are refused with 0x89 (3 in MQTT 3), so that their clients retry."),
		key(ConnectConf, "maxPublishRate", "1000000", ints(0, 100_000_000), func(c *Config) *int { return &c.Quotas.PublishRate },
			"Messages a second that one client may publish. A client that sends more is throttled: its messages wait in a buffer of 1 MB, and then in its socket. 0: any number."),
		key(ConnectConf, "maxPublishBytes", "1GB", sizes(0, 1<<40), func(c *Config) *int64 { return &c.Quotas.PublishBytes },
			"Bytes a second that one client may publish, in the same way. 0: any number."),
	}
}

func storeKeys() []Key {
	return []Key{
		key(ServiceConf, "store", "", oneOf(StoreEmbedded, StoreRocketMQ), func(c *Config) *string { return &c.Store.Type },
			"Where messages are kept. Default: rocketmq when NAMESRV_ADDR is set, else embedded."),
		key(ServiceConf, "dataDir", "data", files(), func(c *Config) *string { return &c.Store.DataDir },
			"Directory of the embedded store, created when missing; also --data-dir. A relative path starts at the working directory. With store=rocketmq it has what this node has read of the sessions of all nodes, and is built again when it is gone; each node needs its own."),
		key(ServiceConf, "flushDiskType", "SYNC_FLUSH", flushTypes(), func(c *Config) *bool { return &c.Store.SyncFlush },
			"SYNC_FLUSH: a message is acknowledged once it survives a power loss. ASYNC_FLUSH: once it survives a crash of this process. With store=rocketmq the brokers' own flushDiskType decides."),
		key(ServiceConf, "segmentSize", "64MB", sizes(1<<20, 1<<30), func(c *Config) *int64 { return &c.Store.SegmentSize },
			"Size of one file of the embedded log; the log shrinks by whole files. With store=rocketmq this and the next three keys mean nothing."),
		key(ServiceConf, "retentionTime", "3d", durations(time.Minute, 3650*24*time.Hour, true), func(c *Config) *time.Duration { return &c.Store.RetentionTime },
			"Messages older than this are deleted, unless they are pending for a session: those stay until they expire, the session ends or the disk is nearly full. With store=rocketmq the brokers' fileReservedTime decides."),
		key(ServiceConf, "retentionBytes", "0", sizes(0, 1<<50), func(c *Config) *int64 { return &c.Store.RetentionBytes },
			"The oldest messages are deleted when the log is larger than this, first those that no session waits for. 0: no limit."),
		key(ServiceConf, "diskReserve", "256MB", sizes(1<<20, 1<<50), func(c *Config) *int64 { return &c.Store.DiskReserve },
			"Free space that is left on the disk. Before it is reached, the oldest messages that no session waits for are deleted. When that gives too little, publishes are refused with 0x97 until there is room again."),
		key(ServiceConf, "maxIndexBytes", "auto", sizesOrAuto(0, 1<<50), func(c *Config) *int64 { return &c.Store.MaxIndexBytes },
			"Disk space in dataDir for the topic index, which lets a returning session read only its own messages. At the limit the oldest part is dropped, "+
				"and sessions scan that part of the log. auto: 1GB on RocketMQ; standalone, the index shrinks with the log. 0: no index."),
		key(ServiceConf, "maxCatchUpBytes", "128MB", sizes(1<<20, 1<<40), func(c *Config) *int64 { return &c.Store.MaxCatchUpBytes },
			"Memory for payloads of 4KB or more that were read from the log and wait for slow clients. Sessions that receive the same message share it. "+
				"At the limit, other sessions wait with their large messages."),
	}
}

func eventKeys() []Key {
	return []Key{
		key(ServiceConf, "p2p", "", bools(), func(c *Config) *bool { return &c.Topics.P2P },
			"Whether a client gets what is published to first/p2p/client id, and below that, without SUBSCRIBE. With store=rocketmq that holds for first levels in staticFirstTopics and ALL_FIRST_TOPICS (the same on all nodes). Default: true with store=rocketmq, else false."),
		key(ServiceConf, "clientEventTopic", "off", topicNames(), func(c *Config) *string { return &c.Topics.ClientEvents },
			"First topic level, and RocketMQ topic, of messages about clients: connected, disconnected and why. The MQTT topic is this, a slash and the client id. Clients may subscribe to it, not publish. See docs/client-events.md."),
	}
}

func rocketmqKeys() []Key {
	return []Key{
		key(ServiceConf, "NAMESRV_ADDR", "", hostPorts(), func(c *Config) *[]string { return &c.RocketMQ.NameServers },
			"Name servers of the RocketMQ to use. They and the brokers need not run yet: the start waits for them.", java),
		key(ServiceConf, "rocketmqAccessKey", "", texts(), func(c *Config) *string { return &c.RocketMQ.AccessKey },
			"Access key of RocketMQ's ACL, with rocketmqSecretKey. Neither: requests are not signed.", exact),
		key(ServiceConf, "rocketmqSecretKey", "", texts(), func(c *Config) *string { return &c.RocketMQ.SecretKey },
			"Secret key of RocketMQ's ACL.", exact, secret),
		key(ServiceConf, "rocketmqSecurityToken", "", texts(), func(c *Config) *string { return &c.RocketMQ.SecurityToken },
			"Security token of RocketMQ's ACL, for access keys that come with one.", exact, secret),
		key(ServiceConf, "rocketmqTls", "false", bools(), func(c *Config) *bool { return &c.RocketMQ.TLS },
			"Speak TLS with name servers and brokers. Their certificates must be for the hosts in NAMESRV_ADDR and in the brokers' brokerIP1."),
		key(ServiceConf, "rocketmqCaCertFile", "", files(), func(c *Config) *string { return &c.RocketMQ.CAFile },
			"Authorities that sign the certificates of name servers and brokers, PEM. A relative path starts at the conf directory. Default: those of the system."),
		key(ServiceConf, "rocketmqCluster", "", texts(), func(c *Config) *string { return &c.RocketMQ.ClusterName },
			"The RocketMQ cluster to use (brokerClusterName), when the name servers know several. Default: the brokers of all are used as one cluster.", exact),
		key(ServiceConf, "replacedBrokers", "", replacements(), func(c *Config) *map[string]string { return &c.RocketMQ.ReplacedBrokers },
			"RocketMQ brokers that are gone for good, each with the broker that takes over its part of the sessions and retained messages: broker-b:broker-a. Set the same on all nodes, and keep it."),
		key(ServiceConf, "staticFirstTopics", "", firstTopics(), func(c *Config) *[]string { return &c.RocketMQ.StaticFirstTopics },
			"First topic levels that are followed from the start, before clients are accepted. Others are followed once somebody subscribes: nothing has to be listed. The embedded store follows every topic."),
		key(ServiceConf, "localAddress", "", texts(), func(c *Config) *string { return &c.Cluster.LocalAddress },
			"Label of this node in log and metrics. An IP address also goes into the ids of messages. The node needs no address: conf files may be the same on every host."),
		key(ServiceConf, "systemTopicPrefix", systemPrefix, systemTopicPrefixes(), func(c *Config) *string { return &c.Cluster.SystemTopicPrefix },
			"Prefix of the RocketMQ topics that hold sessions, retained messages and topic names. Nodes with the same prefix form one cluster. "+
				"To run two installations on one RocketMQ, give each its own prefix, such as MQTT_SYS_STAGING_."),
		key(ServiceConf, "defaultTopic", "MQTT_DEFAULT", topicNames(), func(c *Config) *string { return &c.RocketMQ.DefaultTopic },
			"RocketMQ topic of messages whose first level is none: no legal name of one, not among the first maxFirstTopics, or not to be created. off: such messages and subscriptions are refused."),
		key(ServiceConf, "maxFirstTopics", "256", ints(1, 100_000), func(c *Config) *int { return &c.RocketMQ.MaxFirstTopics },
			"First levels that get a RocketMQ topic of their own. Later ones go to defaultTopic."),
		key(ServiceConf, "topicQueueNums", "8", ints(1, 1024), func(c *Config) *int { return &c.RocketMQ.TopicQueues },
			"Queues per broker of a RocketMQ topic that is created. A topic that exists is never changed."),
		key(ServiceConf, "queueFailover", "10s", durations(time.Second, 5*time.Minute, false), func(c *Config) *time.Duration { return &c.RocketMQ.QueueFailover },
			"How long publishes wait for a broker that does not answer. Then its topics move to another broker, in a new order from there on; without another the publishes are refused."),
		key(ServiceConf, "nodeHeartbeatInterval", "1s", durations(200*time.Millisecond, 10*time.Second, false), func(c *Config) *time.Duration { return &c.Cluster.HeartbeatInterval },
			"Interval at which a node writes a heartbeat to each queue of the session log. Set it the same on all nodes."),
		key(ServiceConf, "nodeTimeout", "6s", durations(time.Second, 10*time.Minute, false), func(c *Config) *time.Duration { return &c.Cluster.NodeTimeout },
			"Time without a heartbeat after which the other nodes declare a node dead, publish its clients' wills and take over its shared subscriptions. "+
				"At least four times nodeHeartbeatInterval. Set it the same on all nodes."),
		key(ServiceConf, "sessionHandoffTimeout", "1s", durations(100*time.Millisecond, time.Minute, false), func(c *Config) *time.Duration { return &c.Cluster.HandoffTimeout },
			"How long a CONNECT waits for the node that had the session to hand it off. Then the session is taken over by force, and QoS 1 messages may be delivered again."),
		key(ServiceConf, "finalizeUpgrade", "false", bools(), func(c *Config) *bool { return &c.Cluster.FinalizeUpgrade },
			"true: no node will be rolled back to version 04ad1fd or earlier, so nodes stop rewriting every session for such a version. "+
				"It takes effect on all nodes once none of that version runs. A new installation does not need it."),
		key(ServiceConf, "requireSendOk", "false", bools(), func(c *Config) *bool { return &c.RocketMQ.RequireSendOK },
			"true: a message that a broker has, but not as safe as its settings ask for (FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT, SLAVE_NOT_AVAILABLE), is refused to its publisher, who may send it again. false: it is acknowledged and counted."),
		key(ServiceConf, "maxPendingBytes", "64MB", sizes(8<<20, 1<<40), func(c *Config) *int64 { return &c.RocketMQ.MaxPendingBytes },
			"Memory of messages that RocketMQ has not acknowledged. At the limit publishers wait."),
		key(ServiceConf, "maxRecentBytes", "64MB", sizes(1<<20, 1<<40), func(c *Config) *int64 { return &c.RocketMQ.MaxRecentBytes },
			"Memory of the newest messages, kept for clients that were slow for a moment: they need not read them from RocketMQ again."),
		key(ServiceConf, "lmqDispatch", LMQAuto, oneOf(LMQAuto, LMQAlways, LMQNever), func(c *Config) *string { return &c.RocketMQ.LMQDispatch },
			"Whether messages go to the light queues (LMQ) that clients of Java proxies read; they are sent one by one then, not in batches. auto: while there are Java proxies on the same RocketMQ, and 3 days longer, for their clients that come here or go back."),
		key(ServiceConf, "clientRetryTopic", "off", topicNames(), func(c *Config) *string { return &c.RocketMQ.RetryTopic },
			"RocketMQ topic in which Java proxies keep what their clients have not acknowledged. A client that comes from one gets that first. Nothing is written to it.", java),
		key(ServiceConf, "maxLmqQueues", "20000", ints(1, 10_000_000), func(c *Config) *int { return &c.RocketMQ.MaxLMQs },
			"Light queues of topics and of clients that this node writes to within 3 to 6 days. Each takes a file descriptor of a broker, so clients that make up topics could stop it. Messages beyond are not in a light queue of their own."),
	}
}

func metaKeys() []Key {
	return []Key{
		key(ServiceConf, "enableMetaModule", "true", bools(), func(c *Config) *bool { return &c.Meta.Enabled },
			"Retained messages and wills, and the first topics that the name servers list (ALL_FIRST_TOPICS) are followed. false: both are refused, and nothing of them is kept; the list is not read."),
		key(ServiceConf, "willGrace", "10s", durations(0, 24*time.Hour, false), func(c *Config) *time.Duration { return &c.Meta.WillGrace },
			"Time that clients have to come back after their broker stopped, before their wills are published. It begins with the stop where other nodes run, else with the next start. 0: their wills are published at once."),
		key(ServiceConf, "retainMsgExpire", "never", milliseconds(time.Second, 3650*24*time.Hour, true), func(c *Config) *time.Duration { return &c.Meta.RetainFor },
			"How long a retained message is kept at most. The Java proxy's default is 259200000 (3 days).", java, there("259200000")),
		key(MetaConf, "maxRetainedTopicNum", "1000000", ints(1, 100_000_000), func(c *Config) *int { return &c.Meta.MaxRetained },
			"Topics with a retained message below one first level. Messages of one more are delivered, but not retained. maxRetainedBytes protects the machine.", java, there("10000"),
			differs("is a limit; messages beyond it are delivered, but not retained")),
		key(MetaConf, "maxRetainedBytes", "1GB", sizes(1<<20, 1<<50), func(c *Config) *int64 { return &c.Meta.MaxRetainedBytes },
			"Size of all retained messages together. What exceeds it is delivered, but not retained."),
	}
}

func logKeys() []Key {
	return []Key{
		key(ServiceConf, "logLevel", "info", levels(), func(c *Config) *slog.Level { return &c.Log.Level },
			"Least severe lines that are logged, to standard error.", live),
		key(ServiceConf, "otlpEndpoint", "", urls(), func(c *Config) *string { return &c.Log.TraceEndpoint },
			"Collector of OpenTelemetry that gets spans of messages which somebody follows, by OTLP over HTTP: http://localhost:4318.", secretQuery),
		key(ServiceConf, "logFormat", LogText, oneOf(LogText, LogJSON), func(c *Config) *string { return &c.Log.Format },
			"Form of a log line."),
	}
}

// javaKeys are accepted so that a conf directory of the Java proxy works as it is.
func javaKeys() []Key {
	var all []Key
	add := func(keys []Key) { all = append(all, keys...) }
	add(nothing(ConnectConf, "threads are not configured: the Go runtime uses all processors", "nettySelectorThreadNum", "nettyWorkerThreadNum"))
	add(nothing(ConnectConf, "order per publisher and topic is always kept", "order"))
	add(nothing(ConnectConf, "a message is sent again when the client reconnects, as the MQTT specification demands, and is never given up", "maxRetryTime", "retryIntervalSeconds"))
	add(nothing(ConnectConf, "a session's place in the log moves on when messages are acknowledged, never before", "sizeOfNotRollWhenAckSlow"))
	add(nothing(ConnectConf, "messages are not cached per queue: all clients share the end of the log", "queueCacheSize", "pullBatchSize", "maxTransferCountOnMessageInDisk"))
	add(nothing(ConnectConf, "nodes send each other no events", "rpcListenPort"))
	add(nothing(ConnectConf, "there is no JVM", "exportJvmInfo"))
	add(nothing(ConnectConf, "encrypted keys are not read: decrypt it once with openssl pkey", "sslServerKeyPassword"))
	add(nothing(ConnectConf, "QUIC and CoAP are not spoken", "enableQuic", "quicPort", "enableCoapConnect", "coapPort", "coapSessionTimeout"))
	add(nothing(ConnectConf, "always on", "enableSharedSubscription", "enableSubscriptionIdentifier"))
	add(nothing(ConnectConf, "enableMetaModule decides", "enableRetain"))
	add(nothing(ServiceConf, "nodes send each other no events", "eventNotifyRetryTopic", "eventNotifyRetryMaxTime", "csRpcPort"))
	add(nothing(ServiceConf, "there are no p2p queues: a session's place in the log says what it has not got", "clientP2pTopic"))
	add(nothing(ServiceConf, "there is no meta service", "metaAddr"))
	add(nothing(ServiceConf, "the Java proxy does not use it either", "authThreadNum"))
	add(nothing(ServiceConf, "there is no consumer of this kind", "threadNum", "pullBatch"))
	add(nothing(MetaConf, "there is no meta service", "selfAddress", "membersAddress", "allNodeAddress", "raftNodePort", "metaPort",
		"electionTimeoutMs", "snapshotIntervalSecs", "raftServiceName", "scanNum"))
	return all
}
