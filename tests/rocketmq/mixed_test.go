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

// mixed has a Java proxy and nodes serve clients at the same time: whoever publishes, at either side, subscribers at both have it once. And clients move.
func (s *lmqSite) mixed(java *javaNode) {
	t := s.t
	for _, topic := range []string{"mixed", "mqtt_client_retry"} {
		testutil.Must(t, s.rmq.CreateTopic(t.Context(), s.addr, remoting.TopicConfig{Topic: topic, ReadQueues: 4, WriteQueues: 4, Perm: remoting.PermRead | remoting.PermWrite}))
		testutil.Eventually(t, "the topic has a route", func() bool { _, err := s.rmq.Route(t.Context(), topic); return err == nil })
	}
	testutil.Must(t, s.rmq.PutKV(t.Context(), "LMQ", "mixed", "mixed/+,mixed/#"))
	set := []string{"staticFirstTopics=mixed", "clientRetryTopic=mqtt_client_retry"}
	m := &mixedSite{lmqSite: s, java: java, nodes: [2]*broker.Broker{s.node(set...), s.node(set...)}}
	m.pub = mqtttest.ConnectAsync(t, m.nodes[1].TCP, "mixed-pub", &mqtttest.Inbox{})
	m.live()
	m.stranger()
	m.moves("mover", "mixed/m", "%LMQ%mixed%m%")
	m.moves("wild", "mixed/+", "%LMQ%mixed%+%")
	m.spelled()
	m.surveyed("Java proxies run (", "clients with places in light queues: ")
	for _, n := range m.nodes {
		n.Stop()
	}
	m.switched(set)
}

// surveyed looks at what rocketmqtt check says of the Java proxies.
func (m *mixedSite) surveyed(want ...string) {
	m.t.Helper()
	lines, err := survey.Survey(m.t.Context(), m.rmq)
	testutil.Must(m.t, err)
	said := strings.Join(lines, "\n")
	for _, w := range want {
		if !strings.Contains(said, w) {
			m.t.Errorf("the survey says\n%s\nand not %q", said, w)
		}
	}
	if lost := strings.Contains(said, "loses entries"); lost != (m.c.Version() == rocketmqtest.V514) {
		m.t.Errorf("of RocketMQ %s the survey says\n%s", m.c.Version(), said)
	}
}

// spelled has a client go from the Java proxy to a node and back whose topic ends in a slash: there that is the topic without one too, here it is not. What it has not had here it has
// when it is back.
func (m *mixedSite) spelled() {
	const id, filter = "speller", "mixed/s/"
	m.java.do("subscribe", id, filter)
	had := m.says(filter, 2)
	m.java.await(id+" "+filter, had)
	m.java.do("disconnect", id)
	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(m.t, m.nodes[0].TCP, id, &box, mqtttest.Persistent)
	testutil.Must(m.t, c.Subscribe(1, filter))
	here := m.says(filter, 2)
	there := m.says("mixed/s", 3)
	hasOnce(m.t, &box, append(here, m.says(filter, 2)...))
	testutil.Must(m.t, c.Publish("mixed/p2p/nobody", "", 1)) // before the answer it has acknowledged all that came
	c.Disconnect()
	testutil.Eventually(m.t, "its offset has followed it", func() bool {
		at, err := m.rmq.ConsumerOffset(m.t.Context(), m.addr, "%LMQ%"+id, "%LMQ%mixed%s%", 0)
		return err == nil && at == 4
	})
	m.java.do("subscribe", id, filter)
	testutil.Eventually(m.t, "it has what it had not here", func() bool {
		got := m.java.of(id + " " + filter)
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

// says has n messages published to a topic, at either side by turns, and returns them.
func (m *mixedSite) says(topic string, n int) []string {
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

// live has both sides subscribe to a topic, a filter, and what is addressed to a client.
func (m *mixedSite) live() {
	m.java.do("subscribe", "jc", "mixed/a")
	m.java.do("subscribe", "jc", "mixed/+")
	var boxes [2]mqtttest.Inbox
	for i, n := range m.nodes {
		testutil.Must(m.t, mqtttest.ConnectAsync(m.t, n.TCP, fmt.Sprint("gc", i), &boxes[i]).Subscribe(2, []string{"mixed/a", "mixed/+"}[i]))
	}
	said := m.says("mixed/a", 12)
	m.java.await("jc mixed/a", said)
	m.java.await("jc mixed/+", said)
	m.java.await("jc /p2p/jc/", m.says("mixed/p2p/jc", 4))
	for i := range boxes {
		hasOnce(m.t, &boxes[i], slices.Concat(said, m.says(fmt.Sprint("mixed/p2p/gc", i), 4)))
	}
	m.java.do("disconnect", "jc")
}

// stranger subscribes at a node, and was never at a Java proxy: it gets nothing that is older, and brokers have nothing new because of it.
func (m *mixedSite) stranger() {
	t := m.t
	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(t, m.nodes[0].TCP, "stranger", &box, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(1, "mixed/a", "mixed/silent"))
	hasOnce(t, &box, m.says("mixed/a", 2))
	for _, lmq := range []string{"%LMQ%mixed%silent%", "%LMQ%%p2p%stranger%", "%LMQ%%retry%stranger%"} {
		if _, err := os.Stat(filepath.Join(m.c.Broker(0).StoreDir(), "consumequeue", lmq)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v, want that it is not there", lmq, err)
		}
		if at, err := m.rmq.ConsumerOffset(t.Context(), m.addr, "%LMQ%stranger", lmq, 0); at != 0 || err != nil && !errors.Is(err, remoting.ErrNoOffset) {
			t.Errorf("%s: offset %d, %v", lmq, at, err)
		}
	}
	if _, err := os.Stat(filepath.Join(m.c.Broker(0).StoreDir(), "consumequeue", "%LMQ%mixed%a%")); err != nil {
		t.Errorf("light queues are somewhere else: %v", err)
	}
}

// moves has a client go from the Java proxy to a node and back. At each it gets what it has not had at the other, once, and then what is new; so with what is
// addressed to it, and with what it has not acknowledged.
func (m *mixedSite) moves(id, filter, lmq string) {
	t := m.t
	own, p2p := "mixed/m", "mixed/p2p/"+id
	m.java.do("subscribe", id, filter)
	had := m.says(own, 6)
	testutil.Eventually(t, "it has had the first ones", func() bool { return slices.Contains(m.java.of(id+" "+filter), had[5]) })
	m.java.await(id+" /p2p/"+id+"/", m.says(p2p, 3))
	m.java.do("park", id, own, "acknowledged there")
	m.java.await(id+" /retry/"+id+"/", []string{"acknowledged there"})
	m.java.do("disconnect", id)
	m.java.do("park", id, own, id+" has not acknowledged it")
	missed := slices.Concat([]string{id + " has not acknowledged it"}, m.says(p2p, 5), m.says(own, 70))

	var box mqtttest.Inbox
	c := mqtttest.ConnectAsync(t, m.nodes[0].TCP, id, &box, mqtttest.Persistent)
	testutil.Must(t, c.Subscribe(2, filter))
	hasOnce(t, &box, missed)
	news := slices.Concat(m.says(own, 4), m.says(p2p, 2))
	hasOnce(t, &box, slices.Concat(missed, news))
	if all := box.Deliveries(); len(all) > len(missed) && !slices.Contains(news, all[len(missed)].Payload) || all[0].Payload != missed[0] {
		t.Errorf("%q came first, and %q behind what was new", all[0].Payload, all[len(missed)].Payload)
	}
	testutil.Must(t, c.Publish("mixed/p2p/nobody", "", 1)) // before the answer it has acknowledged all that came
	c.Disconnect()
	for _, name := range []string{lmq, "%LMQ%%p2p%" + id + "%", "%LMQ%%retry%" + id + "%"} {
		testutil.Eventually(t, "its offset has followed it", func() bool {
			at, err := m.rmq.ConsumerOffset(t.Context(), m.addr, "%LMQ%"+id, name, 0)
			return err == nil && at == m.max(name)
		})
	}

	before := len(m.java.of(id + " " + filter))
	back := m.says(own, 6)
	m.java.do("subscribe", id, filter)
	back = append(back, m.says(own, 2)...)
	testutil.Eventually(t, "it has what came meanwhile", func() bool { return len(m.java.of(id+" "+filter)) >= before+8 }, m.java.state)
	if got := m.java.of(id + " " + filter)[before:]; !slices.Equal(got, back) {
		t.Errorf("back at the Java proxy it got %q, want %q", got, back)
	}
	m.java.do("disconnect", id)
}

// hasOnce waits until an inbox has these messages: each once, and no others.
func hasOnce(t *testing.T, box *mqtttest.Inbox, want []string) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprint(len(want), " messages come"), func() bool {
		return !slices.ContainsFunc(want, func(payload string) bool { return box.Count(payload) == 0 })
	}, box.State)
	var got []string
	for _, d := range box.Deliveries() {
		got = append(got, d.Payload)
	}
	slices.Sort(got)
	want = slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("%d messages came, %q, want %d, %q", len(got), got, len(want), want)
	}
}
