//go:build rocketmq || long

package rocketmq

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Two installations with different values of systemTopicPrefix share the messages on a RocketMQ
// cluster, and nothing else.
func TestTwoInstallations(t *testing.T) {
	t.Parallel()
	one, two := rocketmqtest.Shared(t), rocketmqtest.Shared(t)
	a, b := node(t, one, metaOn...), node(t, two, metaOn...)
	for _, name := range []string{"TOPIC", "SESSION", "RETAINED"} {
		if _, err := admin(t, one).Route(t.Context(), one.SystemTopicPrefix()+name); err != nil {
			t.Errorf("system topic %s: %v", one.SystemTopicPrefix()+name, err)
		}
	}

	// The same client ID has a separate session in each installation, and shared subscription
	// groups are separate too.
	var inboxA, inboxB mqtttest.Inbox
	deviceA := mqtttest.ConnectAsync(t, a.TCP, "device", &inboxA, mqtttest.Persistent)
	deviceB := mqtttest.ConnectAsync(t, b.TCP, "device", &inboxB, mqtttest.Persistent)
	if deviceB.SessionPresent {
		t.Error("the second installation has resumed a session of the first")
	}
	for _, device := range []*mqtttest.Async{deviceA, deviceB} {
		testutil.Must(t, device.Subscribe(1, "$share/g/installations/#"))
	}
	deviceA.MustRetain(t, "installations/a", "from a", 1)
	deviceB.MustRetain(t, "installations/b", "from b", 1)
	for _, inbox := range []*mqtttest.Inbox{&inboxA, &inboxB} {
		for _, payload := range []string{"from a", "from b"} {
			_, err := inbox.Await(payload)
			testutil.Must(t, err)
		}
	}
	expectRetained(t, "the first installation", "installations/#", map[string]string{"installations/a": "from a"}, a)
	expectRetained(t, "the second installation", "installations/#", map[string]string{"installations/b": "from b"}, b)

	// A client publishes to a topic that is named like the other installation's session log. The
	// message is stored in the default topic, so it reaches only MQTT subscribers.
	name := two.SystemTopicPrefix() + "SESSION/x"
	testutil.Must(t, deviceA.Subscribe(1, name))
	testutil.Must(t, deviceA.Publish(name, "not a record", 1))
	_, err := inboxA.Await("not a record")
	testutil.Must(t, err)

	// A new node with the same prefix joins the installation.
	joined := node(t, two, metaOn...)
	if !mqtttest.ConnectAsync(t, joined.TCP, "device", &inboxB, mqtttest.Persistent).SessionPresent {
		t.Error("a node with the same prefix does not find the session")
	}
	testutil.Must(t, deviceA.Publish("installations/a", "still connected", 1))
}
