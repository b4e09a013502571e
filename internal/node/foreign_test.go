package node_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const listPay = "staticFirstTopics=pay"

// sharedRocketMQ is a cluster in which an application has, or will have, the topic pay.
type sharedRocketMQ struct {
	*testkit.FakeCluster
	t *testing.T
}

func onSharedRocketMQ(t *testing.T, name string, test func(*testing.T, sharedRocketMQ)) {
	testutil.Simulate(t, name, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		c := sharedRocketMQ{testkit.StartFakeCluster(t, 1), t}
		c.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, retainedLog: 1, "MQTT_SYS_TOPIC": 1}
		c.Brokers[0].Hook = new(operatedCluster).intercept
		test(t, c)
	})
}

func (c sharedRocketMQ) settings(own []string) []string {
	return append([]string{"NAMESRV_ADDR=" + c.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true"}, own...)
}

func (c sharedRocketMQ) start(settings ...string) *simulated {
	return simulate(c.t, c.settings(settings)...)
}

func (c sharedRocketMQ) reload(s *simulated, settings ...string) {
	s.Reload(nodetest.Config(c.t, "", c.settings(settings)...))
	time.Sleep(time.Second)
}

// produce sends a message that matches the filters pay/# and +/+/+, and is addressed to a client.
func (c sharedRocketMQ) produce(payload string) { c.Brokers[0].Produce("pay", "pay/p2p/p2p", payload) }

func (c sharedRocketMQ) expectNothingStored() {
	c.t.Helper()
	for _, m := range c.Brokers[0].Appended() {
		if m.Payload == clientPayload {
			c.t.Errorf("a message to %s was stored", m.Topic)
		}
	}
}

func (s *simulated) expectTopicRefused(want bool) {
	s.t.Helper()
	isNamed := func(p health.Problem) bool {
		return p.Is(health.RocketMQTopicRefused) && strings.Contains(p.Text, "staticFirstTopics")
	}
	if all := overviewOf(s.admin()).Problems; slices.ContainsFunc(all, isNamed) != want {
		s.t.Errorf("the problems are %+v", all)
	}
}

// expectPayloads reads and acknowledges messages until none arrives for a while.
func expectPayloads(t *testing.T, name string, c *mqtttest.Client, want string) {
	t.Helper()
	var got []string
	for {
		packet, err := c.Read(10 * time.Second)
		if err != nil {
			break
		}
		if p, ok := packet.(*mqtt.Publish); ok {
			got = append(got, string(p.Payload))
			c.Acknowledge(p)
		}
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s got %q, want %q", name, got, want)
	}
}

func fromBeginning(p *mqtt.Subscribe) {
	p.User = []mqtt.UserProperty{{Key: []byte("rocketmqtt-from"), Value: []byte("beginning")}}
}

func TestForeignTopicCannotBeWritten(t *testing.T) {
	for _, setting := range []string{"maxFirstTopics=100", "maxFirstTopics=1"} {
		onSharedRocketMQ(t, setting, func(t *testing.T, c sharedRocketMQ) {
			c.AddUnmarked("pay")
			n := c.start(setting, "delayedPublish=true")
			n.Connect("other").Publish("t", "x", 1)
			n.expectTopicRefused(false)

			for _, name := range []string{"pay", "/pay/x", "pay/p2p/other", "$delayed/1/pay/x"} {
				n.expectPublishesRefused(name)
			}
			time.Sleep(time.Minute)
			c.expectNothingStored()
			n.expectTopicRefused(true)
			if left, err := n.admin().CountRetained("#"); left != 0 || err != nil {
				t.Errorf("%d messages are retained: %v", left, err)
			}
		})
	}
}

func (s *simulated) expectPublishesRefused(name string) {
	s.t.Helper()
	v5 := s.Connect("v5", mqtttest.Persistent)
	v5.Publish(name, clientPayload, 0)
	for _, retain := range []bool{false, true} {
		for qos, ack := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
			p := v5.Message(name, clientPayload, qos)
			p.Retain = retain
			v5.MustSend(p)
			v5.ExpectCode(ack, mqtt.NotAuthorized)

			v3 := s.Connect("v3", mqtttest.V311, mqtttest.Persistent)
			v3.MustSend(p)
			if got := v3.ReadToEnd(); len(got) > 0 {
				s.t.Errorf("%s: an MQTT 3 client got %+v", name, got[0])
			}
		}
	}

	dying := s.Dial(mqtt.V5)
	dying.MustSend(mqtttest.Hello("dying", withRetainedWill(name, 1)))
	if code := mqtttest.Expect[mqtt.Connack](dying).Code; code != mqtt.NotAuthorized {
		s.t.Errorf("%s: the will was answered with %v", name, code)
	}

	for qos := range byte(3) {
		_, err := s.admin().Publish(s.t.Context(), &admin.Message{Topic: name, Payload: []byte(clientPayload), QoS: qos})
		expectNamesKey(s.t, err)
		expectNamesKey(s.t, s.Node().Publish(s.t.Context(), &store.Message{Topic: name, Payload: []byte(clientPayload), QoS: qos}))
	}
}

func expectNamesKey(t *testing.T, err error) {
	t.Helper()
	text := fmt.Sprintf("%v %#v", err, err)
	if !strings.Contains(text, "staticFirstTopics") {
		t.Errorf("want a refusal that names the key, got %s", text)
	}
}

func TestForeignTopicCannotBeRead(t *testing.T) {
	onSharedRocketMQ(t, "existing", func(t *testing.T, c sharedRocketMQ) {
		c.AddUnmarked("pay")
		c.produce("old")
		n := c.start()
		reader := n.Connect("p2p", noKeepAlive)
		reader.Subscribe("#", 1, fromBeginning)
		for _, filter := range []string{"pay/#", "/pay/#", "pay", "$share/g/pay/#"} {
			if codes := reader.TrySubscribe(1, filter); codes[0] != mqtt.NotAuthorized {
				t.Errorf("%s was answered with %v", filter, codes)
			}
		}
		reader.Subscribe("+/+/+", 1, fromBeginning)
		reader.Subscribe("$share/g/#", 1)
		c.produce("new")
		expectPayloads(t, "the client", reader, "")

		_, err := n.admin().Logged("pay/#", "", 10)
		expectNamesKey(t, err)
		if page, err := n.admin().Logged("#", "", 10); err != nil || len(page.Messages) > 0 || page.Incomplete {
			t.Errorf("the log has %+v: %v", page, err)
		}
		why, err := n.admin().Cluster().Explain(t.Context(), "pay/x", "", "")
		if err != nil || !strings.Contains(why.Remedy, "staticFirstTopics") {
			t.Errorf("the explanation is %+v: %v", why, err)
		}
		testutil.Must(t, n.admin().Export(t.Context(), io.Discard))
	})
}

// readers are persistent sessions, one for each way in which a message of pay can arrive.
type readers map[string]*mqtttest.Client

func (s *simulated) connectReaders(subscribe bool) readers {
	all := readers{}
	for id, filter := range map[string]string{"literal": "pay/#", "wildcard": "#", "group": "$share/g/pay/#", "p2p": "t"} {
		all[id] = s.Connect(id, mqtttest.Persistent, noKeepAlive)
		if subscribe {
			all[id].Subscribe(filter, 1)
		}
	}
	return all
}

func (all readers) expect(t *testing.T, want string) {
	t.Helper()
	for id, c := range all {
		expectPayloads(t, id, c, want)
	}
}

func (all readers) disconnect() {
	for _, c := range all {
		c.Disconnect()
	}
}

func TestSubscriptionsWaitForForeignTopic(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		onSharedRocketMQ(t, fmt.Sprint("created later, restart=", restarts), func(t *testing.T, c sharedRocketMQ) {
			n := c.start()
			all := n.connectReaders(true)
			delete(all, "p2p") // It covers only the topics that were listed when it connected.
			c.AddUnmarked("pay")
			c.produce("1")
			all.expect(t, "")
			n.expectTopicRefused(true)
			if restarts {
				n.Stop()
				n = c.start()
				all = n.connectReaders(false)
				delete(all, "p2p")
				time.Sleep(5 * time.Minute)
				all.expect(t, "")
				n.expectTopicRefused(true)
			}

			c.reload(n, listPay)
			all.expect(t, "1")
			n.expectTopicRefused(false)
			if strings.Contains(n.Log(), "needRestart=staticFirstTopics") {
				t.Error("the key needs a restart")
			}
		})

		onSharedRocketMQ(t, fmt.Sprint("unlisted, restart=", restarts), func(t *testing.T, c sharedRocketMQ) {
			c.AddUnmarked("pay")
			n := c.start(listPay)
			all := n.connectReaders(true)
			c.produce("1")
			all.expect(t, "1")
			if restarts {
				all.disconnect()
				c.produce("2")
				n.Stop()
				n = c.start()
				all = n.connectReaders(false)
			} else {
				c.reload(n)
				c.produce("2")
			}
			time.Sleep(5 * time.Minute)
			c.produce("3")
			n.Connect("publisher").Publish("t", "other", 1)
			expectPayloads(t, "wildcard", all["wildcard"], "other")
			expectPayloads(t, "p2p", all["p2p"], "other")
			all.expect(t, "")
			n.expectTopicRefused(true)
			n.expectPublishesRefused("pay/x")

			c.reload(n, listPay)
			all.expect(t, "2 3")
		})
	}
}

// A session does not wait forever for a topic that is never listed again.
func TestWaitForForeignTopicEnds(t *testing.T) {
	onSharedRocketMQ(t, "expired", func(t *testing.T, c sharedRocketMQ) {
		c.AddUnmarked("pay")
		n := c.start(listPay)
		n.Connect("p2p", mqtttest.Persistent).Disconnect()
		c.produce("1")
		time.Sleep(time.Second)
		n.Stop()

		n = c.start()
		device := n.Connect("p2p", mqtttest.Persistent, noKeepAlive)
		device.Subscribe("$SYS/caught-up", 0)
		if got := receivedBy(device, true); got != "" {
			t.Errorf("got %s before the message has expired", got)
		}
		c.Brokers[0].Trim("pay/0")
		c.produce("2")
		time.Sleep(time.Minute)
		if got := receivedBy(device, true); got != "$SYS/caught-up:0" {
			t.Errorf("got %q, want only the marker", got)
		}
	})
}

func TestJavaListOpensTopicsWithoutMetaModule(t *testing.T) {
	onSharedRocketMQ(t, "listed", func(t *testing.T, c sharedRocketMQ) {
		c.AddUnmarked("pay")
		c.KV = map[string]string{"ALL_FIRST_TOPICS": "pay"}
		n := c.start("enableMetaModule=false")
		device := n.Connect("device", noKeepAlive)
		device.Subscribe("pay/#", 1)
		n.Connect("publisher").Publish("pay/x", "up", 1)
		expectPayloads(t, "the client", device, "up")
	})
}

func TestForeignTopicIsNotBridgedOrImported(t *testing.T) {
	onSharedRocketMQ(t, "bridge", func(t *testing.T, c sharedRocketMQ) {
		c.AddUnmarked("pay")
		hub := simulate(t)
		bridge := []string{"bridge.hub.address=" + hub.Node().Addr().String(), "bridge.hub.topics=pay/# in 1"}
		n := c.start(bridge...)
		time.Sleep(time.Minute)
		hub.Connect("remote").Publish("pay/x", clientPayload, 1)
		time.Sleep(time.Minute)
		c.expectNothingStored()

		c.reload(n, append(bridge, listPay)...)
		time.Sleep(2 * time.Minute)
		if !slices.ContainsFunc(c.Brokers[0].Appended(), func(m testkit.Sent) bool { return m.Payload == clientPayload }) {
			t.Error("the bridge has acknowledged and lost the message")
		}
	})

	onSharedRocketMQ(t, "import", func(t *testing.T, c sharedRocketMQ) {
		c.AddUnmarked("pay")
		source := simulate(t, "delayedPublish=true")
		source.storeUnchecked(store.Message{Topic: "pay/x", Payload: []byte(clientPayload), QoS: 1, Retain: true})
		leftOut := source.copyTo(c.start("delayedPublish=true"))
		if text := fmt.Sprint(leftOut); strings.Count(text, "staticFirstTopics") != 2 {
			t.Errorf("left out %s, want the retained and the delayed message", text)
		}
	})
}

func TestStartupSaysIfNoTopicCanBeUsed(t *testing.T) {
	for name, want := range map[string]bool{"none": true, "static": false, "java": false, "may create": false} {
		onSharedRocketMQ(t, name, func(t *testing.T, c sharedRocketMQ) {
			c.Brokers[0].Hook = func(r *remotingtest.Request) bool {
				isDenied := r.Code == testkit.CodeCreateTopic && name != "may create"
				if isDenied {
					r.Reply(remoting.CodeNoPermission, "User:u has no permission to access Topic:x from 127.0.0.1", nil, nil)
				}
				return isDenied
			}
			var settings []string
			switch name {
			case "static":
				settings = []string{"staticFirstTopics=t"}
			case "java":
				c.KV = map[string]string{"ALL_FIRST_TOPICS": "t"}
			}
			log := c.start(settings...).Log()
			if strings.Contains(log, node.NoFirstTopicsText) != want || strings.Contains(log, "right=Create") {
				t.Errorf("unexpected log:\n%s", log)
			}
		})
	}
}
