package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	channelTopic  = "MQTT_SYS_NODES"
	clientPayload = "sent-by-a-client"
	dispatch      = "INNER_MULTI_DISPATCH" // the property that adds a message to other queues
)

// MQTT topics that resemble the RocketMQ topic between the nodes are ordinary topics.
func TestChannelIsHiddenFromClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		f, hub := testkit.StartFakeCluster(t, 1), simulate(t)
		f.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1, channelTopic: 1}
		n := simulate(t, "NAMESRV_ADDR="+f.NameServer.Addr(), "localAddress=127.0.0.1", "staticFirstTopics=t",
			"delayedPublish=true", "p2p=true", "percentFirstTopics=true", "lmqDispatch=always",
			"bridge.hub.address="+hub.Node().Addr().String(), "bridge.hub.topics="+channelTopic+"/# both 1")
		pass := func() { testutil.WaitUntil(time.Now().Add(10 * time.Second)) }
		pass()

		names := []string{
			channelTopic, "/" + channelTopic, channelTopic + "/x", strings.ToLower(channelTopic),
			"MQTT%5FSYS%5FNODES", "inst1%" + channelTopic, "%LMQ%" + channelTopic, "%RETRY%" + channelTopic,
		}
		readers := map[string]*mqtttest.Client{"bridge": hub.Connect("remote", noKeepAlive), "p2p": n.Connect("p2p-reader", noKeepAlive)}
		readers["bridge"].Subscribe("#", 0)
		filters := []string{"#", "+", "+/#", channelTopic + "/#", "$share/all/#", "$share/one/" + channelTopic}
		for i, filter := range append(filters, names...) {
			readers[filter] = n.Connect(fmt.Sprint("reader", i), noKeepAlive)
			readers[filter].Subscribe(filter, 0)
		}
		pass()

		hub.Connect("writer").Publish(channelTopic, clientPayload, 1)
		n.Connect("p2p-writer").Publish(channelTopic+"/p2p/p2p-reader", clientPayload, 1)
		for _, name := range append(names, "t/x,"+channelTopic) { // Commas separate LMQs.
			n.publishInEveryWay(name)
		}
		pass()

		for name, reader := range readers {
			expectOnlyClientPayloads(t, name, reader)
		}
		expectOnlyFrames(t, f.Brokers[0])
	})
}

func (s *simulated) publishInEveryWay(topic string) {
	c := s.Connect("writer", func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(topic), Payload: []byte(clientPayload), QoS: 1}
	})
	for qos := range byte(3) {
		c.Publish(topic, clientPayload, qos)
	}
	c.PublishRetained(topic, clientPayload, 1)
	c.Publish("$delayed/1/"+topic, clientPayload, 1)
	c.Drop()

	_, err := s.admin().Publish(s.t.Context(), &admin.Message{
		Topic: topic, Payload: []byte(clientPayload), QoS: 1, UserProperties: map[string]string{dispatch: channelTopic},
	})
	testutil.Must(s.t, err)
}

func expectOnlyClientPayloads(t *testing.T, name string, c *mqtttest.Client) {
	t.Helper()
	for count := 0; ; count++ {
		packet, err := c.Read(time.Second)
		if err != nil {
			if count == 0 {
				t.Errorf("the reader of %s received nothing: %v", name, err)
			}
			return
		}
		if p, ok := packet.(*mqtt.Publish); !ok || string(p.Payload) != clientPayload {
			t.Fatalf("the reader of %s received %+v", name, packet)
		}
	}
}

// expectOnlyFrames checks that the topic has frames and nothing else, and that no LMQ leads to it
// or away from it.
func expectOnlyFrames(t *testing.T, b *testkit.FakeBroker) {
	t.Helper()
	for _, m := range b.Appended() {
		for queue := range strings.SplitSeq(m.Property(dispatch), ",") {
			if queue != "" && !strings.HasPrefix(queue, "%LMQ%") {
				t.Errorf("a message to %s is also dispatched to %s", m.Topic, queue)
			}
		}
	}

	b.Mu.Lock()
	defer b.Mu.Unlock()
	frames := b.Log[channelTopic+"/0"]
	if len(frames) == 0 {
		t.Error("the node has sent no frames")
	}
	for _, m := range frames {
		if strings.Contains(m.Payload, clientPayload) || m.Property("TAGS") != channelTopic || m.Property(dispatch) != "" {
			t.Errorf("the topic has the message %q with the properties %v", m.Payload, m.Properties())
		}
	}
}

// An account that was set up for version 0.5 may lack all rights to the topic.
func TestNodeIsHealthyWithoutTheChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		f := testkit.StartFakeCluster(t, 1)
		f.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1}
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			denied := r.Fields["topic"] == channelTopic
			if denied {
				r.Reply(remoting.CodeNoPermission, "User:u has no permission to access Topic:"+channelTopic+" from 127.0.0.1", nil, nil)
			}
			return denied
		}
		n := simulate(t, "NAMESRV_ADDR="+f.NameServer.Addr(), "localAddress=127.0.0.1")
		testutil.WaitUntil(time.Now().Add(time.Minute))

		n.Connect("client").Publish("t/x", "served", 1)
		if problems := n.expectExportedProblems(); len(problems) > 0 || strings.Count(n.Log(), "-t "+channelTopic) != 1 {
			t.Errorf("want one warning and no problem, got %v and this log:\n%s", problems, n.Log())
		}
	})
}
