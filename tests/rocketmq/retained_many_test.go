//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A large number of retained messages are published, and a "#" subscription receives all of them.
// This holds both on a node that was running at the time and on one that starts afterward. The test
// logs how long the delivery takes.
func TestRetainedMany(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	many := testutil.Scale(t, 5000)
	set := append([]string{fmt.Sprint("maxRetainedTopicNum=", many)}, metaOn...)
	one := node(t, c, set...)
	pub := mqtttest.ConnectAsync(t, one.TCP, "many", &mqtttest.Inbox{})
	payload := strings.Repeat("x", 64)
	began := time.Now()
	waits := make(chan (<-chan mqtttest.Result), 1000)
	go func() {
		defer close(waits)
		for i := range many {
			waits <- pub.Send(&mqtt.Publish{
				QoS: 1, Retain: true, Topic: fmt.Appendf(nil, "retained-many/%d/room/%d", i/100, i%100), Payload: []byte(payload),
			})
		}
	}()
	for w := range waits {
		testutil.Must(t, mqtttest.Wait(w, "retain"))
	}
	t.Logf("%d published in %v", many, time.Since(began))
	began = time.Now()
	two := node(t, c, set...)
	t.Logf("a fresh node is ready after %v", time.Since(began))
	for i, n := range []string{one.TCP, two.TCP} {
		box := &mqtttest.Inbox{}
		began := time.Now()
		sub := mqtttest.ConnectAsync(t, n, fmt.Sprint("many-", i), box)
		testutil.Must(t, sub.Subscribe(0, "retained-many/#"))
		testutil.Eventually(t, "all retained messages arrive", func() bool { return box.Count(payload) >= many }, box.State)
		t.Logf("all retained messages arrived within %v on node %d", time.Since(began), i)
		if n := len(box.Latest()); n != many || box.Count(payload) != many {
			t.Errorf("received %d topics in %d messages", n, box.Count(payload))
		}
		sub.Disconnect()
	}
}
