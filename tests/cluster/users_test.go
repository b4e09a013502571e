//go:build rocketmq || long

package cluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Changes reach all nodes while others are being made, starting with the one that creates the
// topic. A node with a stale dataDir or with none gives the right answers from its first CONNECT.
func TestUsers(t *testing.T) {
	t.Parallel()
	o := nodeOptions(rocketmqtest.Shared(t), broker.NoFailover())
	nodes := []*userNode{startUserNode(t, o), startUserNode(t, o), startUserNode(t, o)}
	stop := keepEnrolling(t, nodes)
	for i, tick := 0, time.Tick(200*time.Millisecond); i < 9; i++ {
		admitted, disconnected := enrollAndRevoke(nodes[i%len(nodes)], nodes, fmt.Sprint("02:00:00:00:00:0", i))
		t.Logf("all nodes admitted a user after %v, and disconnected it after %v", admitted, disconnected)
		<-tick
	}
	others := append(stop(), nodes[0].set("a"), nodes[1].set("b"), nodes[2].set("c"))
	for _, n := range nodes {
		n.await(mqtt.Success, others...)
	}

	stale, stolen, old := nodes[2], others[0], others[1]
	bystander, rotated := nodes[1].connect(others[2]), nodes[1].connect(old)
	stale.Stop()
	nodes[0].revoke(stolen)
	current := nodes[0].set(old.Username)
	expectRevocation(t, rotated)
	stale.Start()
	for _, n := range []*userNode{stale, nodes[0], nodes[1]} {
		n.require(mqtt.BadUserNameOrPassword, stolen, old)
		n.require(mqtt.Success, current)
	}
	fresh := startUserNode(t, o)
	fresh.require(mqtt.Success, append(others[2:], current)...)
	fresh.require(mqtt.BadUserNameOrPassword, stolen, old)
	bystander.Ping()
}

// A topic with the name of the users' RocketMQ topic is an ordinary MQTT topic.
func TestUsersAreHiddenFromClients(t *testing.T) {
	t.Parallel()
	requireHiddenTopic(t, "USERS", func(n *userNode, secretName string) { n.revoke(n.set(secretName)) })
}

// requireHiddenTopic checks that clients can neither read nor write a system topic. writeRecord
// must put a name into that topic.
func requireHiddenTopic(t *testing.T, suffix string, writeRecord func(n *userNode, secretName string)) {
	c := rocketmqtest.Shared(t)
	name := c.SystemTopicPrefix() + suffix
	n := startUserNode(t, willOptions(c, broker.NoFailover(), "delayedPublish=true"))
	device := n.set("device")
	var readers []*mqtttest.Client
	for _, filter := range []string{"#", "+", name, name + "/#", "$share/all/#", "$share/one/" + name} {
		reader := n.connect(device)
		reader.Subscribe(filter, 1)
		readers = append(readers, reader)
	}
	const secretName = "zq7-xw9-kv3" // is like no other text, so compression leaves it intact
	writeRecord(n, secretName)
	testutil.Eventually(t, "the topic has the record", func() bool { return strings.Contains(readTopic(t, c, name), secretName) })

	const payload = "sent-by-a-client"
	hello := device.hello("writer")
	hello.HasWill, hello.Will = true, mqtt.Will{Topic: []byte(name), Payload: []byte(payload), QoS: 1}
	writer := mqtttest.Connect(t, n.TCP, hello)
	writer.Publish(name, payload, 1)
	writer.PublishRetained(name, payload, 1)
	writer.Publish("$delayed/1/"+name, payload, 1)
	writer.Drop()
	for _, reader := range readers {
		for pending := 4; pending > 0; { // wildcards also match the messages of other tests
			switch m := reader.Receive(); {
			case string(m.Payload) == payload:
				pending--
			case bytes.HasPrefix(m.Topic, []byte(name)) || bytes.Contains(m.Payload, []byte(secretName)):
				t.Fatalf("a client received %q on %s", m.Payload, m.Topic)
			}
		}
	}
	if stored := readTopic(t, c, name); strings.Contains(stored, payload) {
		t.Errorf("the topic must hold the records and nothing else: %q", stored)
	}
}

// readTopic returns the messages in a topic's first queue on the first broker.
func readTopic(t testing.TB, c *rocketmqtest.Cluster, topic string) string {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	defer client.Close()
	end, err := client.MaxOffset(t.Context(), c.Broker(0).Addr, topic, 0)
	testutil.Must(t, err)

	var all []byte
	for pull := (remoting.PullRequest{Topic: topic, MaxMsgs: 32}); pull.Offset < end; {
		result, err := client.PullSync(t.Context(), c.Broker(0).Addr, &pull)
		testutil.Must(t, err)
		all = append(all, result.Body...)
		_, pull.Offset = result.Outcome(pull.Offset)
	}
	return string(all)
}
