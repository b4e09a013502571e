package metrics

// rocketmqCounter returns a counter that only exists on RocketMQ.
func rocketmqCounter(name string, value func(*RocketMQ) int64, help string) family {
	return family{name: "rocketmq_" + name, help: help, kind: counter, values: func(s *Sources, p put) {
		if s.RocketMQ != nil {
			p(value(s.RocketMQ))
		}
	}}
}

// asGauge turns a counter into a gauge.
func asGauge(f family) family {
	f.kind = gauge
	return f
}

func rocketmqSending() []family {
	return []family{
		{
			name: "rocketmq_unavailable", kind: gauge,
			help: "1 if RocketMQ is not accepting publishes; /readyz reports the cause. Restore the brokers. " +
				"This node does not need a restart.",
			values: func(s *Sources, p put) {
				if s.RocketMQ != nil {
					p(boolValue(s.RocketMQ.Unavailable))
				}
			},
		},
		rocketmqCounter("appended_messages_total", func(r *RocketMQ) int64 { return r.Store.Appended.Load() },
			"Number of messages acknowledged by RocketMQ brokers."),
		rocketmqCounter("sends_total", func(r *RocketMQ) int64 { return r.Store.Sends.Load() },
			"Number of send requests to RocketMQ brokers that carried the messages counted by rocketmq_appended_messages_total. "+
				"A high ratio of messages to requests means that the brokers are slower than the publishers, which is normal."),
		rocketmqCounter("resends_total", func(r *RocketMQ) int64 { return r.Store.Resent.Load() },
			"Number of requests resent because the broker was busy or timed out, or the connection was lost. "+
				"If this keeps growing, check the broker's log and load."),
		rocketmqCounter("refused_messages_total", func(r *RocketMQ) int64 { return r.Store.Refused.Load() },
			"Number of QoS 1 and 2 messages refused because no broker accepted them within queueFailover, "+
				"or a broker rejected them. The log has the cause. The publisher may retry."),
		rocketmqCounter("dropped_qos0_messages_total", func(r *RocketMQ) int64 { return r.Store.DroppedQoS0.Load() },
			"Number of QoS 0 messages that RocketMQ did not accept. Use QoS 1 for messages that must not be lost."),
		rocketmqCounter("less_safe_messages_total", func(r *RocketMQ) int64 { return r.Store.NotOK.Load() },
			"Number of messages that a broker stored with less durability than it is configured for (FLUSH_DISK_TIMEOUT, "+
				"FLUSH_SLAVE_TIMEOUT, SLAVE_NOT_AVAILABLE). Check the broker's disk and its slaves. "+
				"With requireSendOk=true, such messages are refused."),
		rocketmqCounter("dispatch_waits_total", func(r *RocketMQ) int64 { return r.Store.DispatchWaits.Load() },
			"Number of publishes that waited because a broker was behind in making acknowledged messages readable. "+
				"If this keeps growing, add brokers."),
		rocketmqCounter("moved_messages_total", func(r *RocketMQ) int64 { return r.Store.Moved.Load() },
			"Number of messages sent to a different broker because their topic's broker was unavailable for longer than "+
				"queueFailover. They may be out of order relative to earlier messages."),
		rocketmqCounter("lmq_left_out_total", func(r *RocketMQ) int64 { return r.Store.LMQLeftOut.Load() },
			"Number of times a message was not added to an LMQ from which clients of Java proxies would read it. "+
				"This happens if the topic is too long or contains a comma or a control character, "+
				"if it matches more filters than fit into a message, or if maxLmqQueues has been reached. "+
				"The log names one affected topic."),
		rocketmqCounter("lmq_offsets_left_total", func(r *RocketMQ) int64 { return r.Store.LMQNotMoved.Load() },
			"Number of LMQ offsets that were not updated to match a client's progress, because a broker refused the update, "+
				"maxLmqQueues was reached, or too many sessions ended at once. "+
				"The client receives duplicates if it moves to a Java proxy."),
	}
}

func rocketmqReading() []family {
	return []family{
		rocketmqCounter("read_messages_total", func(r *RocketMQ) int64 { return r.Store.Read.Load() },
			"Number of messages read from the topics that this node consumes, including those without a subscriber on this node."),
		rocketmqCounter("discarded_messages_total", func(r *RocketMQ) int64 { return r.Discarded },
			"Number of messages that were read but have no subscriber on this node. "+
				"If they are the majority, adding nodes adds little capacity. "+
				"In that case, use a separate first-level topic for the messages that devices subscribe to."),
		rocketmqCounter("duplicate_messages_total", func(r *RocketMQ) int64 { return r.Store.Duplicates.Load() },
			"Number of messages that were read and skipped because they are duplicates caused by a resend."),
		rocketmqCounter("foreign_messages_total", func(r *RocketMQ) int64 { return r.Store.Foreign.Load() },
			"Number of messages that this node has read from other RocketMQ producers or from Java proxies."),
		rocketmqCounter("unreadable_messages_total", func(r *RocketMQ) int64 { return r.Store.Unreadable.Load() },
			"Number of messages that were read and skipped because they are corrupt, have no valid MQTT topic, "+
				"or are a Java proxy's redelivery to one of its own clients. The log identifies the first such message. "+
				"Check the mqttTopic property that its producer sets."),
		rocketmqCounter("log_went_back_total", func(r *RocketMQ) int64 { return r.Store.Truncations.Load() },
			"Number of times a queue was truncated below an offset that had already been read, "+
				"because its broker lost messages in a crash. Set flushDiskType=SYNC_FLUSH on the brokers to prevent this."),
		rocketmqCounter("expired_offsets_total", func(r *RocketMQ) int64 { return r.Store.Expired.Load() },
			"Number of offsets that brokers deleted before they were read, including offsets of other topics. "+
				"Raise the brokers' fileReservedTime."),
		rocketmqCounter("skipped_offsets_total", func(r *RocketMQ) int64 { return r.Store.Skipped.Load() },
			"Number of offsets that returning sessions skipped because the topic index shows that no matching message is stored there."),
		rocketmqCounter("shared_pulls_total", func(r *RocketMQ) int64 { return r.Store.Shared.Load() },
			"Number of pulls from RocketMQ that a returning session avoided by reusing another session's recent pull."),
		asGauge(rocketmqCounter("index_bytes", func(r *RocketMQ) int64 { return r.IndexBytes },
			"Size of the topic index on disk. Limited by maxIndexBytes.")),
		rocketmqCounter("index_backfilled_offsets_total", func(r *RocketMQ) int64 { return r.Store.Index.Backfilled.Load() },
			"Number of offsets that this node had to index while returning sessions waited. "+
				"This is normal on a new node and after a restart."),
		rocketmqCounter("index_halved_total", func(r *RocketMQ) int64 { return r.Store.Index.Evictions.Load() },
			"Number of times the topic index reached maxIndexBytes and its oldest part was dropped. "+
				"Sessions have to scan that part of the log."),
	}
}

func rocketmqSessions() []family {
	return []family{
		rocketmqCounter("session_records_read_total", func(r *RocketMQ) int64 { return r.Sessions.Read.Load() },
			"Number of records read from the session log, which holds the sessions of all nodes."),
		rocketmqCounter("session_records_void_total", func(r *RocketMQ) int64 { return r.Sessions.Rejected.Load() },
			"Number of session log records that were rejected because a conflicting record came first, "+
				"or because they were duplicates. A small number is normal."),
		rocketmqCounter("session_records_unreadable_total", func(r *RocketMQ) int64 { return r.Sessions.Unreadable.Load() },
			"Number of session log records that this version cannot read. "+
				"If this keeps growing, some nodes are running a newer version. Upgrade all nodes to the same version."),
		rocketmqCounter("session_forks_total", func(r *RocketMQ) int64 { return r.Sessions.Forks.Load() },
			"Number of sessions on which the nodes disagreed, and for which this node discarded its own version. "+
				"Changes that only this node had accepted are lost."),
		rocketmqCounter("session_resets_total", func(r *RocketMQ) int64 { return r.Sessions.Resets.Load() },
			"Number of times this node replaced the sessions of a queue with a snapshot from a different history. "+
				"This normally happens once per queue after an upgrade. At any other time, sessions may have been lost."),
		rocketmqCounter("session_snapshots_loaded_total", func(r *RocketMQ) int64 { return r.Sessions.SnapshotsLoaded.Load() },
			"Number of snapshots of session log queues that this node has loaded."),
		rocketmqCounter("session_records_appended_total", func(r *RocketMQ) int64 { return r.Sessions.Appended.Load() },
			"Number of records that this node has appended to the session log."),
		rocketmqCounter("session_changes_refused_total", func(r *RocketMQ) int64 { return r.Sessions.Refused.Load() },
			"Number of session changes refused because too many were already waiting for brokers, or because of their size. "+
				"Check the brokers that host MQTT_SYS_SESSION."),
		rocketmqCounter("wills_dropped_total", func(r *RocketMQ) int64 { return r.Sessions.WillsDropped.Load() },
			"Number of will messages dropped because one client had more than 8 pending. "+
				"Look for topics that do not accept messages, and for devices that share a client ID."),
		rocketmqCounter("sessions_taken_total", func(r *RocketMQ) int64 { return r.Sessions.Taken.Load() },
			"Number of sessions that moved from this node because their client connected to another node."),
		rocketmqCounter("sessions_torn_total", func(r *RocketMQ) int64 { return r.Sessions.ForcedTakeovers.Load() },
			"Number of forced takeovers, in which this node resumed a session without a handoff from its previous node. "+
				"QoS 1 messages may have been delivered twice. If this grows, look for unresponsive nodes."),
		rocketmqCounter("node_paused_total", func(r *RocketMQ) int64 { return r.Store.Paused.Load() },
			"Number of times this process or its machine was paused for more than half of nodeTimeout (3 s by default). "+
				"After a pause, the node serves no clients until it has caught up with the other nodes' changes. "+
				"Look for SIGSTOP, swapping, machine migration or CPU starvation."),
		rocketmqCounter("nodes_fenced_total", func(r *RocketMQ) int64 { return r.Sessions.Fences.Load() },
			"Number of times this node declared another node dead. Check that node for the cause."),
		rocketmqCounter("node_lost_total", func(r *RocketMQ) int64 { return r.Sessions.Fenced.Load() },
			"Number of times other nodes declared this node dead, counted per session log queue. "+
				"This node's clients whose sessions are in that queue had to reconnect. Look for a paused process or slow brokers."),
	}
}

func rocketmqRetained() []family {
	return []family{
		asGauge(rocketmqCounter("retained_messages", func(r *RocketMQ) int64 { return r.Retained.Messages.Load() },
			"Number of retained messages across all nodes. Limited per first-level topic by maxRetainedTopicNum.")),
		asGauge(rocketmqCounter("retained_bytes", func(r *RocketMQ) int64 { return r.Retained.Bytes.Load() },
			"Size of all retained messages. Limited by maxRetainedBytes.")),
		rocketmqCounter("retained_records_read_total", func(r *RocketMQ) int64 { return r.Retained.Read.Load() },
			"Number of records read from the retained message log, which all nodes share."),
		rocketmqCounter("retained_records_older_total", func(r *RocketMQ) int64 { return r.Retained.Older.Load() },
			"Number of records in the retained message log that were already superseded by a newer message on the same topic. "+
				"This happens when publishers retain messages on one topic concurrently."),
		rocketmqCounter("retained_records_unreadable_total", func(r *RocketMQ) int64 { return r.Retained.Unreadable.Load() },
			"Number of records in the retained message log that this version cannot read. "+
				"If this keeps growing, some nodes are running a newer version. Upgrade all nodes to the same version."),
		rocketmqCounter("retained_records_renewed_total", func(r *RocketMQ) int64 { return r.Retained.Renewed.Load() },
			"Number of records in the retained message log that this node rewrote, so that they outlive the brokers' retention period "+
				"or so that new nodes can skip the older records."),
		rocketmqCounter("retained_late_total", func(r *RocketMQ) int64 { return r.Retained.Late.Load() },
			"Number of retained messages whose record in the retained message log arrived late, "+
				"so that they had to be matched against the subscriptions made in the meantime."),
		rocketmqCounter("retained_unwritten_total", func(r *RocketMQ) int64 { return r.Store.NotRetained.Load() },
			"Number of publishes that were refused although their message was stored, "+
				"because the write to the retained message log failed. Check the brokers that host MQTT_SYS_RETAINED."),
		rocketmqCounter("retained_unread_total", func(r *RocketMQ) int64 { return r.Store.RetainedUnread.Load() },
			"Number of times a new subscription may have missed the latest retained messages because a broker did not respond, "+
				"counted per MQTT_SYS_RETAINED queue."),
		rocketmqCounter("retained_waits_total", func(r *RocketMQ) int64 { return r.Store.RetainedPaced.Load() },
			"Number of retained publishes that waited because this node was behind the retained message log. "+
				"If this keeps growing, give the node more CPU, or publish fewer messages with RETAIN."),
	}
}

func rocketmqCluster() []family {
	return []family{
		labeled(gauge, "rocketmq_system_log_lag_seconds", "log", func(s *Sources, p put) {
			if r := s.RocketMQ; r != nil {
				p(r.SessionLag, "sessions")
				p(r.RetainedLag, "retained")
			}
		}, "Whole seconds for which this node has known of a record that it has not applied, by system log (sessions or retained). "+
			"CONNECTs wait for the first, and the retained messages of new subscriptions for the second. "+
			"A broker's outage does not count. If this stays above 0, give the node more CPU or a faster dataDir."),
		rocketmqCounter("route_errors_total", func(r *RocketMQ) int64 { return r.Store.RouteErrors.Load() },
			"Number of name server requests that got no response. While this grows, new topics and brokers are not discovered. "+
				"Check NAMESRV_ADDR and the name servers."),
		rocketmqCounter("brokers_failed_total", func(r *RocketMQ) int64 { return r.Store.BrokersFailed.Load() },
			"Number of times a broker was marked as failed. The log names the broker."),
		rocketmqCounter("topics_created_total", func(r *RocketMQ) int64 { return r.Store.TopicsCreated.Load() },
			"Number of topics created, counted once per broker. Topics are not deleted when they fall out of use."),
		rocketmqCounter("topics_denied_total", func(r *RocketMQ) int64 { return r.Store.TopicsRefused.Load() },
			"Number of times RocketMQ refused to create a topic. That topic's messages then go to defaultTopic. "+
				"Grant the permission to create topics, or create the topic with mqadmin."),
		rocketmqCounter("forgotten_topics_total", func(r *RocketMQ) int64 { return r.Store.Forgotten.Load() },
			"Number of nonexistent topics that this node stopped looking up, "+
				"because clients subscribe to too many first-level topics that no one publishes to. "+
				"Lookups resume when a node creates the topic or a client subscribes to it again."),
		rocketmqCounter("registry_strangers_total", func(r *RocketMQ) int64 { return r.Store.NotRegistered.Load() },
			"Number of messages in MQTT_SYS_TOPIC, MQTT_SYS_USERS or MQTT_SYS_NODES that are not valid. Only nodes should write there."),
		rocketmqCounter("connections_lost_total", func(r *RocketMQ) int64 { return int64(r.Client.Lost) },
			"Number of connections to name servers and brokers that were lost or could not be established."),
		rocketmqCounter("requests_without_room_total", func(r *RocketMQ) int64 { return int64(r.Client.Refused) },
			"Number of requests not sent because too many were already pending on the connection, "+
				"which means that the broker is not keeping up."),
		rocketmqCounter("requests_timed_out_total", func(r *RocketMQ) int64 { return int64(r.Client.Expired) },
			"Number of requests that timed out."),
		rocketmqCounter("stray_answers_total", func(r *RocketMQ) int64 { return int64(r.Client.Stray) },
			"Number of responses that matched no pending request, because they arrived too late."),
		rocketmqCounter("requests_received_total", func(r *RocketMQ) int64 { return int64(r.Client.PeerRequests) },
			"Number of requests that brokers sent to this node. None are expected, and they are ignored."),
	}
}
