package health

import "time"

// This file is the catalog. Each kind also has a row in docs/reference/problems.md, which says
// when it is raised. Other code must not spell the names. Tests in internal check both rules.

// The reasons why a node is not ready. An Error can also carry a kind of another group.
var (
	// NotReady is for a cause that has no kind of its own.
	NotReady            = Readiness.declare(Kind{Name: "NotReady", Hint: "see any other problems in this list, and the node's log"})
	NotAcceptingClients = Readiness.declare(Kind{Name: "NotAcceptingClients", Link: "/clients"})
	NodeImpaired        = Readiness.declare(Kind{
		Name: "NodeImpaired",
		Hint: "check the network, the firewall and any RocketMQ proxy between this node and the broker",
		Link: "/storage",
	})
	// NodeStuck is what a scrape reports in place of the values that it could not read.
	NodeStuck = Readiness.declare(Kind{
		Name: "NodeStuck",
		Hint: "it is overloaded, paused or stuck; if this lasts, run rocketmqtt doctor --bundle FILE, and then restart it",
	})
)

const freeSpaceHint = "Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes."

// The problems that package metrics derives. They have the same hints as the rules for Prometheus.
var (
	StoreFailed          = Alerts.declare(Kind{Name: "StoreFailed", Hint: "Check the node's log for the cause, and fix it."})
	StoreFull            = Alerts.declare(Kind{Name: "StoreFull", Hint: freeSpaceHint})
	DiskNearlyFull       = Alerts.declare(Kind{Name: "DiskNearlyFull", Hint: freeSpaceHint})
	RocketMQUnavailable  = Alerts.declare(Kind{Name: "RocketMQUnavailable", Hint: "Run rocketmqtt doctor to find the cause."})
	ConnectionsNearLimit = Alerts.declare(Kind{
		Name: "ConnectionsNearLimit",
		Hint: "Raise maxConn and the process's open file limit.",
		Link: "/clients",
	})
	AcceptErrors = Alerts.declare(Kind{
		Name: "AcceptErrors",
		Hint: "Raise the process's open file limit (LimitNOFILE).",
		Link: "/clients",
	})
	MessagesMissed = Alerts.declare(Kind{
		Name: "MessagesMissed",
		Hint: "Raise retentionTime, or on RocketMQ the brokers' fileReservedTime, unless the node reports " + DataDamaged.Name + ".",
	})
	RocketMQBrokerFailed = Alerts.declare(Kind{
		Name: "RocketMQBrokerFailed",
		Hint: "Run rocketmqtt doctor to find the broker and the cause.",
		// By itself, the alert would outlast the outage by an hour.
		OnlyWith: []*Kind{RocketMQBrokerUnavailable, RocketMQBrokerUnreachable},
	})
	RocketMQLogWentBack = Alerts.declare(Kind{
		Name: "RocketMQLogWentBack",
		Hint: "Check the broker's disk, and that it has flushDiskType=SYNC_FLUSH and a slave.",
	})
	RocketMQMessagesExpired = Alerts.declare(Kind{
		Name: "RocketMQMessagesExpired",
		Hint: "Raise fileReservedTime, or give the brokers more disk space.",
	})
	RocketMQMessagesUnreadable = Alerts.declare(Kind{
		Name: "RocketMQMessagesUnreadable",
		Hint: "Check the node's log for the queue and the offset.",
	})
)

// The problems of RocketMQ's name servers, brokers and access control.
var (
	RocketMQNameServersDown = RocketMQ.declare(Kind{
		Name:     "RocketMQNameServersDown",
		Hint:     "check NAMESRV_ADDR, and that the name servers are running and reachable from this host",
		Warning:  "no RocketMQ name server is responding",
		Resolved: "a RocketMQ name server is responding again",
	})
	RocketMQHasNoBroker = RocketMQ.declare(Kind{
		Name:     "RocketMQHasNoBroker",
		Hint:     "start the brokers with these name servers in their namesrvAddr",
		Warning:  "no broker is registered with the RocketMQ name servers",
		Resolved: "a broker is registered with the RocketMQ name servers",
	})
	RocketMQBrokerUnreachable = RocketMQ.declare(Kind{
		Name:     "RocketMQBrokerUnreachable",
		Hint:     "check that it is running; if it is, set brokerIP1 in its broker.conf to an address that is reachable from this host",
		Warning:  "a broker cannot be reached at its registered address",
		Resolved: "the broker can be reached again",
	})
	RocketMQBrokerUnavailable = RocketMQ.declare(Kind{
		Name: "RocketMQBrokerUnavailable",
		Hint: "check that it is running, reachable and writable; if it is lost permanently, see replacedBrokers",
	})
	RocketMQBrokerDrained = RocketMQ.declare(Kind{Name: "RocketMQBrokerDrained"})
	RocketMQDiskFull      = RocketMQ.declare(Kind{
		Name:     "RocketMQDiskFull",
		Hint:     "free up space on the broker's store disk, or lower its fileReservedTime",
		Warning:  "a broker is rejecting messages because its disk is full",
		Resolved: "the broker is accepting messages again",
		// Nodes write every second, so a full disk keeps being reported.
		TTL: 5 * time.Second,
	})
	RocketMQLessDurable = RocketMQ.declare(Kind{
		Name:     "RocketMQLessDurable",
		Hint:     "check its disk, and that its slave is running; until then, a write can take its slaveTimeout or syncFlushTimeout",
		Warning:  "a broker is not flushing or replicating messages in time",
		Resolved: "the broker is flushing and replicating in time again",
		// This covers the slowest write, whose response is the next observation.
		TTL: 16 * time.Second,
	})
	RocketMQMessagesStranded = RocketMQ.declare(Kind{
		Name:     "RocketMQMessagesStranded",
		Hint:     "create the topic that the log names on that broker, with mqadmin updateTopic and this number of queues",
		Warning:  "a broker has messages in queues that it does not serve",
		Resolved: "the broker is serving all of its queues again",
		// This outlasts a retry that is late, or that fails for another reason.
		TTL: 30 * time.Second,
	})
	RocketMQClockSkewed = RocketMQ.declare(Kind{
		Name:     "RocketMQClockSkewed",
		Hint:     "synchronize both with NTP, because message expiry, wills and sessions depend on these clocks",
		Warning:  "the clock of a broker differs from this node's clock",
		Resolved: "the broker's clock agrees with this node's clock again",
	})
	RocketMQPermissionMissing = RocketMQ.declare(Kind{
		Name:    "RocketMQPermissionMissing",
		Warning: "the account lacks a permission in RocketMQ",
		// A denied request may be repeated only after several minutes.
		TTL: 10 * time.Minute,
	})
	RocketMQAccountRejected = RocketMQ.declare(Kind{
		Name:    "RocketMQAccountRejected",
		Hint:    "check rocketmqAccessKey and rocketmqSecretKey, and that the brokers have this account",
		Warning: "RocketMQ does not accept the account",
		// Every request fails, including the periodic ones.
		TTL: 30 * time.Second,
	})
	RocketMQTopicRefused = RocketMQ.declare(Kind{
		Name: "RocketMQTopicRefused",
		Hint: "if the topic that the log names is meant for devices, add it to staticFirstTopics on all nodes and reload them; " +
			"subscriptions and their backlogs are kept until then",
		Warning:  "a client has named a RocketMQ topic that does not belong to MQTT",
		Resolved: "the RocketMQ topic is no longer being refused",
		// A device may try again only after several minutes.
		TTL: 10 * time.Minute,
	})
	RocketMQTopicNotNormal = RocketMQ.declare(Kind{
		Name: "RocketMQTopicNotNormal",
		Hint: "devices publish normal messages to it, so move them to another first-level topic; " +
			"changing the topic's type would break the applications that send messages of that type",
		Warning:  "a RocketMQ topic is not configured for normal messages",
		Resolved: "the topic is now configured for normal messages",
	})
)

// The problems of the node's machine.
var (
	MemoryShort = Memory.declare(Kind{
		Name: "MemoryShort",
		Hint: "raise memoryLimit or the container's limit, or spread the clients over more nodes",
	})
	AddressUnavailable = Ports.declare(Kind{
		Name:     "AddressUnavailable",
		Hint:     "the broker keeps trying; if the address is wrong, correct it and restart",
		Warning:  "waiting for an address to listen on",
		Resolved: "the address has become available",
	})
	OpenFileLimitLow = Ports.declare(Kind{
		Name: "OpenFileLimitLow",
		Hint: "raise the open file limit (ulimit -n, or LimitNOFILE in systemd)",
	})
	SlowDisk = Disk.declare(Kind{
		Name: "SlowDisk",
		Hint: "check the kernel log for I/O errors, stop other heavy users of the disk, or move dataDir to a faster disk",
	})
	// SystemLogLagging is not in the group RocketMQ, whose problems are listed as the causes of an
	// outage.
	SystemLogLagging = Disk.declare(Kind{
		Name: "SystemLogLagging",
		Hint: "give this node more CPU or a faster dataDir, or reduce the cluster's rate of retained publishes, " +
			"reconnects and QoS 2 messages; more nodes do not help, because each reads the whole log",
	})
	DataDamaged = Damage.declare(Kind{Name: "DataDamaged"})
)

// The problems of the configuration, and of the files and URLs that it refers to.
var (
	FileNotReloaded = Reloads.declare(Kind{
		Name: "FileNotReloaded",
		Hint: "fix the file and it will be reloaded; the node would not start with it",

		PrivateCause: true,
	})
	RestartRequired = Reloads.declare(Kind{Name: "RestartRequired", Hint: "restart the node"})

	CertificateExpiring    = Certificates.declare(Kind{Name: "CertificateExpiring"})
	CertificateExpired     = Certificates.declare(Kind{Name: "CertificateExpired"})
	CertificateNotYetValid = Certificates.declare(Kind{
		Name: "CertificateNotYetValid",
		Hint: "check this machine's clock; if it is right, use the previous certificate until then",
	})

	TokenKeysUnavailable = Configuration.declare(Kind{
		Name: "TokenKeysUnavailable",
		Hint: "check the URL and the provider; until a fetch succeeds, keys that the provider has withdrawn remain valid",
	})
	ConfigurationNotReloaded = Configuration.declare(Kind{
		Name: "ConfigurationNotReloaded",
		Hint: "fix it and send SIGHUP again, because the node would not start with it",

		PrivateCause: true,
	})
	MosquittoDatabaseChanged = Configuration.declare(Kind{
		Name: "MosquittoDatabaseChanged",
		Hint: "stop mosquitto; to continue with its sessions and messages, stop this broker, move dataDir away and start again; " +
			"to keep this broker's, move the file away, after rocketmqtt import has added the sessions and topics that are missing",
	})
	SettingsDiffer = Configuration.declare(Kind{
		Name: "SettingsDiffer",
		Hint: "give the nodes the same value or ACL rules, and reload or restart the ones that you change; see docs/rocketmq/nodes.md",
	})
)

// The problems of bridges and webhooks.
var (
	BridgeDown    = Bridges.declare(Kind{Name: "BridgeDown"})
	BridgeStalled = Bridges.declare(Kind{Name: "BridgeStalled", Hint: "check the remote broker's limits, permissions and disk"})
	BridgeRemoved = Bridges.declare(Kind{Name: "BridgeRemoved", Link: "/clients"})
	BridgeBlocked = Bridges.declare(Kind{
		Name: "BridgeBlocked",
		Hint: "fix the store; the remote broker keeps QoS 1 and 2 messages meanwhile",
	})
	BridgeMessagesSetAside    = Bridges.declare(Kind{Name: "BridgeMessagesSetAside"})
	BridgeSubscriptionRefused = Bridges.declare(Kind{
		Name: "BridgeSubscriptionRefused",
		Hint: "check its permissions on the remote broker",
	})
	BridgeDroppedMessages = Bridges.declare(Kind{
		Name: "BridgeDroppedMessages",
		Hint: "the log names the topic; see docs/guides/bridges.md",
	})
	WebhookRejectsMessages = Bridges.declare(Kind{
		Name: "WebhookRejectsMessages",
		Hint: "the cause is probably not in the messages; check the server's secret, clock and log",
	})
)

const usersWarning = "the list of users needs attention"

// The problems of the list of users.
var (
	UsersUnavailable = Users.declare(Kind{Name: "UsersUnavailable", Warning: usersWarning})
	UsersStale       = Users.declare(Kind{Name: "UsersStale", Warning: usersWarning})
	UsersNotSaved    = Users.declare(Kind{Name: "UsersNotSaved", Warning: usersWarning, WarnOnce: true})
	UsersNotAccepted = Users.declare(Kind{Name: "UsersNotAccepted", Warning: usersWarning})
)

// The problems of clients and their messages. Most link to the client or the events in question.
var (
	ConnectsRefused = Clients.declare(Kind{
		Name: "ConnectsRefused",
		Hint: "look up the reason in docs/reference/log-messages.md",
	})
	PublishesRefused = Clients.declare(Kind{
		Name: "PublishesRefused",
		Hint: "check the rule or limit that refuses the topic (rocketmqtt explain TOPIC)",
	})
	SubscriptionsRefused = Clients.declare(Kind{
		Name: "SubscriptionsRefused",
		Hint: "the events show the rule or limit; see docs/guides/permissions.md",
	})
	ShortConnections = Clients.declare(Kind{
		Name: "ShortConnections",
		Hint: "if this is one client, find out why it keeps reconnecting, and give it a fixed client ID; " +
			"if several devices share the address, make them send DISCONNECT before they sleep",
	})
	BacklogExpiring   = Clients.declare(Kind{Name: "BacklogExpiring", Link: "/storage"})
	Flapping          = Clients.declare(Kind{Name: "Flapping"})
	SubscriberStalled = Clients.declare(Kind{Name: "SubscriberStalled"})
	GrowingLag        = Clients.declare(Kind{Name: "GrowingLag"})
	BridgeLagging     = Clients.declare(Kind{Name: "BridgeLagging"})
	MessagesWaiting   = Clients.declare(Kind{Name: "MessagesWaiting", Link: "/storage"})
	MessagesDropped   = Clients.declare(Kind{Name: "MessagesDropped", Link: "/activity?what=not+sent"})
	GroupUnattended   = Clients.declare(Kind{
		Name: "GroupUnattended",
		Hint: "start its workers; if it is no longer needed, delete the sessions of the members that rocketmqtt groups lists, " +
			"which discards the backlog",
		Link: "/groups",
	})
)
