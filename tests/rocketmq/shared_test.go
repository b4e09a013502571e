//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// shareGroup is a shared subscription group with members on several nodes.
type shareGroup struct {
	t       *testing.T
	name    string
	qos     byte
	boxes   []*mqtttest.Inbox
	at      []*broker.Broker // the node of each member
	clients []*mqtttest.Async
	sent    int
}

func (c *shareGroup) topic() string { return c.name + "/jobs" }

// join adds a member on the given node.
func (c *shareGroup) join(n *broker.Broker) {
	c.t.Helper()
	box := &mqtttest.Inbox{}
	m := mqtttest.ConnectAsync(c.t, n.TCP, fmt.Sprint(c.name, "-", len(c.boxes)), box, mqtttest.Persistent)
	testutil.Must(c.t, m.Subscribe(c.qos, "$share/g/"+c.topic()))
	c.boxes, c.at, c.clients = append(c.boxes, box), append(c.at, n), append(c.clients, m)
}

// publish publishes n more messages to the group's topic.
func (c *shareGroup) publish(by *mqtttest.Async, n int) {
	c.t.Helper()
	for range n {
		testutil.Must(c.t, by.Publish(c.topic(), fmt.Sprint(c.name, " ", c.sent), c.qos))
		c.sent++
	}
}

// awaitAll waits until every message has reached a member, and returns how many arrived more than
// once.
func (c *shareGroup) awaitAll(what string) (again int) {
	c.t.Helper()
	times := func(i int) (n int) {
		for _, box := range c.boxes {
			n += box.Count(fmt.Sprint(c.name, " ", i))
		}
		return n
	}
	first := 0
	testutil.Eventually(c.t, what, func() bool {
		for first < c.sent && times(first) > 0 {
			first++
		}
		return first == c.sent
	}, func() string { return fmt.Sprintf("number %d of %d has not arrived; %s", first, c.sent, c.state()) })
	for i := range c.sent {
		if times(i) > 1 {
			again++
		}
	}
	return again
}

// move reconnects the members of a stopped node to another node. This is necessary because a QoS 2
// delivery that has started belongs to the member's session.
func (c *shareGroup) move(from, to *broker.Broker) {
	c.t.Helper()
	for i, at := range c.at {
		if at == from {
			c.at[i], c.clients[i] = to, mqtttest.ResumeAsync(c.t, to.TCP, fmt.Sprint(c.name, "-", i), c.boxes[i])
		}
	}
}

// checkDuplicates fails the test if a QoS 2 message arrived more than once. A QoS 1 message may be
// duplicated if its acknowledgment was lost or not yet persisted.
func (c *shareGroup) checkDuplicates(again int) {
	c.t.Helper()
	c.t.Logf("%d of %d messages arrived more than once", again, c.sent)
	if c.qos == 2 && again > 0 {
		c.t.Errorf("%d QoS 2 messages arrived more than once; %s", again, c.state())
	}
}

func (c *shareGroup) state() (s string) {
	for i, box := range c.boxes {
		s += fmt.Sprintf("\nmember %d at %s: %s", i, c.at[i].TCP, box.State())
	}
	return s
}

// awaitAllNodesServed waits until the members on every node have received a new message. The
// argument holds the earlier size of each inbox.
func (c *shareGroup) awaitAllNodesServed(since []int) {
	c.t.Helper()
	testutil.Eventually(c.t, "the members on every node receive messages", func() bool {
		got := map[*broker.Broker]int{}
		for i, box := range c.boxes {
			got[c.at[i]] += box.Len() - since[i]
		}
		for _, n := range got {
			if n == 0 {
				return false
			}
		}
		return true
	}, c.state)
}

func (c *shareGroup) sizes() (list []int) {
	for _, box := range c.boxes {
		list = append(list, box.Len())
	}
	return list
}

// Each message of a shared subscription goes to exactly one member in the cluster, and a single
// topic feeds the members on all nodes. This holds while members join and leave.
func TestSharedOneMember(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b := node(t, c), node(t, c)
	broker.AwaitSettled(t, a, b)
	for qos := byte(1); qos <= 2; qos++ {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			w := &shareGroup{t: t, name: fmt.Sprint("share", qos), qos: qos}
			publisher := mqtttest.ConnectAsync(t, b.TCP, w.name+"-publisher", &mqtttest.Inbox{})
			once := func(what string) {
				t.Helper()
				w.publish(publisher, 200)
				if again := w.awaitAll(what); again > 0 {
					t.Errorf("%s: %d messages arrived more than once; %s", what, again, w.state())
				}
			}
			w.join(a)
			once("one member")
			w.join(b)
			w.join(a)
			w.publish(publisher, 50) // while the group is being rebalanced across the nodes
			since := w.sizes()
			once("members on both nodes")
			once("later")
			w.awaitAllNodesServed(since)
			w.clients[0].Disconnect()
			w.clients[2].Disconnect()
			once("the members of one node have left")
			w.clients[1].Disconnect()
			w.publish(publisher, 50)
			w.join(a)
			once("after all members were offline")
			w.join(b)
			once("members on both nodes again")
			w.publish(publisher, 50)
			a.Stop()
			w.publish(publisher, 50)
			w.move(a, b)
			w.checkDuplicates(w.awaitAll("a node was stopped"))
			a.Start()
		})
	}
}

// Killing a node loses no message. Unacknowledged QoS 1 messages are redelivered, and QoS 2
// messages arrive exactly once.
func TestSharedNodeKilled(t *testing.T) {
	t.Parallel()
	for qos := byte(1); qos <= 2; qos++ {
		t.Run(fmt.Sprint("QoS ", qos), func(t *testing.T) {
			c := rocketmqtest.Shared(t)
			a, b := failoverNode(t, c), failoverNode(t, c)
			broker.AwaitSettled(t, a, b)
			w := &shareGroup{t: t, name: fmt.Sprint("killed", qos), qos: qos}
			publisher := mqtttest.ConnectAsync(t, b.TCP, w.name+"-publisher", &mqtttest.Inbox{})
			for range 2 {
				w.join(a)
				w.join(b)
			}
			w.publish(publisher, 300)
			since := w.sizes()
			w.publish(publisher, 200)
			w.awaitAllNodesServed(since)
			a.Kill()
			w.publish(publisher, 300)
			w.move(a, b)
			w.checkDuplicates(w.awaitAll("the node was killed"))
		})
	}
}

// A node sends a QoS 2 message to a member just before it reads the member's DISCONNECT. The
// message belongs to that member's session [MQTT-4.8.2-4], so no other member gets it
// [MQTT-4.8.2-5]. The member receives it after reconnecting to any node.
func TestSharedMessageCrossesDisconnect(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b := node(t, c), node(t, c)
	broker.AwaitSettled(t, a, b)
	w := &shareGroup{t: t, name: "crossing", qos: 2}
	publisher := mqtttest.ConnectAsync(t, b.TCP, "crossing-publisher", &mqtttest.Inbox{})
	leaving := mqtttest.Connect(t, a.TCP, mqtttest.Hello("crossing-leaves", mqtttest.Persistent))
	leaving.Subscribe("$share/g/"+w.topic(), 2)
	testutil.Must(t, publisher.Publish(w.topic(), "crossed", 2))
	// not acknowledged, as if the client had already closed its socket
	sent := leaving.ExpectMessage(w.topic(), "crossed", 2)
	leaving.Disconnect()

	w.join(b)
	w.publish(publisher, 20)
	w.awaitAll("the other member receives the later messages")

	back := mqtttest.Connect(t, b.TCP, mqtttest.Hello("crossing-leaves", mqtttest.Persistent))
	if again := back.ReceiveMessage(w.topic(), "crossed", 2); !again.Dup || again.PacketID != sent.PacketID {
		t.Errorf("sent with packet ID %d, and again with %d and DUP %t", sent.PacketID, again.PacketID, again.Dup)
	}
	if n := w.boxes[0].Count("crossed"); n != 0 {
		t.Errorf("the other member received the message %d times", n)
	}
}
