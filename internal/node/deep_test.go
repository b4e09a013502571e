package node_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// onBothStores runs a test twice. Each call of start returns a node with a new, empty store.
func onBothStores(t *testing.T, test func(t *testing.T, start func(settings ...string) *simulated)) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		test(t, func(settings ...string) *simulated { return simulate(t, settings...) })
	})
	testutil.Simulate(t, "RocketMQ", func(t *testing.T) {
		test(t, func(settings ...string) *simulated { return simulateOnNewRocketMQ(t, settings...) })
	})
}

func simulateOnNewRocketMQ(t *testing.T, settings ...string) *simulated {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	fake := testkit.StartFakeCluster(t, 1)
	fake.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, retainedLog: 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_USERS": 1}
	fake.Brokers[0].Hook = new(operatedCluster).intercept
	return simulate(t, append(settings, "NAMESRV_ADDR="+fake.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true")...)
}

// copyTo exports the node's data and imports it into target. It returns what was left out.
func (s *simulated) copyTo(target *simulated) []transfer.LeftOut {
	s.t.Helper()
	var file bytes.Buffer
	testutil.Must(s.t, s.admin().Export(s.t.Context(), &file))
	report, err := target.admin().Import(s.t.Context(), &file, transfer.ImportOptions{})
	testutil.Must(s.t, err)
	return report.LeftOut
}

// storeUnchecked stores a message as version 0.6 did: once directly, and once with a delay.
func (s *simulated) storeUnchecked(m store.Message) {
	_, err := store.Await(func(done store.Completion) { s.Node().Store().Append(&m, done, 0) })
	testutil.Must(s.t, err)

	delays, _ := s.Node().Sessions().Delays()
	m.Topic, m.Retain = "$delayed/60/"+m.Topic, false
	_, err = store.Await(func(done store.Completion) { delays.Accept(&m, "", "", done, 0) })
	testutil.Must(s.t, err)
}

func topicWithLevels(n int) string { return "t" + strings.Repeat("/x", n-1) }

func expectLevelLimit(t *testing.T, refusal any) {
	t.Helper()
	if text := fmt.Sprintf("%+v", refusal); !strings.Contains(text, fmt.Sprint(topic.MaxLevels, " levels")) {
		t.Errorf("want a refusal that names the limit, got %s", text)
	}
}

func TestDeepTopicIsRefused(t *testing.T) {
	deep := topicWithLevels(topic.MaxLevels + 1)
	for kind, name := range map[string]string{"plain": deep, "delayed": "$delayed/1/" + deep} {
		testutil.Simulate(t, kind, func(t *testing.T) {
			n := simulate(t, "delayedPublish=true")
			watcher, c := n.Connect("watcher"), n.Connect("c")
			watcher.Subscribe("#", 1)
			if codes := watcher.TrySubscribe(1, deep); codes[0] != mqtt.TopicFilterInvalid {
				t.Errorf("SUBACK has %v", codes)
			}
			expectLevelLimit(t, n.Log())

			c.MustSend(&mqtt.Publish{Topic: []byte(name), TopicAlias: 1, QoS: 1, PacketID: 1})
			expectLevelLimit(t, c.ExpectAck(mqtt.PUBACK, 1).Reason)
			c.MustSend(&mqtt.Publish{TopicAlias: 1, QoS: 2, PacketID: 2})
			c.ExpectCode(mqtt.PUBREC, mqtt.TopicNameInvalid)
			c.Publish(name, "x", 0)
			expectLevelLimit(t, mqtttest.Expect[mqtt.Disconnect](c).Reason)

			for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311} {
				c = n.Connect("c", func(p *mqtt.Connect) { p.Version = v })
				c.MustSend(c.Message(name, "x", 1))
				if got := c.ReadToEnd(); len(got) > 0 {
					t.Errorf("version %v got %+v", v, got[0])
				}
			}

			c = n.Dial(mqtt.V5)
			c.MustSend(mqtttest.Hello("c", func(p *mqtt.Connect) { p.HasWill, p.Will.Topic = true, []byte(name) }))
			expectLevelLimit(t, mqtttest.Expect[mqtt.Connack](c).Reason)

			_, err := n.admin().Publish(t.Context(), &admin.Message{Topic: name, QoS: 1})
			expectLevelLimit(t, err)
			expectLevelLimit(t, n.Node().Publish(t.Context(), &store.Message{Topic: name, QoS: 1}))
			if got := receivedBy(watcher, true); got != "" {
				t.Errorf("delivered %s", got)
			}
		})
	}
}

func TestStoredDeepTopicIsKept(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		source, target := start(), start()
		names := []string{topicWithLevels(topic.MaxLevels + 1), topicWithLevels(15_000)}
		c := source.Connect("c", mqtttest.Persistent)
		c.Subscribe("t/x/#", 1)
		c.Disconnect()
		for _, name := range names {
			source.storeUnchecked(store.Message{Topic: name, Payload: []byte("deep"), QoS: 1, Retain: true})
			time.Sleep(time.Second)
		}
		if leftOut := source.copyTo(target); leftOut != nil {
			t.Fatalf("left out %+v", leftOut)
		}
		time.Sleep(time.Minute)

		for _, n := range []*simulated{source, target} {
			c = n.Connect("c", mqtttest.Persistent)
			for i := range 2 * len(names) { // the backlog, and then the delayed messages
				c.ReceiveMessage(names[i%len(names)], "deep", 1)
			}
			c.Subscribe("t/x/#", 1)
			for _, name := range names {
				c.ReceiveMessage(name, "deep", 1)
			}

			for _, name := range names {
				_, err := n.admin().ClearRetained(t.Context(), name, 1)
				testutil.Must(t, err)
				c.ReceiveMessage(name, "", 1)
			}
			if left, err := n.admin().CountRetained("#"); left != 0 || err != nil {
				t.Errorf("%d retained messages are left: %v", left, err)
			}
		}
	})
}

// RocketMQ cannot refuse an application's message for us, so the node has to report it.
func TestDeepTopicOfApplicationIsReported(t *testing.T) {
	for path, filter := range map[string]string{"live": "t/#", "catch-up": "t/#", "catch-up with the index": "t/b/#"} {
		testutil.Simulate(t, path, func(t *testing.T) {
			settings, produce := startJavaProducer(t)
			n := simulate(t, settings...)
			c := n.Connect("c", mqtttest.Persistent)
			c.Subscribe(filter, 1)
			if path != "live" {
				n.Stop()
			}
			produce("%LMQ%t%a%", "mqttTopic\x01"+topicWithLevels(topic.MaxLevels+1)+"\x02")
			produce("%LMQ%t%b%", "")
			if path != "live" {
				n = simulate(t, settings...)
				c = n.Connect("c", mqtttest.Persistent)
			}

			c.ReceiveMessage("t/b", "on", 1)
			expectLevelLimit(t, n.Log())
			if path == "live" && n.Node().Metric("rocketmq_unreadable_messages_total") != 1 {
				t.Error("the message was not counted")
			}
		})
	}
}
