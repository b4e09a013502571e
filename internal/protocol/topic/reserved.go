package topic

import "strings"

// Reserved reports whether name is a RocketMQ topic that RocketMQ or this project uses internally,
// and that therefore must not hold client messages. Clients can still use such a name as a
// first-level topic, but their messages are stored in another RocketMQ topic (defaultTopic). Every
// broker and cluster also has a topic named after it. Reserved does not cover those, because only
// the name servers know their names.
//
// The names come from TopicValidator, TopicConfigManager and MixAll in RocketMQ 4.9.7 to 5.5.0, and
// from ProxyConfig.
func Reserved(name string) bool {
	switch name {
	case "TBW102", "SCHEDULE_TOPIC_XXXX", "SCHEDULE_TOPIC_XXXX_V2", "BenchmarkTest", "SELF_TEST_TOPIC", "OFFSET_MOVED_EVENT",
		"TRANS_CHECK_MAX_TIME_TOPIC", "CHECKPOINT_TOPIC", "DefaultHeartBeatSyncerTopic":
		return true
	}
	return strings.HasPrefix(name, "%") || // %RETRY%group, %DLQ%group, %LMQ%queue
		hasPrefixFold(name, "rmq_sys_") || // RMQ_SYS_TRACE_TOPIC, rmq_sys_wheel_timer
		hasPrefixFold(name, "mqtt_sys_") || // this project's internal topics
		strings.HasSuffix(name, "_REPLY_TOPIC") // the reply topic of a cluster
}

// hasPrefixFold is a case-insensitive strings.HasPrefix for ASCII strings.
func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}
