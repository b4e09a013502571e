package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startJavaProducer returns the settings of a node, and a function that sends a message to the
// RocketMQ topic t in the way of the Java proxy's example, which names only an LMQ.
func startJavaProducer(t *testing.T) (settings []string, produce func(lmq, moreProperties string)) {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	fake := testkit.StartFakeCluster(t, 1)
	fake.Topics = map[string]int{"t": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1}
	fake.Brokers[0].Hook = func(r *remotingtest.Request) bool {
		const searchByTime = 29
		if r.Code == searchByTime {
			r.Reply(0, "", map[string]string{"offset": "0"}, nil)
		}
		return r.Code == searchByTime
	}
	client := fake.Connect(t)
	settings = []string{"NAMESRV_ADDR=" + fake.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true"}
	return settings, func(lmq, moreProperties string) {
		done := make(chan error, 1)
		r := &remoting.SendRequest{Topic: "t", Body: []byte("on"), Properties: "INNER_MULTI_DISPATCH\x01" + lmq + "\x02" + moreProperties}
		client.Send(fake.Brokers[0].Server.Addr(), r, time.Now().Add(time.Minute), func(_ remoting.SendResult, err error) { done <- err })
		testutil.Must(t, <-done)
	}
}

// receivedBy lists the topic and QoS of the messages that arrive until the client has been idle.
func receivedBy(c *mqtttest.Client, acknowledge bool) string {
	var got []string
	for {
		packet, err := c.Read(10 * time.Second)
		if err != nil {
			return strings.Join(got, " ")
		}
		if p, ok := packet.(*mqtt.Publish); ok {
			got = append(got, fmt.Sprintf("%s:%d", p.Topic, p.QoS))
			if acknowledge && p.QoS > 0 {
				c.Acknowledge(p)
			}
		}
	}
}

// A message that names only an LMQ reaches its topic with and without a trailing slash, and each
// session or group gets it once.
func TestLMQReachesBothSpellings(t *testing.T) {
	cases := []struct{ filters, want string }{ // a filter has QoS 1, unless it begins with 0:
		{"t/r1", "t/r1:1"},
		{"t/r1/", "t/r1/:1"},
		{"t/+/", "t/r1/:1"},
		{"t/#", "t/r1:1"},
		{"t/r1/#", "t/r1:1"},
		{"t/r1/+", ""},
		{"t/r2/", ""},
		{"t/r1 t/r1/", "t/r1:1"},
		{"t/r1/ t/+/", "t/r1/:1"},
		{"t/r1/ t/#", "t/r1:1"},
		{"t/r1/ 0:t/#", "t/r1/:1"},
		{"0:t/r1/ t/+", "t/r1:1"},
		{"$share/a/t/r1/", "t/r1/:1"},
		{"$share/b/t/#", "t/r1:1"},
		{"$share/ordered/t/+/", "t/r1/:1"},
		{"$share/ordered/t/#", "t/r1:1"},
	}
	for _, path := range []string{"live", "resend", "catch-up", "catch-up on a new node"} {
		testutil.Simulate(t, path, func(t *testing.T) {
			settings, produce := startJavaProducer(t)
			settings = append(settings, "orderedGroups=ordered")
			n := simulate(t, settings...)
			clients := make([]*mqtttest.Client, len(cases))
			for i, tt := range cases {
				clients[i] = n.Connect(fmt.Sprint(i), mqtttest.Persistent, noKeepAlive)
				for filter := range strings.FieldsSeq(tt.filters) {
					if rest, ok := strings.CutPrefix(filter, "0:"); ok {
						clients[i].Subscribe(rest, 0)
					} else {
						clients[i].Subscribe(filter, 1)
					}
				}
				if strings.HasPrefix(path, "catch-up") {
					clients[i].Disconnect()
				}
			}
			time.Sleep(10 * time.Second)
			produce("%LMQ%t%other%", "")
			produce("%LMQ%t%r1%", "")
			if path == "catch-up on a new node" { // which has to use the topic index
				n.Stop()
				n = simulate(t, settings...)
			}
			for i, tt := range cases {
				if path == "resend" {
					receivedBy(clients[i], false)
					clients[i].Drop()
				}
				if path != "live" {
					clients[i] = n.Connect(fmt.Sprint(i), mqtttest.Persistent, noKeepAlive)
				}
				got := strings.Fields(receivedBy(clients[i], true))
				got = slices.DeleteFunc(got, func(message string) bool { return strings.HasPrefix(message, "t/other") })
				if strings.Join(got, " ") != tt.want {
					t.Errorf("%s: got %q, want %q", tt.filters, got, tt.want)
				}
			}
		})
	}
}

// The copy with a slash needs its own permission, and a message that names its topic has no copy.
func TestLMQSpellingIsRestricted(t *testing.T) {
	testutil.Simulate(t, "acl", func(t *testing.T) {
		settings, produce := startJavaProducer(t)
		acl := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(acl, []byte("topic read t/a/\ntopic read t/b\n"), 0o600))
		n := simulate(t, append(settings, "aclFile="+acl)...)
		slash, both := n.Connect("slash", noKeepAlive), n.Connect("both", noKeepAlive)
		slash.Subscribe("t/+/", 1)
		both.Subscribe("t/+/", 1)
		both.Subscribe("t/+", 1)
		produce("%LMQ%t%a%", "originMqttTopic\x01t/a\x02")
		for _, level := range []string{"a", "b", "c"} {
			produce("%LMQ%t%"+level+"%", "")
		}
		for c, want := range map[*mqtttest.Client]string{slash: "t/a/:1", both: "t/a/:1 t/b:1"} {
			if got := receivedBy(c, true); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
