//go:build rocketmq || long

package rocketmq

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A message published to FIRST/p2p/CLIENT-ID reaches that client on any node without a SUBSCRIBE,
// and is kept while the client is offline. The sender can be an MQTT client or a RocketMQ producer.
// FIRST is a first-level topic that is either listed in staticFirstTopics or registered with the
// name servers for Java proxies.
func TestP2P(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	rmq, addr := admin(t, c), c.Broker(0).Addr
	const topic = "p2pfleet"
	testutil.Must(t, rmq.CreateTopic(t.Context(), addr,
		remoting.TopicConfig{Topic: topic, ReadQueues: 4, WriteQueues: 4, Perm: remoting.PermRead | remoting.PermWrite}))
	testutil.Eventually(t, "the topic has a route", func() bool { _, err := rmq.Route(t.Context(), topic); return err == nil })
	testutil.Must(t, c.PutKV(t.Context(), "LMQ", "ALL_FIRST_TOPICS", topic))
	a, b := node(t, c, "enableMetaModule=true"), node(t, c, "staticFirstTopics="+topic)
	broker.AwaitSettled(t, a, b)

	var live, kept mqtttest.Inbox
	mqtttest.ConnectAsync(t, a.TCP, "p2p-live", &live)
	device := mqtttest.ConnectAsync(t, a.TCP, "p2p-kept", &kept, mqtttest.Persistent)
	pub := mqtttest.ConnectAsync(t, b.TCP, "p2p-pub", &mqtttest.Inbox{})
	sent := map[*mqtttest.Inbox]int{}
	sendP2P := func(box *mqtttest.Inbox, id, how string) {
		t.Helper()
		for i, p := range []produced{
			{body: how + " from MQTT", want: topic + "/p2p/" + id},
			{body: how + " by its topic", props: "mqttTopic\x01" + topic + "/p2p/" + id + "/x\x02", want: topic + "/p2p/" + id + "/x"},
			{body: how + " by its light queue", props: "INNER_MULTI_DISPATCH\x01%LMQ%%p2p%" + id + "%\x02", want: "/p2p/" + id + "/"},
		} {
			if i == 0 {
				testutil.Must(t, pub.Publish(p.want, p.body, 2))
			} else {
				p.send(t, rmq, addr, topic, int32(i))
			}
			sent[box]++
			if how == "offline" {
				continue
			}
			expectProduced(t, box, p)
		}
	}
	sendP2P(&live, "p2p-live", "live")
	sendP2P(&kept, "p2p-kept", "live")
	device.Disconnect()
	sendP2P(&kept, "p2p-kept", "offline")
	device = mqtttest.ConnectAsync(t, b.TCP, "p2p-kept", &kept, mqtttest.Persistent)
	if !device.SessionPresent {
		t.Error("the session was lost")
	}
	expectProduced(t, &kept, produced{body: "offline from MQTT", want: topic + "/p2p/p2p-kept"})
	expectProduced(t, &kept, produced{body: "offline by its topic", want: topic + "/p2p/p2p-kept/x"})
	expectProduced(t, &kept, produced{body: "offline by its light queue", want: "/p2p/p2p-kept/"})
	sendP2P(&kept, "p2p-kept", "moved")
	device.Disconnect()
	mqtttest.ConnectAsync(t, a.TCP, "p2p-kept", &kept, mqtttest.Persistent)
	sendP2P(&kept, "p2p-kept", "back")
	for box, n := range sent {
		if box.Len() != n {
			t.Errorf("received %d messages, want %d: %v", box.Len(), n, box.Deliveries())
		}
	}
}

// expectProduced waits for a message from a RocketMQ producer and checks its topic.
func expectProduced(t *testing.T, box *mqtttest.Inbox, p produced) {
	t.Helper()
	d, err := box.Await(p.body)
	testutil.Must(t, err)
	if d.Topic != p.want {
		t.Errorf("%q arrived on %q, want %q", p.body, d.Topic, p.want)
	}
}
