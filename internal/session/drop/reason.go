package drop

// Reason says why a recipient does not get a message.
type Reason uint8

// The reasons. docs/reference/metrics.md and docs/guides/bridges.md list their counters.
const (
	Full       Reason = iota
	Expired           // [MQTT-3.3.2-5]
	TooLarge          // [MQTT-3.1.2-25]
	SharedGone        // [MQTT-4.8.2-5]
	NotRetained
	QueueLimit
	NoReader
	Unprintable
	Denied
	DeniedByServer
	// Deleted is counted in log offsets. They include messages on other topics, so the count is not
	// the number of lost messages.
	Deleted
	// NoSpace is for the pending messages that the embedded store deletes, and for wills.
	NoSpace
	// SessionExpired and SessionReplaced are for the backlog of a session that has ended. Their
	// counts are minimums, because only a limited part of each backlog is read.
	SessionExpired
	SessionReplaced
	BridgeOffline
	BridgeExpired
	BridgeTooLarge
	BridgeRefused
	BridgeUnmapped
	BridgeIncoming
	BridgeRemoved
	// Reasons is the number of reasons.
	Reasons
)

var texts = [Reasons]struct{ field, text, remedy string }{
	Full: {
		"connection full", "the client is reading too slowly, so the QoS 0 message was dropped",
		"publish and subscribe with QoS 1, so that messages wait",
	},
	Expired: {
		"expired", "the message has expired", "publish with a longer Message Expiry Interval, or raise maxMessageExpiry if it is set",
	},
	TooLarge: {
		"too large for the client", "the message exceeds the client's Maximum Packet Size",
		"raise the client's Maximum Packet Size, or publish smaller messages",
	},
	SharedGone: {
		"shared subscriber gone", "a member's session ended during a QoS 2 delivery",
		"give the members of shared subscriptions persistent sessions",
	},
	NotRetained: {
		"not retained", "the message was delivered but not retained, and any older value was cleared",
		"make room for it; rocketmqtt status and the log say whether the disk or a limit of retained messages is full",
	},
	QueueLimit: {"maxQueuedMessages", "too many messages were queued while the client was offline", "raise maxQueuedMessages"},
	NoReader: {
		"no member may read", "no member of the shared subscription may read the topic",
		"allow a member to read the topic, or narrow the group's filter",
	},
	Unprintable:    {"control characters", "the topic contains control characters", "set allowControlCharacters=true"},
	Denied:         {"", "the client's permissions do not let it read the topic", "allow the client to read the topic"},
	DeniedByServer: {"", "the authorization server does not let the client read the topic", "allow it on the server at httpAclUrl"},
	Deleted: {
		"", "the store deleted part of the log before it was read, or found it damaged",
		"raise retentionBytes or free up disk space; on RocketMQ, raise fileReservedTime",
	},
	NoSpace: {"", "the message was deleted for lack of disk space", "raise retentionBytes, or free up disk space"},
	SessionExpired: {
		"session expired", "the session expired",
		"publish again what the client still needs; to keep sessions longer, raise maxSessionExpiry or the Session Expiry Interval",
	},
	SessionReplaced: {
		"session replaced", "another user replaced the session",
		"publish again what the client still needs, and give each user its own client IDs",
	},
	BridgeOffline:  {"", "the bridge was not connected", "forward with QoS 1 and a persistent local session"},
	BridgeExpired:  {"", "the message expired while the bridge held it", "publish with a longer Message Expiry Interval"},
	BridgeTooLarge: {"", "the message exceeds the bridge's packet size limit", "raise the limit, or publish smaller messages"},
	BridgeRefused:  {"", "the remote broker refused the message", "check the bridge's permissions on the remote broker"},
	BridgeUnmapped: {"", "no topic rule maps the message to a valid topic", "check the bridge's topic rules"},
	BridgeIncoming: {"", "this broker cannot accept the message from the remote broker", "see the reason in the log"},
	BridgeRemoved: {
		"removed bridge", "the bridge or webhook is no longer configured, and the store needed the space",
		"configure it again, which after a rename repeats what the new name has sent, or delete its session",
	},
}

// String describes the reason to an operator.
func (r Reason) String() string { return texts[r].text }

// Remedy says how to avoid such drops.
func (r Reason) Remedy() string { return texts[r].remedy }

// LogField returns the field that counts the reason in the periodic warning. It is empty if the
// reason is routine, or is reported elsewhere.
func (r Reason) LogField() string { return texts[r].field }
