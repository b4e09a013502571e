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

// stopsWithoutRocketMQ has a node stop while RocketMQ does not answer. Nothing that was acknowledged is lost by it, so it ends with 0.
func stopsWithoutRocketMQ(t *testing.T, c *rocketmqtest.Cluster) {
	for _, away := range []struct {
		how      string
		leave    func() error
		comeBack func() error
	}{
		{"halted", c.Broker(0).Pause, c.Broker(0).Resume},
		{"gone", c.Broker(0).Kill, c.Broker(0).Start},
	} {
		t.Run(away.how, func(t *testing.T) {
			n := node(t, c, "clientEventTopic=events-"+away.how)
			var l load
			defer l.end()
			var got mqtttest.Inbox
			testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, "stop-watch-"+away.how, &got, mqtttest.Persistent).Subscribe(2, "stop/"+away.how+"/#"))
			for qos := byte(1); qos <= 2; qos++ {
				name := fmt.Sprintf("stop-%s-%d", away.how, qos)
				l.start(mqtttest.ConnectAsync(t, n.TCP, "p"+name, &mqtttest.Inbox{}, mqtttest.Persistent), &stream{topic: "stop/" + away.how + "/" + name, name: name, qos: qos})
			}
			l.progress(t, "at first", 20)
			testutil.Must(t, away.leave())
			l.stalls(t, "RocketMQ is away", 500*time.Millisecond)
			began := time.Now()
			n.Stop()
			t.Logf("it stopped after %v", time.Since(began).Round(time.Millisecond))
			l.end()
			testutil.Must(t, away.comeBack())
			n.Start()
			mqtttest.ConnectAsync(t, n.TCP, "stop-watch-"+away.how, &got, mqtttest.Persistent)
			l.arrives(t, "both are back", &got, 2, true)
		})
	}
}
