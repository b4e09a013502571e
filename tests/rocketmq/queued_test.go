//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// With the Java proxy's keys, a sleeping device that subscribes at QoS 0 gets its commands, both
// from an application and from an MQTT client, and on any node.
func TestSignatureFleetQueuesQoS0(t *testing.T) {
	t.Parallel()
	const key, count = "the-fleets-key", 8
	c := rocketmqtest.Shared(t)
	topic := unusedTopic(c, "chargers")
	createApplicationTopic(t, c, topic, 4)
	set := []string{"staticFirstTopics=" + topic, "username=fleet", "secretKey=" + key}
	a, b := node(t, c, set...), node(t, c, set...)
	broker.AwaitSettled(t, a, b)
	connect := func(n *broker.Broker, id string) *mqtttest.Client {
		return mqtttest.Connect(t, n.TCP, mqtttest.Hello(id, mqtttest.V311, mqtttest.Persistent, func(p *mqtt.Connect) {
			p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("fleet"), true, []byte(auth.Password(key, id))
		}))
	}

	charger := connect(a, "charger-17")
	charger.Subscribe(topic+"/17", 0)
	charger.Disconnect()
	rmq := admin(t, c)
	for i := range count {
		produced{body: fmt.Sprint(i), props: "mqttTopic\x01" + topic + "/17\x02"}.send(t, rmq, c.Broker(0).Addr, topic, int32(i%4))
	}
	backEnd := connect(a, "back-end")
	backEnd.Publish(topic+"/17", "at QoS 0", 0)
	backEnd.Publish(topic+"/17", "at QoS 1", 1)

	charger = connect(b, "charger-17")
	for i := range count {
		charger.ExpectMessage(topic+"/17", fmt.Sprint(i), 0)
	}
	charger.ExpectMessage(topic+"/17", "at QoS 0", 0)
	charger.ExpectMessage(topic+"/17", "at QoS 1", 0)
	charger.Disconnect()

	charger = connect(a, "charger-17")
	backEnd.Publish(topic+"/17", "nothing is repeated", 0)
	charger.ExpectMessage(topic+"/17", "nothing is repeated", 0)
}
