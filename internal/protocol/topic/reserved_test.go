package topic

import "testing"

func TestReserved(t *testing.T) {
	for name, want := range map[string]bool{
		"TBW102": true, "SCHEDULE_TOPIC_XXXX": true, "SCHEDULE_TOPIC_XXXX_V2": true, "BenchmarkTest": true, "SELF_TEST_TOPIC": true,
		"OFFSET_MOVED_EVENT": true, "TRANS_CHECK_MAX_TIME_TOPIC": true, "CHECKPOINT_TOPIC": true, "DefaultHeartBeatSyncerTopic": true,
		"RMQ_SYS_TRACE_TOPIC": true, "rmq_sys_wheel_timer": true, "Rmq_Sys_": true, "DefaultCluster_REPLY_TOPIC": true,
		"%RETRY%g": true, "%DLQ%g": true, "%LMQ%t": true, "%": true,
		"MQTT_SYS_TOPIC": true, "MQTT_SYS_SESSION": true, "mqtt_sys_x": true,
		"": false, "a": false, "MQTT_DEFAULT": false, "RMQ": false, "rmq_sy": false, "tbw102": false, "TBW1020": false,
		"REPLY_TOPIC": false, "a%": false, "日本": false,
	} {
		if got := Reserved(name); got != want {
			t.Errorf("%q: %t, want %t", name, got, want)
		}
	}
}
