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

// maxFirstTopics is the limit on first-level topics that the nodes of TestVersions are configured
// with.
const maxFirstTopics = 12

// site is a RocketMQ cluster of one version, with two nodes.
type site struct {
	t    *testing.T
	c    *rocketmqtest.Cluster
	a, b *broker.Broker
}

// These checks must pass on every supported RocketMQ version.
func TestVersions(t *testing.T) {
	for _, v := range rocketmqtest.Versions() {
		t.Run(v, func(t *testing.T) {
			c := rocketmqtest.Start(t, rocketmqtest.Options{Version: v, SyncFlush: true})
			createApplicationTopic(t, c, foreignTopic, 4)
			o := nodeOptions(c, fmt.Sprint("maxFirstTopics=", maxFirstTopics), "queueFailover=60s", "staticFirstTopics="+foreignTopic)
			// While the broker's disk is full, no node can write heartbeats, and the first node to
			// recover declares the others dead.
			o.AllowErrors = v == rocketmqtest.V497
			s := &site{t: t, c: c, a: broker.Start(t, o), b: broker.Start(t, o)}
			s.checkLateTopic()
			checkOwnership(t, c, s.a)
			s.checkAcrossNodes()
			s.checkPersistent()
			s.checkHistory()
			checkForeign(t, c, s.b)
			if v == rocketmqtest.V497 || v == rocketmqtest.Default {
				s.checkSpread()
			}
			if v == rocketmqtest.V497 {
				checkTruncation(t, c, s.a, s.b)
			}
			s.checkLegalMessages()
			if v == rocketmqtest.V497 {
				s.checkDiskFull()
			}
		})
	}
}

// checkLateTopic subscribes to a filter whose first level is a wildcard, and checks that it
// receives all messages of a topic that is created afterward. This must hold even if another client
// on the same node subscribes to the topic before the node has discovered it. No topic has been
// registered in this cluster yet, so discovery takes a while.
func (s *site) checkLateTopic() {
	t := s.t
	var all mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "late-all", &all).Subscribe(1, "#"))
	testutil.Must(t, mqtttest.ConnectAsync(t, s.a.TCP, "late-publisher", &mqtttest.Inbox{}).Publish("late/x", "late", 1))
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "late-exact", &mqtttest.Inbox{}).Subscribe(1, "late/x"))
	_, err := all.Await("late")
	testutil.Must(t, err)
}

// checkAcrossNodes publishes at each QoS on one node, and receives at each QoS on both nodes.
func (s *site) checkAcrossNodes() {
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
					t.Errorf("%s arrived on node %d as %+v", payload, i, d)
				}
			}
		}
	}
}

// checkPersistent checks that a session receives the messages it missed while its node was down.
func (s *site) checkPersistent() {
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
		t.Error("the session was lost")
	}
	testutil.Eventually(t, "all missed messages arrive", func() bool { return box.Len() >= 2*each },
		func() string { return fmt.Sprint(box.Len()) })
	for _, qos := range []byte{1, 2} { // order is guaranteed only within one QoS
		next := int(qos) - 1
		for _, d := range box.Deliveries() {
			if d.QoS == qos && d.Payload != fmt.Sprint("missed ", next) {
				t.Fatalf("QoS %d: received %s, want number %d", qos, d.Payload, next)
			} else if d.QoS == qos {
				next += 2
			}
		}
	}
	c.Disconnect()
}
