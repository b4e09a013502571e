//go:build slow || long || race

package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fillWindow makes node a pace the next retained message of c.publisher. It returns a subscriber of
// the topic t/x.
func (c *laggingCluster) fillWindow() *mqtttest.Client {
	s := c.b.Connect("subscriber")
	s.Subscribe("t/x", 0)
	c.fallBehind(200)
	time.Sleep(time.Second)
	c.publisher.PublishRetained("t/config", "last", 1)
	return s
}

func TestRetainedPublishersArePaced(t *testing.T) {
	for qos := range byte(3) {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			c := startLaggingCluster(t)
			s := c.fillWindow()

			p := c.publisher.Message("t/x", "retained", qos)
			p.Retain = true
			c.publisher.MustSend(p)
			c.publisher.Ping()
			c.a.Connect("plain").Publish("t/x", "plain", 1)
			s.ReceiveMessage("t/x", "plain", 0)
			for _, n := range []*simulated{c.a, c.b} {
				n.Connect("calm").PublishRetained("t/x", "calm", 0)
				s.ReceiveMessage("t/x", "calm", 0)
			}
			expectSilence(t, s, time.Second)

			c.SlowDownReaders(retainedLog, 0)
			s.ReceiveMessage("t/x", "retained", 0)
		})
	}
}

func TestAPIIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		s, api := c.fillWindow(), c.a.admin()
		go func() {
			if _, err := api.Publish(t.Context(), &admin.Message{Topic: "t/x", Payload: []byte("1"), QoS: 1, Retain: true}); err != nil {
				t.Error(err)
			}
		}()
		began := time.Now()
		s.ReceiveMessage("t/x", "1", 0)
		if took := time.Since(began); took != 5*time.Second {
			t.Errorf("the message was held for %v instead of the limit", took)
		}
	})
}

func TestBridgeIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, hub := startLaggingCluster(t), simulate(t)
		c.startBridge(hub, "t/x in 1")
		time.Sleep(2 * time.Minute) // During its first comparison, it waits for the view instead.
		s, remote := c.fillWindow(), hub.Connect("remote")

		remote.PublishRetained("t/x", "1", 1)
		s.ReceiveMessage("t/x", "1", 0)
		remote.PublishRetained("t/x", "2", 1)
		expectSilence(t, s, time.Second)
		if n := c.a.Node().Metric("rocketmq_retained_waits_total"); n != 1 {
			t.Errorf("%d publishes have waited", n)
		}

		c.SlowDownReaders(retainedLog, 0)
		s.ReceiveMessage("t/x", "2", 0)
	})
}

func TestShutdownWhilePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startLaggingCluster(t)
		c.fillWindow()
		c.a.Connect("waiting").Subscribe("t/#", 1)
		for range 10 {
			c.publisher.PublishRetained("t/x", "paced", 0)
		}

		began := time.Now()
		c.a.BeginStop()
		c.a.Stop()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
	})
}
