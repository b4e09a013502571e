package metrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// put emits one series of a family, with one label value for each of the family's labels.
type put func(value int64, labels ...string)

// family declares one metric. Where a value calls for action, the help text says what to do.
type family struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	values     func(*Sources, put)
	histogram  func(*local.Stats) local.Histogram // set instead of values for a histogram
}

const (
	counter = prometheus.CounterValue
	gauge   = prometheus.GaugeValue
)

// single returns a family with one series and no labels.
func single(kind prometheus.ValueType, name string, value func(*Sources) int64, help string) family {
	return family{name: name, help: help, kind: kind, values: func(s *Sources, p put) { p(value(s)) }}
}

// labeled returns a family with one label.
func labeled(kind prometheus.ValueType, name, label string, values func(*Sources, put), help string) family {
	return family{name: name, help: help, kind: kind, labels: []string{label}, values: values}
}

// embedded returns a family that exists only when the broker uses the embedded log.
func embedded(kind prometheus.ValueType, name string, value func(*local.Stats) int64, help string) family {
	return family{name: name, help: help, kind: kind, values: func(s *Sources, p put) {
		if s.Store != nil {
			p(value(s.Store))
		}
	}}
}

// embeddedHistogram is like embedded, for a histogram.
func embeddedHistogram(name string, h func(*local.Stats) local.Histogram, help string) family {
	return family{name: name, help: help, histogram: h}
}

// byQoS emits one series for each QoS level.
func byQoS(of func(*Sources) *[3]atomic.Int64) func(*Sources, put) {
	return func(s *Sources, p put) {
		n := of(s)
		p(n[0].Load(), "0")
		p(n[1].Load(), "1")
		p(n[2].Load(), "2")
	}
}

func byPacket(of func(*Sources) *[4]atomic.Int64) func(*Sources, put) {
	return func(s *Sources, p put) {
		n := of(s)
		p(n[0].Load(), "puback")
		p(n[mqtt.PUBREC-mqtt.PUBACK].Load(), "pubrec")
		p(n[mqtt.PUBREL-mqtt.PUBACK].Load(), "pubrel")
		p(n[mqtt.PUBCOMP-mqtt.PUBACK].Load(), "pubcomp")
	}
}

func boolValue(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// families returns all of the broker's own metrics, in the order of docs/reference/metrics.md.
func families() []family {
	var all []family
	for _, group := range [][]family{
		nodeHealth(), connections(), sessions(), messages(), delayedMessages(), clientEvents(), bridges(), topicTree(), logging(),
		catchUp(), sharedGroups(), storeLog(), storeDisk(),
		rocketmqSending(), rocketmqReading(), rocketmqSessions(), rocketmqRetained(), rocketmqCluster(), rocketmqNodes(),
	} {
		all = append(all, group...)
	}
	return all
}

func connections() []family {
	return []family{
		single(gauge, "connections_open", func(s *Sources) int64 { return int64(s.Server.Open) },
			"Number of open network connections, including those that have not sent CONNECT yet."),
		single(gauge, "connections_limit", func(s *Sources) int64 { return int64(s.Server.Limit) },
			"The connection limit: maxConn, or less if the process's open file limit is too low. "+
				"If connections_open approaches it, raise both maxConn and the open file limit."),
		single(counter, "connections_accepted_total", func(s *Sources) int64 { return int64(s.Server.Accepted) },
			"Number of network connections accepted, including those that were then refused because of the connection limit."),
		single(counter, "connects_total", func(s *Sources) int64 { return s.Sessions.Connects.Load() },
			"Number of CONNECT packets accepted. An unexpectedly high rate means that clients are losing their connections. "+
				"See connections_closed_total and the log."),
		labeled(counter, "connections_refused_total", "reason", func(s *Sources, p put) {
			p(int64(s.Server.Refused), "limit")
			p(int64(s.Server.Handshakes), "handshake")
			p(s.Sessions.Refused[session.RefusedLogin].Load(), "login")
			p(s.Sessions.Refused[session.RefusedProtocol].Load(), "protocol")
			p(s.Sessions.Refused[session.RefusedQuota].Load(), "quota")
			p(s.Sessions.Refused[session.RefusedUnsupported].Load(), "unsupported")
			p(s.Sessions.Refused[session.RefusedUnavailable].Load(), "unavailable")
		}, "Number of connections refused. limit: maxConn was reached. handshake: the TLS, WebSocket or QUIC handshake failed. "+
			"login: wrong credentials, not authorized, or a will that a Go program refused. protocol: no valid CONNECT. "+
			"quota: maxSessions or a limit per address or user was reached, or the disk is full. "+
			"unsupported: the client requires a feature that this broker "+
			"lacks. unavailable: the node is busy or shutting down, or its store is not responding."),
		labeled(counter, "logins_total", "login", func(s *Sources, p put) {
			p(s.Logins.File.Load(), "file")
			p(s.Logins.Users.Load(), "users")
			p(s.Logins.Token.Load(), "jwt")
			p(s.Logins.HTTP.Load(), "http")
			p(s.Logins.Certificate.Load(), "certificate")
			p(s.Logins.Signature.Load(), "signature")
			p(s.Logins.Anonymous.Load(), "anonymous")
		}, "Number of successful authentications, by method (see the login setting), with password counted as file. "+
			"Failures are counted in connections_refused_total."),
		single(counter, "logins_unavailable_total", func(s *Sources) int64 { return s.Logins.Unavailable.Load() },
			"Number of clients that were refused temporarily because the list of users or the server at httpLoginUrl or jwtKeysUrl "+
				"was unavailable. The log has the cause."),
		single(counter, "logins_busy_total", func(s *Sources) int64 { return s.Logins.Busy.Load() },
			"Number of clients that were disconnected because too many password checks or login requests were in progress. "+
				"If this keeps growing, use cheaper password hashes (see docs/guides/limits.md)."),
		single(gauge, "bans", func(s *Sources) int64 { return s.Bans },
			"Number of active bans, including automatic ones. The limit is 100,000. "+
				"Connections refused because of a ban are counted in connections_refused_total with reason=login."),
		labeled(counter, "permissions_asked_total", "answer", func(s *Sources, p put) {
			p(s.Permissions.Allowed.Load(), "allow")
			p(s.Permissions.Denied.Load(), "deny")
			p(s.Permissions.Ignored.Load(), "ignore")
			p(s.Permissions.Failed.Load(), "unavailable")
		}, "Number of requests to the httpAclUrl server, excluding those answered from httpAclCache. "+
			"unavailable: the server timed out or sent an invalid response, so the publish or subscription was refused. "+
			"The log has the cause."),
		labeled(counter, "connections_closed_total", "reason", func(s *Sources, p put) {
			p(int64(s.Server.Slow), "slow")
			p(int64(s.Server.Timeouts), "timeout")
			p(s.Sessions.ProtocolErrors.Load(), "protocol")
			p(s.Sessions.TakenOver.Load(), "taken_over")
		}, "Number of connections closed by the broker. slow: the client did not read the data sent to it. "+
			"timeout: the client sent no CONNECT, left a packet incomplete, or exceeded its keep-alive. "+
			"protocol: a protocol violation; see the log. taken_over: another connection used the same client ID; if this keeps "+
			"growing, clients share an ID, or reconnect before their previous connection has closed."),
		single(counter, "accept_errors_total", func(s *Sources) int64 { return int64(s.Server.AcceptErrs) },
			"Number of times the operating system failed to accept a connection. "+
				"Raise the process's open file limit (ulimit -n, LimitNOFILE)."),
		single(counter, "network_received_bytes_total", func(s *Sources) int64 { return int64(s.Server.BytesIn) },
			"Total size of the MQTT packets received, excluding TLS and WebSocket framing."),
		single(counter, "network_sent_bytes_total", func(s *Sources) int64 { return int64(s.Server.BytesOut) },
			"Total size of the MQTT packets sent, excluding TLS and WebSocket framing."),
		single(counter, "network_received_packets_total", func(s *Sources) int64 { return int64(s.Server.PacketsIn) },
			"Number of MQTT packets received, of all types."),
		single(counter, "network_sent_packets_total", func(s *Sources) int64 { return int64(s.Server.PacketsOut) },
			"Number of MQTT packets sent, of all types."),
		single(gauge, "memory_pressure", func(s *Sources) int64 { return s.MemoryPressure },
			"What the node does to stay within memoryLimit: 0 is nothing, 1 shrinks caches, 2 also slows down publishers, "+
				"and 3 also refuses new connections and subscriptions."),
		single(gauge, "output_queue_bytes", func(s *Sources) int64 { return s.Server.Queued },
			"Memory used by data waiting to be written to clients. If it stays high, "+
				"clients or their networks are too slow for their subscriptions."),
		single(gauge, "input_buffer_bytes", func(s *Sources) int64 { return s.Server.Partial },
			"Memory used by data that was read from clients but not yet processed."),
		single(counter, "packets_discarded_total", func(s *Sources) int64 { return int64(s.Server.Dropped) },
			"Number of packets discarded because their connection was closing. "+
				"Any QoS 1 and 2 messages among them are resent when the client reconnects."),
	}
}

func sessions() []family {
	return []family{
		single(gauge, "sessions_connected", func(s *Sources) int64 { return int64(s.Clients.Connected) },
			"Number of sessions with a connected client."),
		single(gauge, "sessions_stored", func(s *Sources) int64 { return s.StoredSessions },
			"Number of persistent sessions, whether connected or not. On RocketMQ, every node reports the cluster's total. "+
				"New ones are refused once maxSessions is reached. In that case, raise maxSessions or delete offline sessions."),
		single(gauge, "sessions_offline", func(s *Sources) int64 { return s.OfflineSessions },
			"Number of persistent sessions whose client is not connected. On RocketMQ, every node reports the cluster's total."),
		single(gauge, "subscriptions", func(s *Sources) int64 { return int64(s.Clients.Subscriptions) },
			"Number of subscriptions that belong to connected sessions."),
		single(gauge, "shared_subscriptions", func(s *Sources) int64 { return int64(s.Clients.Groups) },
			"Number of shared subscription groups, including those whose members are all offline."),
		single(gauge, "filters", func(s *Sources) int64 { return s.Filters },
			"Number of distinct topic filters among all subscriptions and groups."),
	}
}

func messages() []family {
	return []family{
		labeled(counter, "messages_received_total", "qos", byQoS(func(s *Sources) *[3]atomic.Int64 { return &s.Sessions.In.Messages }),
			"Number of PUBLISH packets received, including duplicates and refused ones."),
		labeled(counter, "messages_sent_total", "qos", byQoS(func(s *Sources) *[3]atomic.Int64 { return &s.Sessions.Out.Messages }),
			"Number of PUBLISH packets sent, including redeliveries."),
		labeled(counter, "payload_received_bytes_total", "qos", byQoS(func(s *Sources) *[3]atomic.Int64 { return &s.Sessions.In.Bytes }),
			"Number of payload bytes in the messages counted by messages_received_total."),
		labeled(counter, "payload_sent_bytes_total", "qos", byQoS(func(s *Sources) *[3]atomic.Int64 { return &s.Sessions.Out.Bytes }),
			"Number of payload bytes in the messages counted by messages_sent_total."),
		labeled(counter, "acks_received_total", "packet", byPacket(func(s *Sources) *[4]atomic.Int64 { return &s.Sessions.In.Acks }),
			"Number of acknowledgments received: puback, pubrec and pubcomp from subscribers, and pubrel from publishers."),
		labeled(counter, "acks_sent_total", "packet", byPacket(func(s *Sources) *[4]atomic.Int64 { return &s.Sessions.Out.Acks }),
			"Number of acknowledgments sent: puback, pubrec and pubcomp to publishers, and pubrel to subscribers."),
		labeled(gauge, "inflight_messages", "direction", func(s *Sources, p put) {
			p(int64(s.Clients.Receiving), "in")
			p(int64(s.Clients.Sending), "out")
		}, "Number of QoS 1 and 2 messages in flight on connected sessions. "+
			"in: waiting for the broker's acknowledgment; a high value means a slow disk (see store_append_seconds) or slow "+
			"RocketMQ brokers. out: waiting for a client's acknowledgment."),
		labeled(counter, "messages_dropped_total", "reason", func(s *Sources, p put) {
			p(s.Sessions.Dropped.Count(drop.Full), "full")
			p(s.Sessions.Dropped.Count(drop.Expired), "expired")
			p(s.Sessions.Dropped.Count(drop.TooLarge), "too_large")
			p(s.Sessions.Dropped.Count(drop.SharedGone), "shared_gone")
			p(s.Sessions.Dropped.Count(drop.NotRetained), "not_retained")
			p(s.Sessions.Dropped.Count(drop.QueueLimit), "queue_limit")
			p(s.Sessions.Dropped.Count(drop.NoReader), "no_reader")
			p(s.Sessions.Dropped.Count(drop.Unprintable), "unprintable")
			p(s.Sessions.Dropped.Count(drop.Denied)+s.Sessions.Dropped.Count(drop.DeniedByServer), "denied")
			p(s.Sessions.Dropped.Count(drop.NoSpace)+s.Sessions.Dropped.Count(drop.BridgeRemoved), "deleted")
			p(s.Sessions.Dropped.Count(drop.SessionExpired), "session_expired")
			p(s.Sessions.Dropped.Count(drop.SessionReplaced), "session_replaced")
		}, "Number of messages dropped, counted once per recipient. full: a QoS 0 message for a slow client whose backlog "+
			"reached highWater. expired: the message expired. too_large: above the client's Maximum Packet Size. "+
			"shared_gone: a QoS 2 message was assigned to a shared subscription member, and that member's session ended. "+
			"not_retained: delivered, and the old value cleared; see quota in publishes_refused_total. "+
			"queue_limit: maxQueuedMessages was exceeded. "+
			"no_reader: no member of a shared subscription may read the topic. unprintable: see allowControlCharacters. "+
			"denied: the client may not read the topic, which is routine if its filter is wider than its permissions. "+
			"deleted: the embedded store had no space for a pending message (see store_pending_deleted_total), a will, "+
			"or a message that a bridge or webhook collected after its removal. "+
			"session_expired, session_replaced: pending when a session expired or another user replaced it; "+
			"a minimum, because at most 10,000 are counted per session."),
		single(counter, "publishes_held_back_total", func(s *Sources) int64 { return s.Sessions.Throttled.Load() },
			"Number of publishes that were throttled because their client exceeded maxPublishRate or maxPublishBytes."),
		labeled(counter, "publishes_refused_total", "reason", func(s *Sources, p put) {
			p(s.Sessions.Rejected[session.RejectedTopic].Load(), "topic")
			p(s.Sessions.Rejected[session.RejectedDenied].Load(), "denied")
			p(s.Sessions.Rejected[session.RejectedRetain].Load(), "retain")
			p(s.Sessions.Rejected[session.RejectedFull].Load(), "full")
			p(s.Sessions.Rejected[session.RejectedLarge].Load(), "too_large")
			p(s.Sessions.Rejected[session.RejectedQuota].Load(), "quota")
			p(s.Sessions.Rejected[session.RejectedFailed].Load(), "failed")
			p(s.Sessions.Rejected[session.RejectedThrottled].Load(), "throttled")
			p(s.Sessions.Rejected[session.RejectedDelayed].Load(), "delayed_limit")
			p(s.Sessions.Rejected[session.RejectedInvalid].Load(), "invalid")
		}, "Number of publishes refused. The publisher is notified unless noted otherwise. "+
			"topic: no client may publish to the topic. denied: this client lacks permission (see docs/guides/permissions.md); MQTT 3 "+
			"clients are not notified. retain: retained messages are disabled (enableMetaModule=false). "+
			"full: the store is full; free up disk space or lower the retention. "+
			"too_large: above maxPayloadSize, the packet limit or the store's size limit; "+
			"MQTT 3 clients may not be notified. "+
			"quota: no room to retain; see maxRetainedTopicNum and maxRetainedBytes. "+
			"delayed_limit: maxDelayedMessages or maxDelayedBytes was reached. "+
			"invalid: a Go program's Validate refused the content; MQTT 3 clients may not be notified. "+
			"failed: the store failed or is closed, RocketMQ did not accept the message within queueFailover, or the authorization "+
			"server or a Go function did not decide. "+
			"throttled: the connection closed while the client was throttled by maxPublishRate or maxPublishBytes; the publisher "+
			"is not notified."),
	}
}

func clientEvents() []family {
	return []family{
		labeled(counter, "client_events_total", "result", func(s *Sources, p put) {
			if e := s.Events; e != nil {
				p(e.Stored.Load(), "stored")
				p(e.Full.Load(), "dropped_full")
				p(e.Refused.Load(), "dropped_refused")
			}
		}, "Number of client event messages. The metric exists only if clientEventTopic is set. stored: written to the store. "+
			"dropped_full: events occurred faster than the store accepted them. dropped_refused: the store refused them; see the log."),
	}
}

func topicTree() []family {
	return []family{
		single(gauge, "topic_tree_topics", func(s *Sources) int64 { return s.TopicTree.Topics },
			"Number of topics in the console's topic tree."),
		single(gauge, "topic_tree_bytes", func(s *Sources) int64 { return s.TopicTree.Bytes },
			"Memory that the topic tree uses. The limit is maxTopicTreeBytes."),
		single(counter, "topic_tree_evictions_total", func(s *Sources) int64 { return s.TopicTree.Evicted },
			"Number of times that a topic was removed from the full topic tree. Delivery is not affected. "+
				"Raise maxTopicTreeBytes to keep more topics."),
	}
}

func logging() []family {
	return []family{
		single(counter, "log_lines_dropped_total", func(s *Sources) int64 { return s.LogDropped },
			"Number of log lines dropped because the program that reads the log has stalled or exited. "+
				"Check where the process's standard error goes."),
	}
}

func catchUp() []family {
	return []family{
		single(gauge, "catching_up_sessions", func(s *Sources) int64 { return int64(s.Clients.Behind) },
			"Number of connected sessions and shared subscription groups that are catching up from the log, "+
				"because they reconnected or receive more slowly than messages are published."),
		single(gauge, "catch_up_lag_offsets", func(s *Sources) int64 { return s.Clients.MaxLag },
			"The largest lag among the sessions and groups that are catching up, in log records, "+
				"including records of other topics. If it keeps growing, messages will be deleted before the lagging client "+
				"reads them. Spread the load with a shared subscription, or raise retentionTime (on RocketMQ, "+
				"the brokers' fileReservedTime)."),
		single(counter, "catch_ups_total", func(s *Sources) int64 { return s.Sessions.Lagging.Load() },
			"Number of times a session or shared subscription group could not keep up and switched from live delivery to catch-up."),
		single(gauge, "catch_up_bytes", func(s *Sources) int64 { return s.CatchUpBytes },
			"Total size of the large payloads that were read from the log and are waiting for slow clients. Limited by maxCatchUpBytes."),
		single(counter, "catch_up_waits_total", func(s *Sources) int64 { return s.Sessions.BudgetWaits.Load() },
			"Number of times a session had to delay a large message because maxCatchUpBytes was reached."),
		single(counter, "missed_offsets_total", func(s *Sources) int64 { return s.Sessions.Dropped.Count(drop.Deleted) },
			"Number of log records that were deleted or damaged before a session read them, including records of other topics. "+
				"If this grows without damage, either clients are staying offline for longer than retentionTime (on RocketMQ, "+
				"the brokers' fileReservedTime), or retentionBytes is too small."),
	}
}

func storeLog() []family {
	return []family{
		embeddedHistogram("store_append_seconds", func(s *local.Stats) local.Histogram { return s.Appends },
			"Time from a batch's first append until its publishers are notified. "+
				"This is how long a publisher waits for PUBACK. There is one observation per batch."),
		embeddedHistogram("store_sync_seconds", func(s *local.Stats) local.Histogram { return s.Syncs },
			"Duration of one log sync (fdatasync). A high value means a slow or shared disk. A publisher waits for one or two syncs."),
		embeddedHistogram("store_batch_records", func(s *local.Stats) local.Histogram { return s.Batches },
			"Number of records made durable by one write and sync."),
		embedded(counter, "store_written_bytes_total", func(s *local.Stats) int64 { return s.Written },
			"Total size of the records written to the log, including both messages and session changes."),
		embedded(counter, "store_append_waits_total", func(s *local.Stats) int64 { return s.Waits },
			"Number of times an append waited because the current batch was full, which means that publishers are faster than the disk."),
		embedded(gauge, "store_first_offset", func(s *local.Stats) int64 { return s.First },
			"Offset of the oldest record in the log's segment files."),
		embedded(gauge, "store_next_offset", func(s *local.Stats) int64 { return s.Next },
			"Offset of the next record. It increases by one for each record that is written."),
		embedded(gauge, "store_segments", func(s *local.Stats) int64 { return int64(s.Segments) },
			"Number of segment files in the log."),
		embedded(gauge, "store_log_bytes", func(s *local.Stats) int64 { return s.LogBytes },
			"Size of the log. Limited by retentionBytes and retentionTime."),
		embedded(gauge, "store_oldest_segment_timestamp_seconds", func(s *local.Stats) int64 { return s.Oldest.Unix() },
			"Creation time of the oldest segment. If store_first_offset is above 0, older segments have been deleted."),
		embedded(counter, "store_retention_segments_total", func(s *local.Stats) int64 { return s.Dropped },
			"Number of segments deleted by retention."),
		embedded(counter, "store_retention_bytes_total", func(s *local.Stats) int64 { return s.DroppedBytes },
			"Total size of the segments deleted by retention."),
		embedded(counter, "store_early_segments_total", func(s *local.Stats) int64 { return s.Freed },
			"Number of segments deleted before retentionTime, because the disk was nearly full or the log exceeded "+
				"retentionBytes. Messages that were pending for a session were kept."),
		embedded(gauge, "store_kept_messages", func(s *local.Stats) int64 { return s.Kept },
			"Number of messages that are kept after their segment was deleted, because they are still pending for a session."),
		embedded(gauge, "store_kept_bytes", func(s *local.Stats) int64 { return s.KeptBytes },
			"Total size of the messages counted by store_kept_messages."),
		embedded(counter, "store_pending_deleted_total", func(s *local.Stats) int64 { return s.Lost },
			"Number of messages that were deleted while pending for a session. "+
				"Either the log exceeded retentionBytes, or the disk was nearly full and the messages were older than retentionTime."),
		embedded(counter, "store_unqueued_messages_total", func(s *local.Stats) int64 { return s.NotQueued },
			"Number of QoS 0 messages of queueQos0 that reached only connected subscribers, because there was no space to store them."),
		embedded(counter, "store_damaged_records_total", func(s *local.Stats) int64 { return s.Damaged },
			"Number of records that were lost to damage in the data directory, including those of a repair at startup. "+
				"A damaged part whose number of records is unknown counts as one."),
		embedded(gauge, "store_index_bytes", func(s *local.Stats) int64 { return s.IndexBytes },
			"Size of the topic index on disk."),
		embedded(counter, "store_index_backfilled_offsets_total", func(s *local.Stats) int64 { return s.IndexBackfilled },
			"Number of offsets that had to be indexed while returning sessions waited. This is normal after an upgrade or a crash."),
		embedded(counter, "store_index_evictions_total", func(s *local.Stats) int64 { return s.IndexEvictions },
			"Number of times the topic index reached maxIndexBytes and its oldest part was dropped. "+
				"Sessions have to scan that part of the log."),
		embedded(gauge, "retained_messages", func(s *local.Stats) int64 { return s.Retained },
			"Number of retained messages. Limited per first-level topic by maxRetainedTopicNum."),
		embedded(gauge, "retained_bytes", func(s *local.Stats) int64 { return s.RetainedBytes },
			"Size of all retained messages. Limited by maxRetainedBytes."),
		single(gauge, "store_survives_power_loss", func(s *Sources) int64 { return boolValue(s.SurvivesPowerLoss) },
			"1 if acknowledged messages survive a power loss. That requires flushDiskType=SYNC_FLUSH, "+
				"which with store=rocketmq must be set on every broker. If 0, "+
				"the ready line in the log states which failures they survive."),
	}
}

func storeDisk() []family {
	return []family{
		embedded(gauge, "store_disk_free_bytes", func(s *local.Stats) int64 { return s.DiskFree },
			"Free space on the disk that holds dataDir, or 0 if it is unknown. Old messages may fill the disk by design, "+
				"so alert on the problem "+health.DiskNearlyFull.Name+" instead."),
		embedded(gauge, "store_disk_reserve_bytes", func(s *local.Stats) int64 { return s.DiskReserve },
			"The diskReserve setting. With less free space, publishes are refused unless deleting old messages makes room."),
		embedded(gauge, "store_full", func(s *local.Stats) int64 { return boolValue(s.Full) },
			"1 if publishes are refused for lack of space, because almost all stored messages are pending for sessions or "+
				"other programs have filled the disk. Free up space or delete abandoned sessions. "+
				"Publishing then resumes without a restart."),
		single(gauge, "store_failed", func(s *Sources) int64 { return boolValue(s.Failed) },
			"1 if a write or sync to dataDir has failed, so the node serves no clients. Check the disk and the kernel log. "+
				"Acknowledged messages are preserved."),
	}
}
