//go:build long

package rocketmq

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// stopsWithoutRocketMQ stops a node while RocketMQ is unavailable. No acknowledged message is lost,
// so the node exits with status 0.
func stopsWithoutRocketMQ(t *testing.T, c *rocketmqtest.Cluster) {
	for _, outage := range []struct {
		name  string
		begin func() error
		end   func() error
	}{
		{"paused", c.Broker(0).Pause, c.Broker(0).Resume},
		{"killed", c.Broker(0).Kill, c.Broker(0).Start},
	} {
		t.Run(outage.name, func(t *testing.T) {
			n := node(t, c, "clientEventTopic=events-"+outage.name)
			var l load
			defer l.end()
			var got mqtttest.Inbox
			testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "stop-watch-"+outage.name, &got, mqtttest.Persistent).Subscribe(2,
				"stop/"+outage.name+"/#"))
			for qos := byte(1); qos <= 2; qos++ {
				name := fmt.Sprintf("stop-%s-%d", outage.name, qos)
				l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}, mqtttest.Persistent),
					&stream{topic: "stop/" + outage.name + "/" + name, name: name, qos: qos})
			}
			l.awaitProgress(t, "initially", 20)
			testutil.Must(t, outage.begin())
			l.awaitStall(t, "RocketMQ is unavailable", 500*time.Millisecond)
			began := time.Now()
			n.Stop()
			t.Logf("the node stopped after %v", time.Since(began).Round(time.Millisecond))
			l.end()
			testutil.Must(t, outage.end())
			n.Start()
			mqtttest.ConnectAsync(t, n.TCP, "stop-watch-"+outage.name, &got, mqtttest.Persistent)
			l.awaitDelivery(t, "the resumed session", &got, 2, true)
		})
	}
}
