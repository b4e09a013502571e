package metrics

// rocketmqCounter returns a counter that only exists on RocketMQ.
func rocketmqCounter(name string, value func(*RocketMQ) int64, help string) family {
	return family{name: "rocketmq_" + name, help: help, kind: counter, values: func(s *Snapshot, p put) {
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
			values: func(s *Snapshot, p put) {
				if s.RocketMQ != nil {
					p(boolValue(s.RocketMQ.Unavailable))
				}
			},
		},
		rocketmqCounter("appended_messages_total", func(r *RocketMQ) int64 { return r.Appended },
			"Messages acknowledged by RocketMQ brokers."),
		rocketmqCounter("sends_total", func(r *RocketMQ) int64 { return r.Sends },
			"Send requests that carried the appended messages. Many messages per request mean that the brokers are the "+
				"slower side, which is normal."),
		rocketmqCounter("resends_total", func(r *RocketMQ) int64 { return r.Resent },
			"Requests resent because the broker was busy or timed out, or the connection was lost. "+
				"If this keeps growing, check the broker's log and load."),
		rocketmqCounter("refused_messages_total", func(r *RocketMQ) int64 { return r.Refused },
			"QoS 1 and 2 messages refused because no broker accepted them within queueFailover, or a broker rejected them. "+
				"The log says which. The publisher may retry."),
		rocketmqCounter("dropped_qos0_messages_total", func(r *RocketMQ) int64 { return r.DroppedQoS0 },
			"QoS 0 messages that RocketMQ did not accept. Use QoS 1 for messages that must not be lost."),
		rocketmqCounter("less_safe_messages_total", func(r *RocketMQ) int64 { return r.NotOK },
			"Messages that a broker stored with less durability than it is configured for (FLUSH_DISK_TIMEOUT, "+
				"FLUSH_SLAVE_TIMEOUT, SLAVE_NOT_AVAILABLE). Check its disk and its slaves. "+
				"With requireSendOk=true, such messages are refused."),
		rocketmqCounter("dispatch_waits_total", func(r *RocketMQ) int64 { return r.DispatchWaits },
			"Publishes that waited because a broker was behind in making acknowledged messages readable. "+
				"If this keeps growing, add brokers."),
		rocketmqCounter("moved_messages_total", func(r *RocketMQ) int64 { return r.Moved },
			"Messages sent to a different broker because their topic's broker was unavailable for longer than queueFailover. "+
				"They may be out of order relative to earlier messages."),
		rocketmqCounter("lmq_left_out_total", func(r *RocketMQ) int64 { return r.LMQLeftOut },
			"LMQs that a message was not added to, although clients of Java proxies need it there. "+
				"The causes are a comma, a control character or too many bytes in the topic, more matching filters than fit, "+
				"or more LMQs than maxLmqQueues. The log names one affected topic."),
		rocketmqCounter("lmq_offsets_left_total", func(r *RocketMQ) int64 { return r.LMQNotMoved },
			"LMQ offsets that were not advanced to a client's progress, because a broker refused the update, "+
				"there were more than maxLmqQueues, or too many sessions ended at once. "+
				"The client receives duplicates if it moves to a Java proxy."),
	}
}

func rocketmqReading() []family {
	return []family{
		rocketmqCounter("read_messages_total", func(r *RocketMQ) int64 { return r.Read },
			"Messages read from the topics that this node consumes, including those without a subscriber on this node."),
		rocketmqCounter("discarded_messages_total", func(r *RocketMQ) int64 { return r.Discarded },
			"Messages read that no client of this node subscribes to. If they are the majority, "+
				"more nodes add little capacity: give the traffic that devices subscribe to its own first-level topic."),
		rocketmqCounter("duplicate_messages_total", func(r *RocketMQ) int64 { return r.Duplicates },
			"Messages read that were duplicates caused by a resend. They are skipped."),
		rocketmqCounter("foreign_messages_total", func(r *RocketMQ) int64 { return r.Foreign },
			"Messages read that were written by RocketMQ producers or Java proxies."),
		rocketmqCounter("unreadable_messages_total", func(r *RocketMQ) int64 { return r.Unreadable },
			"Messages read that were skipped because they are corrupt, have no valid MQTT topic, "+
				"or are a Java proxy's redelivery to one of its own clients. "+
				"The log names the first one; check the mqttTopic property that its producer sets."),
		rocketmqCounter("log_went_back_total", func(r *RocketMQ) int64 { return r.Truncations },
			"Times a queue was truncated below an offset that had already been read, "+
				"because its broker lost messages in a crash. flushDiskType=SYNC_FLUSH on the brokers prevents this."),
		rocketmqCounter("expired_offsets_total", func(r *RocketMQ) int64 { return r.Expired },
			"Offsets that brokers deleted before they were read, including offsets of other topics. Raise the brokers' fileReservedTime."),
		rocketmqCounter("skipped_offsets_total", func(r *RocketMQ) int64 { return r.Skipped },
			"Offsets that returning sessions skipped because the topic index shows nothing for them there."),
		rocketmqCounter("shared_pulls_total", func(r *RocketMQ) int64 { return r.Shared },
			"Pulls from RocketMQ that a returning session avoided by reusing another session's recent pull."),
		asGauge(rocketmqCounter("index_bytes", func(r *RocketMQ) int64 { return r.IndexBytes },
			"Size of the topic index on disk. Limited by maxIndexBytes.")),
		rocketmqCounter("index_backfilled_offsets_total", func(r *RocketMQ) int64 { return r.IndexBackfilled },
			"Offsets that this node had to index while returning sessions waited. This is normal on a new node and after a restart."),
		rocketmqCounter("index_halved_total", func(r *RocketMQ) int64 { return r.IndexHalved },
			"Times the topic index reached maxIndexBytes and its oldest part was dropped. Sessions have to scan that part of the log."),
	}
}

func rocketmqSessions() []family {
	return []family{
		rocketmqCounter("session_records_read_total", func(r *RocketMQ) int64 { return r.Sessions.Read },
			"Records read from the session log, which holds the sessions of all nodes."),
		rocketmqCounter("session_records_void_total", func(r *RocketMQ) int64 { return r.Sessions.Rejected },
			"Session log records that were rejected because a conflicting record came first, "+
				"or because they were duplicates. A small number is normal."),
		rocketmqCounter("session_records_unreadable_total", func(r *RocketMQ) int64 { return r.Sessions.Unreadable },
			"Session log records that this version cannot read. If this keeps growing, "+
				"some nodes run a newer version: upgrade all nodes to the same version."),
		rocketmqCounter("session_forks_total", func(r *RocketMQ) int64 { return r.Sessions.Forks },
			"Sessions on which the nodes disagreed, and for which this node discarded its own version. "+
				"Changes that only this node had accepted are lost."),
		rocketmqCounter("session_resets_total", func(r *RocketMQ) int64 { return r.Sessions.Resets },
			"Times this node replaced the sessions of a queue with a snapshot from a different history. "+
				"One per queue is normal after an upgrade; any others may have lost sessions."),
		rocketmqCounter("session_snapshots_loaded_total", func(r *RocketMQ) int64 { return r.Sessions.SnapshotsLoaded },
			"Snapshots of session log queues that this node has loaded."),
		rocketmqCounter("session_records_appended_total", func(r *RocketMQ) int64 { return r.Sessions.Appended },
			"Records that this node has appended to the session log."),
		rocketmqCounter("session_changes_refused_total", func(r *RocketMQ) int64 { return r.Sessions.Refused },
			"Session changes refused because too many were already waiting for brokers. Check the brokers that host MQTT_SYS_SESSION."),
		rocketmqCounter("wills_dropped_total", func(r *RocketMQ) int64 { return r.Sessions.WillsDropped },
			"Will messages dropped because one client had more than 8 pending. "+
				"Look for topics that do not accept messages, and for devices that share a client ID."),
		rocketmqCounter("sessions_taken_total", func(r *RocketMQ) int64 { return r.Sessions.Taken },
			"Sessions that moved from this node because their client connected to another node."),
		rocketmqCounter("sessions_torn_total", func(r *RocketMQ) int64 { return r.Sessions.Waited },
			"Forced takeovers: sessions that this node resumed without a handoff from their previous node, "+
				"so QoS 1 messages may have been delivered twice. If this grows, look for unresponsive nodes."),
		rocketmqCounter("node_paused_total", func(r *RocketMQ) int64 { return r.Paused },
			"Times this process or its machine was paused for more than 3 s. "+
				"After a pause, the node serves no clients until it has caught up with the other nodes' changes. "+
				"Look for SIGSTOP, swapping, machine migration or CPU starvation."),
		rocketmqCounter("nodes_fenced_total", func(r *RocketMQ) int64 { return r.Sessions.Fences },
			"Times this node declared another node dead. Check that node for the cause."),
		rocketmqCounter("node_lost_total", func(r *RocketMQ) int64 { return r.Sessions.Fenced },
			"Times other nodes declared this node dead, counted per session log queue. "+
				"Its clients in that queue had to reconnect. Look for a paused process or slow brokers."),
	}
}

func rocketmqRetained() []family {
	return []family{
		asGauge(rocketmqCounter("retained_messages", func(r *RocketMQ) int64 { return r.Retained.Messages },
			"Retained messages across all nodes. Limited per first-level topic by maxRetainedTopicNum.")),
		asGauge(rocketmqCounter("retained_bytes", func(r *RocketMQ) int64 { return r.Retained.Bytes },
			"Size of all retained messages. Limited by maxRetainedBytes.")),
		rocketmqCounter("retained_records_read_total", func(r *RocketMQ) int64 { return r.Retained.Read },
			"Records read from the retained message log, which all nodes share."),
		rocketmqCounter("retained_records_older_total", func(r *RocketMQ) int64 { return r.Retained.Older },
			"Retained log records that a newer message on the same topic had already superseded. "+
				"They occur when publishers retain messages on one topic concurrently."),
		rocketmqCounter("retained_records_unreadable_total", func(r *RocketMQ) int64 { return r.Retained.Unreadable },
			"Retained log records that this version cannot read. If this keeps growing, "+
				"some nodes run a newer version: upgrade all nodes to the same version."),
		rocketmqCounter("retained_records_renewed_total", func(r *RocketMQ) int64 { return r.Retained.Renewed },
			"Retained log records that this node rewrote so that the brokers' retention does not delete them."),
		rocketmqCounter("retained_late_total", func(r *RocketMQ) int64 { return r.Retained.Late },
			"Retained messages that arrived late, and were matched again against the subscriptions made in the meantime."),
		rocketmqCounter("retained_unwritten_total", func(r *RocketMQ) int64 { return r.NotRetained },
			"Messages that were appended but still refused, because their retained log record could not be written. "+
				"Check the brokers that host MQTT_SYS_RETAINED."),
		rocketmqCounter("retained_unread_total", func(r *RocketMQ) int64 { return r.RetainedUnread },
			"Times a new subscription may have missed the latest retained messages because a broker did not respond, "+
				"counted per MQTT_SYS_RETAINED queue."),
	}
}

func rocketmqCluster() []family {
	return []family{
		rocketmqCounter("route_errors_total", func(r *RocketMQ) int64 { return r.RouteErrors },
			"Name server requests that got no response. While this grows, "+
				"new topics and brokers are not discovered: check NAMESRV_ADDR and the name servers."),
		rocketmqCounter("brokers_failed_total", func(r *RocketMQ) int64 { return r.BrokersFailed },
			"Times a broker was marked as failed. The log names the broker."),
		rocketmqCounter("topics_created_total", func(r *RocketMQ) int64 { return r.TopicsCreated },
			"Topics created, counted once per broker. Topics are not deleted when they fall out of use."),
		rocketmqCounter("topics_denied_total", func(r *RocketMQ) int64 { return r.TopicsDenied },
			"Times RocketMQ refused to create a topic, whose messages then go to defaultTopic. "+
				"Grant the permission to create topics, or create the topic with mqadmin."),
		rocketmqCounter("forgotten_topics_total", func(r *RocketMQ) int64 { return r.Forgotten },
			"Nonexistent topics with subscribers that this node stopped looking up, because there were too many. "+
				"Lookups resume when a node creates the topic or a client subscribes again. "+
				"This means that clients subscribe to first-level topics that no one publishes to."),
		rocketmqCounter("registry_strangers_total", func(r *RocketMQ) int64 { return r.NotRegistered },
			"Messages in MQTT_SYS_TOPIC that are not valid registry entries. No other program should write to this topic."),
		rocketmqCounter("connections_lost_total", func(r *RocketMQ) int64 { return r.Lost },
			"Connections to name servers and brokers that were lost or could not be established."),
		rocketmqCounter("requests_without_room_total", func(r *RocketMQ) int64 { return r.NoRoom },
			"Requests not sent because too many were already pending on the connection, which means that the broker is not keeping up."),
		rocketmqCounter("requests_timed_out_total", func(r *RocketMQ) int64 { return r.TimedOut },
			"Requests that timed out."),
		rocketmqCounter("stray_answers_total", func(r *RocketMQ) int64 { return r.Stray },
			"Responses that matched no pending request, because they arrived too late."),
		rocketmqCounter("requests_received_total", func(r *RocketMQ) int64 { return r.Requested },
			"Requests that brokers sent to this node. None are expected, and they are ignored."),
	}
}
