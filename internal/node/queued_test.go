package node_test

import (
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	meterTopic  = "t/meter"
	queueMeters = "queueQos0=t/meter/#"
)

// sendReadings publishes the payloads 0 to n-1 at QoS 0, and then a command that is not queued.
func (s *simulated) sendReadings(n int) {
	c := s.Connect("meter")
	for i := range n {
		c.Publish(meterTopic, fmt.Sprint(i), 0)
	}
	c.Publish("t/command", "open", 0)
	c.Disconnect()
	time.Sleep(2 * time.Second)
}

func expectReadings(c *mqtttest.Client, n int, qos byte) {
	for i := range n {
		c.ReceiveMessage(meterTopic, fmt.Sprint(i), qos)
	}
	time.Sleep(2 * time.Second)
	c.Ping()
}

func (s *simulated) leaveSubscribed(id, filter string) {
	c := s.Connect(id, mqtttest.Persistent)
	c.Subscribe(filter, 0)
	c.Disconnect()
	time.Sleep(2 * time.Second)
}

// The nodes of a cluster differ while the key is being added or removed.
func TestQueuedQoS0ReachesNodeWithoutKey(t *testing.T) {
	for name, filter := range map[string]string{"session": "t/#", "group": "$share/g/t/#"} {
		testutil.Simulate(t, name, func(t *testing.T) {
			cluster := startUnevenCluster(t)
			cluster.Topics["t"] = 1
			without, with := cluster.start(0), cluster.start(0, queueMeters)
			without.leaveSubscribed("archive", filter)
			with.sendReadings(300)
			without.sendReadings(1)

			c := without.Connect("archive", mqtttest.Persistent)
			expectReadings(c, 300, 0)
			c.Disconnect()
			expectReadings(with.Connect("archive", mqtttest.Persistent), 0, 0)
		})
	}
}

func TestBridgeForwardsQueuedQoS0AtItsRulesQoS(t *testing.T) {
	for qos := range byte(3) {
		test := func(t *testing.T, start func(...string) *simulated) {
			start(queueMeters, "bridge.up.address=127.0.0.1:18830", fmt.Sprint("bridge.up.topics=t/# out ", qos)).sendReadings(300)

			backEnd := simulate(t, "mqttPort=18830").Connect("back end")
			backEnd.Subscribe("t/#", 2)
			time.Sleep(time.Minute)
			expectReadings(backEnd, 300, qos)
		}
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) { onBothStores(t, test) })
	}
}

func TestWebhookGetsQueuedQoS0AfterOutage(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		// These exceed what a webhook keeps in memory.
		const count = 6000
		start(queueMeters, "webhook.w.url=http://127.0.0.1:9200/", "webhook.w.topics=t/meter/#").sendReadings(count)

		posted := make(chan string, 2*count)
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			var m map[string]any
			if err := json.UnmarshalRead(r.Body, &m); err != nil {
				t.Error(err)
			}
			posted <- fmt.Sprint(m["payload"], " at QoS ", m["qos"])
		})}
		l := memnet.Listen(t, "127.0.0.1:9200")
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = server.Close() })

		time.Sleep(2 * time.Minute)
		if len(posted) != count {
			t.Fatalf("%d messages were posted, want %d", len(posted), count)
		}
		for i := range count {
			if got, want := <-posted, fmt.Sprint(i, " at QoS 0"); got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		}
	})
}

func TestQueuedQoS0IsExportedAndExplained(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		s := start(queueMeters)
		s.leaveSubscribed("archive", "t/#")
		s.leaveSubscribed("worker", "$share/g/t/#")
		s.sendReadings(3)
		s.expectExplanation(meterTopic, "archive", "kept in its session", "")
		s.expectExplanation("t/command", "archive", "only delivered to connected clients", "")
		if info := s.admin().Topic(meterTopic); info == nil || info.Messages != 3 {
			t.Errorf("the topic tree has %+v, want 3 messages", info)
		}

		target := simulate(t)
		if leftOut := s.copyTo(target); len(leftOut) > 0 {
			t.Errorf("the import left out %+v", leftOut)
		}
		expectReadings(target.Connect("archive", mqtttest.Persistent), 3, 0)
		expectReadings(target.Connect("worker", mqtttest.Persistent), 3, 0)
	})
}

// The messages pass the event loop of their publisher, which commits small batches itself.
func TestQueuedQoS0DoesNotWaitForSlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, queueMeters)
		meter, sub := s.Connect("meter"), s.Connect("sub", mqtttest.Persistent)
		sub.Subscribe("t/#", 1)
		s.slowDown(errorfs.OpFileSyncData, time.Hour)
		for i := range 20 {
			meter.Publish(meterTopic, fmt.Sprint(i), 0)
			sub.ExpectMessage(meterTopic, fmt.Sprint(i), 0)
			meter.Ping()
		}
		s.delay.Store(0)
		expectReadings(sub, 0, 0)
	})
}

func TestQueuedQoS0OnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 3000
		s := simulateOn(t, time.Now(), 32<<20, queueMeters)
		s.leaveSubscribed("archive", "t/#")
		meter, live := s.Connect("meter", func(p *mqtt.Connect) { p.Version = mqtt.V311 }), s.Connect("live", mqtttest.Persistent)
		live.Subscribe("t/#", 0)
		payload := func(i int) string { return fmt.Sprint(i, strings.Repeat(" ", 16_000)) }
		for i := range count {
			meter.Publish(meterTopic, payload(i), 0)
			live.ExpectMessage(meterTopic, payload(i), 0)
			time.Sleep(time.Millisecond)
		}
		meter.Ping()

		time.Sleep(15 * time.Second)
		unqueued := int(s.Node().Metric("store_unqueued_messages_total"))
		isReported := slices.ContainsFunc(overviewOf(s.admin()).Problems, func(p health.Problem) bool {
			return strings.Contains(p.Text, "could not be stored for queueQos0")
		})
		if unqueued == 0 || unqueued > count*3/4 || !isReported {
			t.Fatalf("%d messages were not queued, and the problems are %+v", unqueued, overviewOf(s.admin()).Problems)
		}

		// Every message that was not counted has survived the search for space.
		archive := s.Connect("archive", mqtttest.Persistent)
		for range count - unqueued {
			archive.Receive()
		}
		expectReadings(archive, 0, 0)
	})
}
