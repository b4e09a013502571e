//go:build long

package rocketmq

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// firstLevels is maxFirstTopics of the nodes in front of each version.
const firstLevels = 12

// site is a cluster of one version with two nodes.
type site struct {
	t    *testing.T
	c    *rocketmqtest.Cluster
	a, b *broker.Broker
}

// What must work on every version of RocketMQ that is supported.
func TestVersions(t *testing.T) {
	for _, v := range rocketmqtest.Versions() {
		t.Run(v, func(t *testing.T) {
			c := rocketmqtest.Start(t, rocketmqtest.Options{Version: v, SyncFlush: true})
			o := nodeOptions(c, fmt.Sprint("maxFirstTopics=", firstLevels), "queueFailover=60s")
			o.Errors = v == rocketmqtest.V497 // while its disk is full none can say that it lives, and who can first takes the others for dead
			s := &site{t: t, c: c, a: broker.Start(t, o), b: broker.Start(t, o)}
			s.foundLate()
			s.across()
			s.persistent()
			s.history()
			foreign(t, c, s.b)
			if v == rocketmqtest.V497 || v == rocketmqtest.V540 {
				s.spread()
			}
			if v == rocketmqtest.V497 {
				wentBack(t, c, s.a, s.b)
			}
			s.legal()
			if v == rocketmqtest.V497 {
				s.full()
			}
		})
	}
}

// A filter with a wildcard as first level gets all of a topic that comes to be after it, also when somebody subscribes to the topic itself on
// the same node before that knows of it. Nothing was registered in this cluster before, so it takes the node a while.
func (s *site) foundLate() {
	t := s.t
	var all mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "late-all", &all).Subscribe(1, "#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, s.a.TCP, "late-publisher", &mqtttest.Inbox{}).Publish("late/x", "late", 1))
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "late-exact", &mqtttest.Inbox{}).Subscribe(1, "late/x"))
	_, err := all.Await("late")
	testutil.Must(t, err)
}

// across publishes at each QoS on one node and receives at each on both.
func (s *site) across() {
	t := s.t
	var boxes [2][3]mqtttest.Inbox
	for i, n := range []*broker.Broker{s.a, s.b} {
		for granted := range byte(3) {
			c := mqtttest.ConnectAsync(t, n.TCP, fmt.Sprintf("across-%d-%d", i, granted), &boxes[i][granted])
			testutil.Must(t, c.Subscribe(granted, "across/+/x"))
		}
	}
	publisher := mqtttest.ConnectAsync(t, s.a.TCP, "across-publisher", &mqtttest.Inbox{}, mqtttest.V311)
	for qos := range byte(3) {
		payload := fmt.Sprint("across ", qos)
		testutil.Must(t, publisher.Publish("across/1/x", payload, qos))
		for i := range boxes {
			for granted := range byte(3) {
				d, err := boxes[i][granted].Await(payload)
				testutil.Must(t, err)
				if d.QoS != min(qos, granted) || d.Topic != "across/1/x" {
					t.Errorf("%s came on node %d as %+v", payload, i, d)
				}
			}
		}
	}
}

// persistent has a session miss messages while its node is down.
func (s *site) persistent() {
	t := s.t
	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(t, s.a.TCP, "persistent", &box, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(2, "persistent/#"))
	c.Disconnect()
	publisher := mqtttest.ConnectAsync(t, s.b.TCP, "persistent-publisher", &mqtttest.Inbox{})
	const each = 100
	for n := range 2 * each {
		if n == each {
			s.a.Kill()
		}
		testutil.Must(t, publisher.Publish("persistent/x", fmt.Sprint("missed ", n), byte(1+n%2)))
	}
	s.a.Start()
	c = mqtttest.ConnectAsync(t, s.a.TCP, "persistent", &box, mqtttest.Persistent)
	if !c.SessionPresent {
		t.Error("the session is gone")
	}
	testutil.Eventually(t, "all that was missed arrives", func() bool { return box.Len() >= 2*each }, func() string { return fmt.Sprint(box.Len()) })
	for _, qos := range []byte{1, 2} { // order is kept among messages of one QoS
		next := int(qos) - 1
		for _, d := range box.Deliveries() {
			if d.QoS == qos && d.Payload != fmt.Sprint("missed ", next) {
				t.Fatalf("QoS %d: %s came, not %d", qos, d.Payload, next)
			} else if d.QoS == qos {
				next += 2
			}
		}
	}
	c.Disconnect()
}
