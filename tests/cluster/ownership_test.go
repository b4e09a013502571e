//go:build rocketmq || long

package cluster

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// A node that has lost contact with RocketMQ for a moment does not end a connection or a session
// that has begun on another node in the meantime.
func TestLateNodeSparesNewerSessions(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	network := relay.New(t, cluster)
	const key = "a-secret-key"
	o := nodeOptions(cluster, broker.NoFailover(), "username=owner", "secretKey="+key, "allowAnonymous=true", "bindAddress=127.0.0.1")
	nodes := addresses(startWithRelay(t, network, o))
	late, other := nodes[0], nodes[1]
	asOwner := func(p *mqtt.Connect) {
		p.HasUsername, p.Username = true, []byte("owner")
		p.HasPassword, p.Password = true, []byte(auth.Password(key, string(p.ClientID)))
	}

	// Each of these CONNECTs waits for a record, and together they cover the session log's queues.
	catchUp := func() {
		for i := range 64 {
			mqtttest.Connect(t, late, mqtttest.Hello(fmt.Sprint("late-probe-", i), mqtttest.Persistent)).Disconnect()
		}
	}

	// An anonymous client has left a session, which a user may replace while it is offline.
	mqtttest.Connect(t, other, mqtttest.Hello("late-returns", mqtttest.Persistent)).Disconnect()
	catchUp()

	network.Stall()
	mqtttest.Connect(t, late, mqtttest.Hello("late-moves")).Disconnect()
	moved := mqtttest.Connect(t, other, mqtttest.Hello("late-moves", mqtttest.Persistent))
	returned := mqtttest.Connect(t, other, mqtttest.Hello("late-returns", mqtttest.Persistent))
	stranger := mqtttest.Dial(t, late, mqtt.V5)
	stranger.MustSend(mqtttest.Hello("late-returns", asOwner, mqtttest.Persistent))
	network.Heal()

	if ack := mqtttest.Expect[mqtt.Connack](stranger); ack.Code != mqtt.NotAuthorized {
		t.Errorf("another user's CONNECT got %v, want Not authorized", ack.Code)
	}
	catchUp()
	for id, c := range map[string]*mqtttest.Client{"late-moves": moved, "late-returns": returned} {
		c.Ping()
		if ack := mqtttest.Dial(t, late, mqtt.V5).Handshake(mqtttest.Hello(id, mqtttest.Persistent)); !ack.SessionPresent {
			t.Errorf("%s has lost its session", id)
		}
	}
}
