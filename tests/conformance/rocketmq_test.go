//go:build rocketmq || long

package conformance

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The statements also hold on RocketMQ. All topics share one first-level topic, as a fleet's topics
// would. A separate RocketMQ topic for each test would take longer without verifying anything more.
func TestRocketMQ(t *testing.T) { runOnRocketMQ(t, rocketmqtest.Shared(t)) }

func runOnRocketMQ(t *testing.T, c *rocketmqtest.Cluster, set ...string) {
	on := func(o broker.Options) *broker.Broker {
		o.Cluster, o.Timers, o.Set = c, broker.NoFailover(), append(o.Set, set...)
		return broker.Start(t, o)
	}
	runAll(t, onRocketMQ(t), &brokers{
		open:        on(broker.Options{Set: []string{"enableMetaModule=true"}}),
		login:       on(broker.Options{Set: append(loginSet(t), "enableMetaModule=true")}),
		noMeta:      on(broker.Options{AllowErrors: true}),
		topicPrefix: "conf/",
	})
}

// onRocketMQ returns the catalog without the skipped tests.
func onRocketMQ(t *testing.T) []test {
	t.Helper()
	reasons, out := skippedOnRocketMQ(), 0
	tests := slices.DeleteFunc(catalog(), func(c test) bool {
		_, left := reasons[c.name()]
		if left {
			out++
		}
		return left
	})
	if out != len(reasons) {
		t.Errorf("%d tests were skipped, but skippedOnRocketMQ lists %d", out, len(reasons))
	}
	return tests
}
