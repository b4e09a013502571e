package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// Explain understands delayed messages, $SYS, the implicit p2p subscription, and a first-level
// topic that RocketMQ has no room for.
func TestExplainSpecialTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) {
			o.DelayedPublish, o.P2P = true, true
			o.DelayedLimits.Messages, o.DelayedLimits.Bytes = 10, 1<<20
		}})
		c := n.Connect("7")
		c.Publish("$delayed/3600/fleet/later", "on", 1)
		c.Publish("$delayed/7200/fleet/later", "off", 1)
		n.Sessions().SetStatus(map[string]string{"$SYS/broker/uptime": "1 seconds"})
		n.Connect("monitor").TrySubscribe(0, "#")
		long := strings.Repeat("x", 300)
		for _, first := range []string{"short", long} {
			fault := &mqtt.Error{LogFields: []any{"err", fmt.Errorf("publish: %w", store.FirstLevelError(first))}}
			n.History().OnReport(&session.Report{What: session.ReportPublishRefused, Client: "other", Error: fault})
		}
		for _, c := range []struct{ topic, client, want string }{
			{"fleet/later", "", "are delayed and still pending"},
			{"$delayed/5/fleet/later", "", "are delayed and still pending"},
			{"$delayed/soon/fleet/later", "", "the delay is not an integer"},
			{"$SYS/broker/uptime", "monitor", "a leading wildcard does not match topics that begin with $"},
			{"fleet/later", "7", "the client has no subscriptions"},
			{"short/a", "", "no RocketMQ topic can be created"},
			{long + "/a", "", "no RocketMQ topic can be created"},
			{"shorter/a", "", "nothing was published"},
		} {
			if got := explain(t, n, c.topic, c.client); !strings.Contains(got, c.want) {
				t.Errorf("%.40s: got %q, want %q", c.topic, got, c.want)
			}
		}
	})
}

// A client that acknowledges nothing is not declared fine just because its window is large.
func TestExplainSilentClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		silent, back := n.Connect("7"), n.Connect("back end")
		silent.TrySubscribe(1, "a")
		for range 20 {
			back.Publish("a", "on", 1)
			mqtttest.Await[mqtt.Publish](silent)
		}
		e, err := n.Cluster().Explain(t.Context(), "a", "7", "")
		if err != nil || e.Cause != "" || !strings.Contains(e.Unknown, "acknowledged no message") {
			t.Errorf("%+v, %v", e, err)
		}
	})
}

// With persistence=false, the free space is not that of a disk.
func TestStorageInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
			o.Settings = func() []admin.Setting { return []admin.Setting{{Key: "persistence", Value: "false"}} }
		}})
		if s, err := n.Cluster().Storage(t.Context(), admin.ThisNode); err != nil || !s.Log.InMemory {
			t.Errorf("%+v, %v", s.Log, err)
		}
	})
}
