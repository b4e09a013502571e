package node_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func forTenSeconds(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, 10 }

func asViewer(t *testing.T) context.Context {
	return operator.WithCaller(t.Context(), operator.Caller{Role: operator.Viewer})
}

// expectExplanation checks that the cause and one of the steps contain the given texts.
func (s *simulated) expectExplanation(topic, id, cause, step string) {
	s.t.Helper()
	e, err := s.admin().Cluster().Explain(asViewer(s.t), topic, id, "")
	testutil.Must(s.t, err)
	hasStep := slices.ContainsFunc(e.Steps, func(one admin.Step) bool { return strings.Contains(one.Text, step) })
	if !hasStep || !strings.Contains(e.Cause, cause) {
		s.t.Errorf("want the cause %q and the step %q: %+v", cause, step, e)
	}
}

func TestExpiredBacklogIsCountedAndExplained(t *testing.T) {
	for name, start := range map[string]func(*testing.T) []*simulated{
		"standalone": func(t *testing.T) []*simulated { return []*simulated{simulate(t)} },
		"cluster": func(t *testing.T) []*simulated {
			t.Cleanup(func() { time.Sleep(time.Minute) })
			cluster := testkit.StartFakeCluster(t, 1)
			cluster.Topics = map[string]int{"lamp": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_NODES": 1}
			settings := []string{"NAMESRV_ADDR=" + cluster.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true"}
			return []*simulated{simulate(t, settings...), simulate(t, settings...)}
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { checkExpiredBacklog(t, start(t)) }) })
	}
}

func checkExpiredBacklog(t *testing.T, nodes []*simulated) {
	for id, filter := range map[string]string{"dev": "lamp/7", "idle": "lamp/8", "worker": "$share/g/lamp/jobs"} {
		c := nodes[0].Connect(id, forTenSeconds)
		c.Subscribe(filter, 1)
		c.Disconnect()
	}
	time.Sleep(2 * time.Second)
	pub := nodes[0].Connect("pub")
	for _, topic := range []string{"lamp/7", "lamp/7", "lamp/jobs"} {
		pub.Publish(topic, "on", 1)
	}
	time.Sleep(15 * time.Second)

	var counted int64
	for _, s := range nodes {
		n := s.Node().Metric("messages_dropped_total", "session_expired")
		counted += n
		raised := slices.ContainsFunc(s.expectExportedProblems(), func(p health.Problem) bool { return p.Is(health.MessagesDropped) })
		if raised != (n > 0) {
			t.Errorf("with %d lost messages, the problem is raised: %v", n, raised)
		}
		s.expectExplanation("lamp/7", "dev", "the session expired", "lost 2 pending messages")
		s.expectExplanation("", "worker", "the session expired", "last member of $share/g/lamp/jobs")
		s.expectExplanation("lamp/7", "", "", `client "dev" lost 2 pending messages`)
	}
	query := admin.ClusterEventQuery{EventQuery: admin.EventQuery{What: "backlog lost", Limit: 10}, Node: admin.AllNodes}
	page, err := nodes[0].admin().Cluster().Events(asViewer(t), query)
	testutil.Must(t, err)
	if counted != 3 || len(page.Events) != 2 {
		t.Errorf("%d messages were counted, with the events %+v", counted, page.Events)
	}

	// The loss remains the cause when the device is back, until a new message is published.
	nodes[0].Connect("dev", forTenSeconds).Subscribe("lamp/7", 1)
	time.Sleep(time.Second)
	for _, s := range nodes {
		s.expectExplanation("lamp/7", "dev", "the session expired", "lost 2 pending messages")
	}
}
