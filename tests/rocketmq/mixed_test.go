//go:build long

package rocketmq

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	survey "github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// checkMixed runs a Java proxy and nodes at the same time. A message published on either side
// reaches the subscribers on both sides exactly once, and clients can move between the sides.
func (s *lmqSite) checkMixed(java *javaNode) {
	t := s.t
	for _, topic := range []string{"mixed", "mqtt_client_retry"} {
		testutil.Must(t, s.rmq.CreateTopic(t.Context(), s.addr,
			remoting.TopicConfig{Topic: topic, ReadQueues: 4, WriteQueues: 4, Perm: remoting.PermRead | remoting.PermWrite}))
		testutil.Eventually(t, "the topic has a route", func() bool { _, err := s.rmq.Route(t.Context(), topic); return err == nil })
	}
	testutil.Must(t, s.c.PutKV(t.Context(), "LMQ", "mixed", "mixed/+,mixed/#"))
	set := []string{"staticFirstTopics=mixed", "clientRetryTopic=mqtt_client_retry"}
	m := &mixedSite{lmqSite: s, java: java, nodes: [2]*broker.Broker{s.node(set...), s.node(set...)}}
	m.pub = mqtttest.ConnectAsync(t, m.nodes[1].TCP, "mixed-pub", &mqtttest.Inbox{})
	m.checkLive()
	m.checkNewClient()
	m.checkMove("mover", "mixed/m", "%LMQ%mixed%m%")
	m.checkMove("wild", "mixed/+", "%LMQ%mixed%+%")
	m.checkTrailingSlash()
	m.checkSurvey("Java proxies are running (", "clients with LMQ offsets: ")
	for _, n := range m.nodes {
		n.Stop()
	}
	m.checkMigration(set)
}

// checkSurvey checks what "rocketmqtt check" reports about the Java proxies.
func (m *mixedSite) checkSurvey(want ...string) {
	m.t.Helper()
	lines, err := survey.Survey(m.t.Context(), m.rmq)
	testutil.Must(m.t, err)
	said := strings.Join(lines, "\n")
	for _, w := range want {
		if !strings.Contains(said, w) {
			m.t.Errorf("the survey reports\n%s\nwhich does not contain %q", said, w)
		}
	}
	if lost := strings.Contains(said, "loses LMQ entries"); lost != (m.c.Version() == rocketmqtest.V514) {
		m.t.Errorf("wrong warning about lost entries for RocketMQ %s:\n%s", m.c.Version(), said)
	}
}

// checkTrailingSlash moves a client whose topic ends in a slash from the Java proxy to a node and
// back. The Java proxy ignores the trailing slash, but a node treats the two spellings as different
// topics. Back on the Java proxy, the client receives the messages that the node did not deliver.
func (m *mixedSite) checkTrailingSlash() {
	const id, filter = "speller", "mixed/s/"
	m.java.do("subscribe", id, filter)
	had := m.publish(filter, 2)
	m.java.await(id+" "+filter, had)
	m.java.do("disconnect", id)
	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(m.t, m.nodes[0].TCP, id, &box, mqtttest.Persistent)
	testutil.Must(m.t, c.Subscribe(1, filter))
	here := m.publish(filter, 2)
	there := m.publish("mixed/s", 3)
	expectExactly(m.t, &box, append(here, m.publish(filter, 2)...))
	// This round trip ensures that the node has read all earlier acknowledgments.
	testutil.Must(m.t, c.Publish("mixed/p2p/nobody", "", 1))
	c.Disconnect()
	testutil.Eventually(m.t, "the client's LMQ offset is updated", func() bool {
		at, err := m.rmq.ConsumerOffset(m.t.Context(), m.addr, "%LMQ%"+id, "%LMQ%mixed%s%", 0)
		return err == nil && at == 4
	})
	m.java.do("subscribe", id, filter)
	testutil.Eventually(m.t, "the client receives the messages that the node did not deliver", func() bool {
		got := m.java.received(id + " " + filter)
		return !slices.ContainsFunc(there, func(payload string) bool { return !slices.Contains(got, payload) })
	}, m.java.state)
	m.java.do("disconnect", id)
}

// mixedSite is a Java proxy and nodes on one cluster.
type mixedSite struct {
	*lmqSite
	java  *javaNode
	nodes [2]*broker.Broker
	pub   *mqtttest.Async
	n     int
}

// publish publishes n messages to a topic, alternating between a node and the Java proxy, and
// returns their payloads.
func (m *mixedSite) publish(topic string, n int) []string {
	m.t.Helper()
	var said []string
	for range n {
		m.n++
		payload := fmt.Sprint(topic, " ", m.n)
		if m.n%2 == 0 {
			m.java.do("publish", topic, fmt.Sprint(1+m.n/2%2), payload)
		} else {
			testutil.Must(m.t, m.pub.Publish(topic, payload, byte(1+m.n/2%2)))
		}
		said = append(said, payload)
	}
	return said
}

// checkLive checks live delivery on both the Java proxy and the nodes, for an exact topic, a
// wildcard filter and point-to-point (P2P) messages.
func (m *mixedSite) checkLive() {
	m.java.do("subscribe", "jc", "mixed/a")
	m.java.do("subscribe", "jc", "mixed/+")
	var boxes [2]mqtttest.Inbox
	for i, n := range m.nodes {
		testutil.Must(m.t,
			mqtttest.ConnectAsync(m.t, n.TCP, fmt.Sprint("gc", i), &boxes[i]).Subscribe(2, []string{"mixed/a", "mixed/+"}[i]))
	}
	said := m.publish("mixed/a", 12)
	m.java.await("jc mixed/a", said)
	m.java.await("jc mixed/+", said)
	m.java.await("jc /p2p/jc/", m.publish("mixed/p2p/jc", 4))
	for i := range boxes {
		expectExactly(m.t, &boxes[i], slices.Concat(said, m.publish(fmt.Sprint("mixed/p2p/gc", i), 4)))
	}
	m.java.do("disconnect", "jc")
}

// checkNewClient subscribes on a node with a client that never used a Java proxy. The client
// receives no old messages, and no LMQs or offsets are created for it on the broker.
func (m *mixedSite) checkNewClient() {
	t := m.t
	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(t, m.nodes[0].TCP, "stranger", &box, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(1, "mixed/a", "mixed/silent"))
	expectExactly(t, &box, m.publish("mixed/a", 2))
	for _, lmq := range []string{"%LMQ%mixed%silent%", "%LMQ%%p2p%stranger%", "%LMQ%%retry%stranger%"} {
		if _, err := os.Stat(filepath.Join(m.c.Broker(0).StoreDir(), "consumequeue", lmq)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v, want it not to exist", lmq, err)
		}
		if at, err := m.rmq.ConsumerOffset(t.Context(), m.addr, "%LMQ%stranger",
			lmq, 0); at != 0 || (err != nil && !errors.Is(err, remoting.ErrNoOffset)) {
			t.Errorf("%s: offset %d, %v", lmq, at, err)
		}
	}
	if _, err := os.Stat(filepath.Join(m.c.Broker(0).StoreDir(), "consumequeue", "%LMQ%mixed%a%")); err != nil {
		t.Errorf("LMQs are not in the expected directory: %v", err)
	}
}

// checkMove moves a client from the Java proxy to a node and back. After each move the client first
// receives, exactly once, the messages that it had not received before the move, and then new ones.
// This includes its P2P messages and the messages that it left unacknowledged.
func (m *mixedSite) checkMove(id, filter, lmq string) {
	t := m.t
	own, p2p := "mixed/m", "mixed/p2p/"+id
	m.java.do("subscribe", id, filter)
	had := m.publish(own, 6)
	testutil.Eventually(t, "the client receives the first messages", func() bool {
		return slices.Contains(m.java.received(id+" "+filter), had[5])
	})
	m.java.await(id+" /p2p/"+id+"/", m.publish(p2p, 3))
	m.java.do("park", id, own, "acknowledged there")
	m.java.await(id+" /retry/"+id+"/", []string{"acknowledged there"})
	m.java.do("disconnect", id)
	m.java.do("park", id, own, id+" has not acknowledged it")
	missed := slices.Concat([]string{id + " has not acknowledged it"}, m.publish(p2p, 5), m.publish(own, 70))

	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(t, m.nodes[0].TCP, id, &box, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(2, filter))
	expectExactly(t, &box, missed)
	news := slices.Concat(m.publish(own, 4), m.publish(p2p, 2))
	expectExactly(t, &box, slices.Concat(missed, news))
	if all := box.Deliveries(); (len(all) > len(missed) && !slices.Contains(news, all[len(missed)].Payload)) ||
		all[0].Payload != missed[0] {
		t.Errorf("wrong order: %q arrived first, and %q arrived where the new messages should begin",
			all[0].Payload, all[len(missed)].Payload)
	}
	// This round trip ensures that the node has read all earlier acknowledgments.
	testutil.Must(t, c.Publish("mixed/p2p/nobody", "", 1))
	c.Disconnect()
	for _, name := range []string{lmq, "%LMQ%%p2p%" + id + "%", "%LMQ%%retry%" + id + "%"} {
		testutil.Eventually(t, "the client's LMQ offset is updated", func() bool {
			at, err := m.rmq.ConsumerOffset(t.Context(), m.addr, "%LMQ%"+id, name, 0)
			return err == nil && at == m.maxOffset(name)
		})
	}

	before := len(m.java.received(id + " " + filter))
	back := m.publish(own, 6)
	m.java.do("subscribe", id, filter)
	back = append(back, m.publish(own, 2)...)
	testutil.Eventually(t, "the client receives the messages published while it was offline",
		func() bool { return len(m.java.received(id+" "+filter)) >= before+8 }, m.java.state)
	if got := m.java.received(id + " " + filter)[before:]; !slices.Equal(got, back) {
		t.Errorf("back on the Java proxy, the client got %q, want %q", got, back)
	}
	m.java.do("disconnect", id)
}

// expectExactly waits until an inbox has the given messages, and checks that it has no duplicates
// and no other messages.
func expectExactly(t *testing.T, box *mqtttest.Inbox, want []string) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprint(len(want), " messages arrive"), func() bool {
		return !slices.ContainsFunc(want, func(payload string) bool { return box.Count(payload) == 0 })
	}, box.State)
	var got []string
	for _, d := range box.Deliveries() {
		got = append(got, d.Payload)
	}
	slices.Sort(got)
	want = slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("received %d messages, %q, want %d, %q", len(got), got, len(want), want)
	}
}
