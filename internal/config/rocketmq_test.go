package config

import (
	"strings"
	"testing"
	"time"
)

func TestSystemTopicPrefix(t *testing.T) {
	longest := "MQTT_SYS_" + strings.Repeat("x", 48)
	for _, prefix := range []string{"MQTT_SYS_", "MQTT_SYS_STAGING_", "MQTT_SYS_eu-1_", longest} {
		c, _ := mustLoad(t, Options{Set: []string{"systemTopicPrefix=" + prefix}})
		if c.Cluster.SystemTopicPrefix != prefix {
			t.Errorf("%q: got %q", prefix, c.Cluster.SystemTopicPrefix)
		}
	}
	// These prefixes are rejected, because clients could publish to a system topic whose name does
	// not begin with MQTT_SYS_.
	for _, prefix := range []string{"STAGING_", "MQTT_SYS", "MQTT_SYS_a/b", "MQTT_SYS_%", "MQTT_SYS_ä", longest + "x"} {
		_, _, err := Load(Options{Set: []string{"systemTopicPrefix=" + prefix}})
		if err == nil || !strings.Contains(err.Error(), "want MQTT_SYS_ followed by") {
			t.Errorf("%q: got error %v", prefix, err)
		}
	}
}

func TestNodeTimers(t *testing.T) {
	with := func(set ...string) Options { return Options{Set: append(set, "NAMESRV_ADDR=127.0.0.1:9876")} }
	c, _ := mustLoad(t, with("nodeHeartbeatInterval=250ms", "nodeTimeout=1s", "sessionHandoffTimeout=3s"))
	if c.Cluster.HeartbeatInterval != 250*time.Millisecond || c.Cluster.NodeTimeout != time.Second ||
		c.Cluster.HandoffTimeout != 3*time.Second {
		t.Errorf("got %v, %v and %v", c.Cluster.HeartbeatInterval, c.Cluster.NodeTimeout, c.Cluster.HandoffTimeout)
	}
	for set, advice := range map[string]string{
		"nodeTimeout=3s":           "set nodeTimeout to 4s or more",
		"nodeHeartbeatInterval=2s": "set nodeTimeout to 8s or more",
	} {
		if _, _, err := Load(with(set)); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: got error %v, want %q", set, err, advice)
		}
	}
}

// Any existing topic can be listed, however many there are.
func TestStaticFirstTopicsNeedNoOtherKey(t *testing.T) {
	c, _ := mustLoad(t, Options{Set: onRocketMQ("staticFirstTopics=inst1%shop,a|b", "maxFirstTopics=1")})
	if got := strings.Join(c.RocketMQ.StaticFirstTopics, ","); got != "inst1%shop,a|b" {
		t.Errorf("got %q", got)
	}
}
