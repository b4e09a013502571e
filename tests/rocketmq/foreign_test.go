//go:build rocketmq || long

package rocketmq

import (
	"bytes"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// RocketMQ applications and MQTT clients can exchange messages in both directions.
func TestForeign(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	createApplicationTopic(t, c, foreignTopic, 4)
	checkForeign(t, c, node(t, c, "staticFirstTopics="+foreignTopic))
}

const foreignTopic = "orders"

// createApplicationTopic creates a topic on the first broker, as mqadmin does.
func createApplicationTopic(t *testing.T, c *rocketmqtest.Cluster, topic string, queues int32) {
	t.Helper()
	rmq := admin(t, c)
	config := remoting.TopicConfig{Topic: topic, ReadQueues: queues, WriteQueues: queues}
	testutil.Must(t, rmq.CreateTopic(t.Context(), c.Broker(0).Addr, config))
	testutil.Eventually(t, "the topic has a route", func() bool { _, err := rmq.Route(t.Context(), topic); return err == nil })
}

// checkForeign checks that a plain RocketMQ producer can send to the clients of the given node, and
// that a RocketMQ consumer can read the messages that those clients publish. The node must list
// foreignTopic.
func checkForeign(t *testing.T, c *rocketmqtest.Cluster, n *broker.Broker) {
	t.Helper()
	const topic = foreignTopic
	rmq := admin(t, c)
	addr := c.Broker(0).Addr

	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "foreign", &box)
	testutil.Must(t, client.Subscribe(1, topic, topic+"/#"))
	for i, p := range []produced{
		{body: "plain", want: topic},
		{body: "tagged", props: "TAGS\x01TagA\x02KEYS\x01k1\x02", want: topic},
		{body: "named", props: "mqttTopic\x01orders/eu/1\x02", want: "orders/eu/1"},
		{body: "like Java", props: "originMqttTopic\x01orders/us/2\x02", want: "orders/us/2"},
		{body: "both", props: "originMqttTopic\x01orders/us/2\x02mqttTopic\x01orders/eu/1\x02", want: "orders/eu/1"},
		{body: "zlib", compress: true, want: topic},
	} {
		p.send(t, rmq, addr, topic, int32(i%4))
		d, err := box.Await(p.body)
		testutil.Must(t, err)
		if d.Topic != p.want {
			t.Errorf("the message produced as %q arrived on %q, want %q", p.body, d.Topic, p.want)
		}
	}

	testutil.Must(t, client.Publish("orders/by/mqtt", "to RocketMQ", 1))
	checkConsumed(t, rmq, addr, topic, "to RocketMQ", map[string]string{
		"TAGS": "MQTT_COMMON", "originMqttTopic": "orders/by/mqtt", "qosLevel": "1", "IS_EMPTY_MSG": "false", "retryTimes": "0",
		"extData": `{"qosLevel":"1"}`,
	})
}

// produced is a message sent by a RocketMQ application's producer.
type produced struct {
	body, props string
	compress    bool
	want        string // the MQTT topic on which clients must receive it
}

func (p produced) send(t *testing.T, rmq *remoting.Client, addr, topic string, queue int32) {
	t.Helper()
	r := &remoting.SendRequest{
		Group: "orders-producer", Topic: topic, QueueID: queue, Born: time.Now(), Properties: p.props, Body: []byte(p.body),
	}
	if p.compress {
		var b bytes.Buffer
		z := zlib.NewWriter(&b)
		_, err := z.Write(r.Body)
		testutil.Must(t, err)
		testutil.Must(t, z.Close())
		r.Body, r.SysFlag = b.Bytes(), int32(message.Compressed)
	}
	testutil.Eventually(t, "the broker accepts the message", func() bool {
		_, err := remotingtest.SendSync(rmq.Send, addr, r)
		var refused *remoting.ResponseError
		// nothing was appended, so it is safe to retry
		if errors.As(err, &refused) && refused.Outcome() == remoting.Busy {
			return false
		}
		testutil.Must(t, err)
		return true
	})
}

// checkConsumed pulls a message like a consumer that subscribes to the MQTT tag, and checks its
// properties.
func checkConsumed(t *testing.T, rmq *remoting.Client, addr, topic, body string, want map[string]string) {
	t.Helper()
	var found *message.Message
	testutil.Eventually(t, "a consumer finds the published message", func() bool {
		for queue := range int32(4) {
			if found == nil {
				found = pull(t.Context(), rmq, addr, topic, queue, body)
			}
		}
		return found != nil
	})
	for name, value := range want {
		if got, _ := message.Property(found.Properties, name); string(got) != value {
			t.Errorf("the consumer sees %s=%q, want %q", name, got, value)
		}
	}
	if key, _ := message.Property(found.Properties, "UNIQ_KEY"); len(key) == 0 {
		t.Error("the consumer sees no UNIQ_KEY")
	}
}

// pull searches a queue for a message with the given body and the tag that all MQTT messages have.
func pull(ctx context.Context, rmq *remoting.Client, addr, topic string, queue int32, body string) *message.Message {
	for offset := int64(0); ; {
		res, err := rmq.PullSync(ctx, addr, &remoting.PullRequest{
			Topic: topic, QueueID: queue, Offset: offset, MaxMsgs: 32, SubscriptionExpr: "MQTT_COMMON",
		})
		if err != nil || res.NextOffset <= offset {
			return nil
		}
		for rest := res.Body; len(rest) > 0; {
			m, more, err := message.Decode(rest)
			if err != nil {
				panic(fmt.Sprintf("cannot decode a pulled message: %v", err))
			}
			if string(m.Body) == body {
				return &m
			}
			rest = more
		}
		offset = res.NextOffset
	}
}
