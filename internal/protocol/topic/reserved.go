package topic

import "strings"

// Reserved tells whether a topic of RocketMQ with this name is not for messages of clients: RocketMQ, or this project, has it for itself. MQTT topics with such
// a first level are ordinary ones, but their messages are in another topic of RocketMQ (defaultTopic). Every broker and cluster has a topic of its name
// as well; which these are, only the name servers can tell.
//
// The names are those of TopicValidator, TopicConfigManager and MixAll in 4.9.7 to 5.5.0, and of ProxyConfig.
func Reserved(name string) bool {
	switch name {
	case "TBW102", "SCHEDULE_TOPIC_XXXX", "SCHEDULE_TOPIC_XXXX_V2", "BenchmarkTest", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT",
		"TRANS_CHECK_MAX_TIME_TOPIC", "CHECKPOINT_TOPIC", "DefaultHeartBeatSyncerTopic":
		return true
	}
	return strings.HasPrefix(name, "%") || // %RETRY%group, %DLQ%group, %LMQ%queue
		hasPrefixFold(name, "rmq_sys_") || // RMQ_SYS_TRACE_TOPIC, rmq_sys_wheel_timer
		hasPrefixFold(name, "mqtt_sys_") || // this project's
		strings.HasSuffix(name, "_REPLY_TOPIC") // of a cluster
}

// hasPrefixFold is strings.HasPrefix without regard to case; both are ASCII.
func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}
