//go:build rocketmq || long

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// A node that has lost contact with RocketMQ for a moment does not end a connection or a session
// that has begun on another node in the meantime.
func TestLateNodeSparesNewerSessions(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	network := relay.New(t, cluster)
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	passwords := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(passwords, []byte("owner:"+hash+"\nstranger:"+hash+"\n"), 0o600))
	o := nodeOptions(cluster, broker.NoFailover(), "passwordFile="+passwords, "allowAnonymous=true", "isolateUsers=false",
		"bindAddress=127.0.0.1")
	nodes := addresses(startWithRelay(t, network, o))
	late, other := nodes[0], nodes[1]
	as := func(user string) mqtttest.Option {
		return func(p *mqtt.Connect) {
			p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
		}
	}

	// Each of these CONNECTs waits for a record, and together they cover the session log's queues.
	catchUp := func() {
		for i := range 64 {
			mqtttest.Connect(t, late, mqtttest.Hello(fmt.Sprint("late-probe-", i), mqtttest.Persistent)).Disconnect()
		}
	}

	// Without isolateUsers, another user may replace this session while it is offline.
	mqtttest.Connect(t, other, mqtttest.Hello("late-returns", as("owner"), mqtttest.Persistent)).Disconnect()
	catchUp()

	network.Stall()
	mqtttest.Connect(t, late, mqtttest.Hello("late-moves", as("owner"))).Disconnect()
	moved := mqtttest.Connect(t, other, mqtttest.Hello("late-moves", as("owner"), mqtttest.Persistent))
	returned := mqtttest.Connect(t, other, mqtttest.Hello("late-returns", as("owner"), mqtttest.Persistent))
	stranger := mqtttest.Dial(t, late, mqtt.V5)
	stranger.MustSend(mqtttest.Hello("late-returns", as("stranger"), mqtttest.Persistent))
	network.Heal()

	if ack := mqtttest.Expect[mqtt.Connack](stranger); ack.Code != mqtt.NotAuthorized {
		t.Errorf("another user's CONNECT got %v, want Not authorized", ack.Code)
	}
	catchUp()
	for id, c := range map[string]*mqtttest.Client{"late-moves": moved, "late-returns": returned} {
		c.Ping()
		if ack := mqtttest.Dial(t, late, mqtt.V5).Handshake(mqtttest.Hello(id, as("owner"), mqtttest.Persistent)); !ack.SessionPresent {
			t.Errorf("%s has lost its session", id)
		}
	}
}
