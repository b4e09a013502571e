package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/renewal"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// shortRetention is how long the broker of a forgetfulCluster keeps a message.
const shortRetention = 40 * time.Second

// forgetfulCluster has a broker that deletes old messages once per second. Its nodes have already
// learned its retention from the first deletions.
type forgetfulCluster struct {
	*unevenCluster
	nodes   []*unevenNode
	backend *mqtttest.Client // connected to the first node
}

func startForgetfulCluster(t *testing.T, nodes int, settings ...string) *forgetfulCluster {
	c := &forgetfulCluster{unevenCluster: startUnevenCluster(t)}
	c.Topics["fleet"] = 4
	for range nodes {
		c.nodes = append(c.nodes, c.start(0, settings...))
	}
	c.backend = c.nodes[0].Connect("backend")
	c.backend.Publish("fleet/first", "the registry gets its first note", 1)

	// A node learns a broker's retention from a queue that is never idle, which on a real broker is
	// one of the session log.
	go func() {
		for syncutil.Sleep(t.Context(), time.Second) {
			c.Brokers[0].Produce("MQTT_SYS_TOPIC", "filler", "")
			c.Brokers[0].Produce("fleet", "fleet/others", "")
			c.Brokers[0].Expire(time.Now().Add(-shortRetention))
		}
	}()
	time.Sleep(shortRetention + 5*time.Second)
	return c
}

// subscribeAndSleep leaves an offline session with a QoS 2 subscription to fleet/ID/#.
func (n *unevenNode) subscribeAndSleep(id string) {
	device := n.Connect(id, forAnHour)
	device.Subscribe("fleet/"+id+"/#", 2)
	device.Disconnect()
}

// resume returns the connection of a client whose session must exist.
func (n *unevenNode) resume(id string) *mqtttest.Client {
	n.t.Helper()
	device := n.Dial(mqtt.V5)
	if !device.Handshake(mqtttest.Hello(id, forAnHour)).SessionPresent {
		n.t.Fatalf("%s has lost its session", id)
	}
	return device
}

// startRenewer renews sessions as if RocketMQ had a shortRetention.
func (s *simulated) startRenewer(limits renewal.Limits) *renewal.Renewer {
	st := node.RocketMQOf(s.Node())
	r := renewal.New(renewal.Options{
		Store: st, SessionLog: st.SessionLog(), Sessions: s.Node().Sessions(), Log: slog.New(slog.DiscardHandler),
		Retention: func() time.Duration { return shortRetention }, Limits: limits,
	})
	go r.Run(s.t.Context())
	return r
}

// renewedBacklog returns the carriers that a stored session refers to.
func (s *simulated) renewedBacklog(id string) store.Imported {
	s.t.Helper()
	stored, err := node.RocketMQOf(s.Node()).SessionLog().Load(id)
	testutil.Must(s.t, err)
	b, _ := stored.Imported()
	return b
}

// expiringBacklogs returns the lines of the problems about retention on all nodes.
func (c *forgetfulCluster) expiringBacklogs() string {
	var lines []string
	for _, n := range c.nodes {
		for _, p := range overviewOf(n.admin()).Problems {
			if p.Is(health.BacklogExpiring) {
				lines = append(lines, fmt.Sprintf("%s %s: %s", p.Subject.Kind, p.Subject.Name, p.Line()))
			}
		}
	}
	return strings.Join(lines, "\n")
}

// expectNoLoss checks that no node has reported a loss, or a risk of one.
func (c *forgetfulCluster) expectNoLoss() {
	c.t.Helper()
	for _, n := range c.nodes {
		if log := n.Log(); strings.Contains(log, "messages expired from the log") || strings.Contains(log, "going to delete") {
			c.t.Errorf("a node has reported a loss:\n%s", log)
		}
	}
}

// awaitCarrier returns after the first carrier has been stored, and before a session refers to it.
func (c *forgetfulCluster) awaitCarrier() {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < shortRetention; time.Sleep(shortRetention / 200) {
		if _, carriers := c.storedBytes("MQTT_DEFAULT"); carriers > 0 {
			return
		}
	}
	c.t.Fatal("no carrier was stored")
}

// storedBytes returns the size of the bodies that a RocketMQ topic has ever got, and their number.
func (c *unevenCluster) storedBytes(topic string) (bytes, messages int) {
	b := c.Brokers[0]
	b.Mu.Lock()
	defer b.Mu.Unlock()
	for key, log := range b.Log {
		if strings.HasPrefix(key, topic+"/") {
			for _, m := range log {
				bytes, messages = bytes+len(m.Raw.Body), messages+1
			}
		}
	}
	return bytes, messages
}
