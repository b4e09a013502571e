//go:build long

package rocketmq

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A consumer can start before the first publish, even on a topic of a namespace. A subscription
// creates nothing.
func TestStaticTopicsExistAtStartup(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	first, rmq := "inst1%"+unusedTopic(c, "static"), admin(t, c)
	n := node(t, c, "staticFirstTopics="+first, "percentFirstTopics=true", "topicQueueNums=4")
	_, err := rmq.Route(t.Context(), first)
	testutil.Must(t, err)

	var box mqtttest.Inbox
	device, other := mqtttest.ConnectAsync(t, n.TCP, "static", &box), unusedTopic(c, "subscribed")
	testutil.Must(t, device.Subscribe(1, first+"/#", other+"/#"))
	testutil.Must(t, mqtttest.Wait(device.Send(&mqtt.Publish{
		QoS: 1, Topic: []byte(first + "/a"), Payload: []byte("up"), User: []mqtt.UserProperty{{Key: []byte("DELAY"), Value: []byte("9")}},
	}), "publish"))
	checkConsumed(t, rmq, c.Broker(0).Addr, first, "up", map[string]string{
		"originMqttTopic": first + "/a", "userProperty": `[{"key":"DELAY","value":"9"}]`, "user_DELAY": "9", "DELAY": "",
	})
	produced{body: "down", props: "mqttTopic\x01" + first + "/b\x02"}.send(t, rmq, c.Broker(0).Addr, first, 0)
	for _, payload := range []string{"up", "down"} {
		_, err = box.Await(payload)
		testutil.Must(t, err)
	}
	if _, err := rmq.Route(t.Context(), other); !errors.Is(err, remoting.ErrTopicNotExist) {
		t.Errorf("the topic of a subscription: %v, want ErrTopicNotExist", err)
	}
}

// A device on node B subscribes under a first-level topic that does not exist. Another cell then
// creates the topic and sends at once. A subscriber to # on node A receives that message.
func TestFirstMessageOfAnotherCellsTopic(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b, rmq := node(t, c), node(t, c), admin(t, c)
	var everything mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, a.TCP, "everything", &everything).Subscribe(1, "#"))
	for _, variant := range []string{"stays", "leaves", "raced"} {
		first := unusedTopic(c, variant)
		device := mqtttest.ConnectAsync(t, b.TCP, variant, &mqtttest.Inbox{})
		testutil.Must(t, device.Subscribe(1, first+"/z"))
		if variant == "leaves" {
			testutil.Must(t, device.Unsubscribe(first+"/z"))
		}
		late := mqtttest.ConnectAsync(t, a.TCP, variant+"-late", &mqtttest.Inbox{})
		testutil.Must(t, rmq.CreateTopic(t.Context(), c.Broker(0).Addr,
			remoting.TopicConfig{Topic: first, ReadQueues: 1, WriteQueues: 1, SysFlag: remoting.SysFlagMQTT}))
		produced{body: variant, props: "mqttTopic\x01" + first + "/z\x02"}.send(t, rmq, c.Broker(0).Addr, first, 0)
		sent := time.Now()
		if variant == "raced" { // Node A finds the topic before node B has registered it.
			testutil.Eventually(t, "the message can be read", func() bool {
				_, err := rmq.Route(t.Context(), first)
				return err == nil && hasMessage(t, rmq, c.Broker(0).Addr, first)
			})
			testutil.Must(t, late.Subscribe(1, first+"/other"))
		}
		_, err := everything.Await(variant)
		testutil.Must(t, err)
		t.Logf("%s: the message arrived after %v", variant, time.Since(sent))
	}
}

// Devices may subscribe to FIFO and DELAY topics. Only publishing to one causes a warning.
func TestTypedTopics(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	rmq, published := admin(t, c), unusedTopic(c, "published")
	types := map[string]string{unusedTopic(c, "FIFO"): "FIFO", unusedTopic(c, "DELAY"): "DELAY", published: "FIFO"}
	for first, kind := range types {
		testutil.Must(t, c.Broker(0).CreateTypedTopic(first, kind))
		testutil.Eventually(t, "the topic has a route", func() bool { _, err := rmq.Route(t.Context(), first); return err == nil })
	}
	n := node(t, c, "staticFirstTopics="+strings.Join(slices.Collect(maps.Keys(types)), ","))
	var box mqtttest.Inbox
	device := mqtttest.ConnectAsync(t, n.TCP, "typed", &box)
	for kind, props := range map[string]string{"FIFO": "__SHARDINGKEY\x01group\x02", "DELAY": "DELAY\x011\x02"} {
		first := unusedTopic(c, kind)
		testutil.Must(t, device.Subscribe(1, first))
		produced{body: kind, props: props}.send(t, rmq, c.Broker(0).Addr, first, 0)
		_, err := box.Await(kind)
		testutil.Must(t, err)
	}
	testutil.Must(t, device.Publish(published+"/a", "normal", 1))
	const warning = "is not configured for normal messages"
	testutil.Eventually(t, "the node warns", func() bool { return strings.Contains(n.Log(), warning) })
	for line := range strings.Lines(n.Log()) {
		if strings.Contains(line, warning) && !strings.Contains(line, published) {
			t.Errorf("a subscription caused a warning: %s", line)
		}
	}
}

// A Java consumer selects messages by an MQTT 5 user property.
func TestSQL92Filter(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		BrokerConf: map[string]string{"enablePropertyFilter": "true"},
	})
	device := mqtttest.ConnectAsync(t, node(t, c).TCP, "filtered", &mqtttest.Inbox{})
	for _, m := range [][2]string{{"us", "30"}, {"eu", "10"}, {"eu", "30"}} {
		testutil.Must(t, mqtttest.Wait(device.Send(&mqtt.Publish{
			QoS: 1, Topic: []byte("filtered/a"), Payload: []byte(m[0] + m[1]),
			User: []mqtt.UserProperty{{Key: []byte("region"), Value: []byte(m[0])}, {Key: []byte("max-temp"), Value: []byte(m[1])}},
		}), "publish"))
	}
	out := mustRun(t, java(t, "testdata/Filter.java", c.Namesrv(), "filtered", "user_region = 'eu' AND user_max_temp > 20"))
	if !strings.Contains(out, "first eu30\n") {
		t.Errorf("the consumer printed %q", out)
	}
}
