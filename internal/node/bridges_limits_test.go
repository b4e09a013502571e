package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestOutageShowsLimitsOnRocketMQ(t *testing.T) {
	testutil.Simulate(t, "down", func(t *testing.T) {
		n := startUnevenCluster(t).start(0, "bridge.up.address="+porttest.Addr(t), "bridge.up.topics=fleet/# out 1",
			"bridge.up.maxInflight=2", "bridge.up.maxQueuedMessages=10")
		c := n.Connect("device")
		for range 7 {
			c.Publish("fleet/t", "reading", 1)
		}
		time.Sleep(time.Minute)

		problems := n.expectExportedProblems()
		if !slices.ContainsFunc(problems, func(p health.Problem) bool {
			return strings.Contains(p.Text, "(7 of 10 messages)") && strings.Contains(p.Text, "fileReservedTime (a message has waited")
		}) {
			t.Errorf("the problems are %+v", problems)
		}
	})
}
