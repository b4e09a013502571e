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

// checkMigration follows the migration in docs/migrate/java.md and its rollback, without
// changing any setting. All Java proxies stop, nodes take over their clients, and then a Java proxy
// takes over again. Each client receives every message exactly once, no matter when the message was
// published.
func (m *mixedSite) checkMigration(set []string) {
	t := m.t
	fleet := make([]*switcher, testutil.Scale(t, 100))
	for i := range fleet {
		fleet[i] = &switcher{id: fmt.Sprint("late", i), topic: fmt.Sprint("mixed/late", i)}
	}
	subscribe := commands(fleet, func(s *switcher) []string { return []string{"subscribe", s.id, s.topic} })
	disconnect := commands(fleet, func(s *switcher) []string { return []string{"disconnect", s.id} })

	m.java.doAll(subscribe)
	m.java.doAll(commands(fleet, func(s *switcher) []string { return []string{"publish", s.topic, "1", "there"} }))
	m.awaitAtJava(m.java, fleet, []string{"there"})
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
	forEachClient(t, fleet, func(s *switcher) error { return s.visit(second, slices.Concat(early, late)) })
	missed := publishToEach(t, second, fleet, "after its client has left", 2)
	second.Stop()

	java := startJava(t, m.c, "mixed")
	java.doAll(subscribe)
	m.awaitAtJava(java, fleet, missed)
	java.doAll(disconnect)
	java.stop()
	if n := m.maxOffset("%LMQ%mixed%late0%"); n != 9 {
		t.Errorf("the LMQ has %d messages, want 9", n)
	}
}

// switcher is a client with a persistent session that moves from Java proxies to nodes and back.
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

// awaitAtJava waits until each client has received exactly these messages on a Java proxy.
func (m *mixedSite) awaitAtJava(java *javaNode, fleet []*switcher, want []string) {
	m.t.Helper()
	for _, s := range fleet {
		java.await(s.id+" "+s.topic, want)
	}
}

// visit connects the client to a node, checks that it receives the given messages once and in
// order, and disconnects.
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
	// This round trip ensures that the node has read all earlier acknowledgments.
	if err := c.Publish("mixed/p2p/nobody", "", 1); err != nil {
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

// forEachClient calls the given function for all clients concurrently.
func forEachClient(t *testing.T, fleet []*switcher, do func(*switcher) error) {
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
