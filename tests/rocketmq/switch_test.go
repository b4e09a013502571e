//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// switched is the move of docs/from-java.md and its way back, with no setting changed: all Java proxies end, nodes serve their clients, and then a Java proxy does again. Of what is
// published at any time each client gets everything, once.
func (m *mixedSite) switched(set []string) {
	t := m.t
	fleet := make([]*switcher, testutil.Scale(t, 100))
	for i := range fleet {
		fleet[i] = &switcher{id: fmt.Sprint("late", i), topic: fmt.Sprint("mixed/late", i)}
	}
	subscribe := commands(fleet, func(s *switcher) []string { return []string{"subscribe", s.id, s.topic} })
	disconnect := commands(fleet, func(s *switcher) []string { return []string{"disconnect", s.id} })

	m.java.doAll(subscribe)
	m.java.doAll(commands(fleet, func(s *switcher) []string { return []string{"publish", s.topic, "1", "there"} }))
	m.had(m.java, fleet, []string{"there"})
	m.java.doAll(disconnect)
	m.java.stop()
	testutil.Eventually(t, "no Java proxy is left", func() bool {
		ids, err := m.rmq.ConsumerIDs(t.Context(), m.addr, "CID_RMQ_SYS_mqtt_event")
		return err == nil && len(ids) == 0
	})

	first := node(t, m.c, set...)
	early := publishToEach(t, first, fleet, "before its client is here", 3)
	first.Stop()
	second := node(t, m.c, set...)
	late := publishToEach(t, second, fleet, "at another node", 3)
	each(t, fleet, func(s *switcher) error { return s.visit(second, slices.Concat(early, late)) })
	missed := publishToEach(t, second, fleet, "after its client has left", 2)
	second.Stop()

	java := startJava(t, m.c, "mixed")
	java.doAll(subscribe)
	m.had(java, fleet, missed)
	java.doAll(disconnect)
	java.stop()
	if n := m.max("%LMQ%mixed%late0%"); n != 9 {
		t.Errorf("the light queue has %d messages, not 9", n)
	}
}

// switcher is a client with a session that goes from Java proxies to nodes and back.
type switcher struct {
	id, topic string
	box       mqtttest.Inbox
}

func commands(fleet []*switcher, of func(*switcher) []string) (all [][]string) {
	for _, s := range fleet {
		all = append(all, of(s))
	}
	return all
}

// had waits until each client has had these messages at a Java proxy, and no others.
func (m *mixedSite) had(java *javaNode, fleet []*switcher, want []string) {
	m.t.Helper()
	for _, s := range fleet {
		java.await(s.id+" "+s.topic, want)
	}
}

// visit connects the client to a node, where it gets these messages, each once and in order, acknowledges them, and leaves.
func (s *switcher) visit(n *broker.Broker, want []string) error {
	c, err := mqtttest.OpenAsync(n.TCP, s.id, &s.box, mqtttest.Persistent)
	if err != nil {
		return err
	}
	defer c.Disconnect()
	if err := c.Subscribe(1, s.topic); err != nil {
		return err
	}
	if _, err := s.box.Await(want[len(want)-1]); err != nil {
		return fmt.Errorf("%s: %w", s.id, err)
	}
	if err := c.Publish("mixed/p2p/nobody", "", 1); err != nil { // before the answer it has acknowledged all that came
		return err
	}
	var got []string
	for _, d := range s.box.Deliveries() {
		got = append(got, d.Payload)
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("%s got %q, want %q", s.id, got, want)
	}
	return nil
}

// publishToEach publishes n messages to each client's topic, and returns their payloads.
func publishToEach(t *testing.T, at *broker.Broker, fleet []*switcher, what string, n int) (said []string) {
	t.Helper()
	pub := mqtttest.ConnectAsync(t, at.TCP, "switched-pub", &mqtttest.Inbox{})
	defer pub.Disconnect()
	var waits []<-chan mqtttest.Result
	for i := range n {
		said = append(said, fmt.Sprint(what, " ", i))
		for _, s := range fleet {
			waits = append(waits, pub.Send(&mqtt.Publish{QoS: 1, Topic: []byte(s.topic), Payload: []byte(said[i])}))
		}
	}
	for _, wait := range waits {
		testutil.Must(t, mqtttest.Wait(wait, "publish "+what))
	}
	return said
}

// each does something for all clients at a time.
func each(t *testing.T, fleet []*switcher, do func(*switcher) error) {
	t.Helper()
	var all sync.WaitGroup
	for _, s := range fleet {
		all.Go(func() {
			if err := do(s); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}
