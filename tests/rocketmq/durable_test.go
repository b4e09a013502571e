//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Messages for a persistent session are kept while its client is offline, and while its node is
// stopped or killed. The same holds for a member of a shared subscription group.
func TestDurable(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	home, other := failoverNode(t, c), failoverNode(t, c)
	broker.AwaitSettled(t, home, other)
	const first = "durable"
	var one, two, group mqtttest.Inbox
	join := func() (clients []*mqtttest.Async) {
		for _, s := range []struct {
			id     string
			box    *mqtttest.Inbox
			qos    byte
			filter string
		}{
			{"durable-1", &one, 1, first + "/#"},
			{"durable-2", &two, 2, first + "/+"},
			{"durable-group", &group, 2, "$share/g/" + first + "/#"},
		} {
			had := s.box.Len() > 0
			c := mqtttest.ConnectAsync(t, home.TCP, s.id, s.box, mqtttest.Persistent)
			if had && !c.SessionPresent {
				t.Errorf("the session of %s was lost", s.id)
			}
			if !had {
				testutil.Must(t, c.Subscribe(s.qos, s.filter))
			}
			clients = append(clients, c)
		}
		return clients
	}
	var l load
	defer l.end()
	clients := join()
	for i := range 4 {
		name := fmt.Sprint("durable-", i)
		l.start(mqtttest.ConnectAsync(t, other.TCP, "p"+name, &mqtttest.Inbox{}),
			&stream{topic: first + "/" + name, name: name, qos: byte(1 + i%2), interval: steadyInterval})
	}
	all := func(what string) {
		t.Helper()
		l.awaitProgress(t, what, 30)
		l.awaitDelivery(t, what+": QoS 1", &one, 1, true)
		l.awaitDelivery(t, what+": QoS 2", &two, 2, true)
		l.awaitDelivery(t, what+": the group", &group, 2, false)
	}
	all("connected")
	for _, c := range clients {
		c.Disconnect()
	}
	l.awaitProgress(t, "away", 100)
	join()
	all("after the clients were offline")
	home.Stop()
	l.awaitProgress(t, "node stopped", 100)
	home.Start()
	join()
	all("after their node was stopped")
	home.Kill()
	l.awaitProgress(t, "node killed", 100)
	home.Start()
	join()
	all("after their node was killed")
	l.end()
	l.checkNoRefusals(t)
	testutil.Must(t, checkOnce(&two))
	testutil.Must(t, checkOnce(&group))
}

// steadyInterval is a publish interval that QoS 2 subscribers can keep up with on a busy machine,
// even under the race detector. The subscribers have to catch up while publishing continues.
const steadyInterval = 50 * time.Millisecond

// A session misses many messages, which are interleaved with messages on topics that it does not
// subscribe to. It receives all of the missed messages in order.
func TestManyMissed(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	home, other := node(t, c), node(t, c)
	broker.AwaitSettled(t, home, other)
	const missed, writers = 20_000, 4
	var box mqtttest.Inbox
	offline := mqtttest.ConnectAsync(t, home.TCP, "many", &box, mqtttest.Persistent)
	testutil.Must(t, offline.Subscribe(1, "many/+/wanted"))
	offline.Disconnect()

	var wg sync.WaitGroup
	errs := make([]error, writers)
	for w := range writers {
		p := mqtttest.ConnectAsync(t, other.TCP, fmt.Sprint("many-", w), &mqtttest.Inbox{})
		wg.Go(func() { errs[w] = flood(p, w, missed/writers) })
	}
	wg.Wait()
	for _, err := range errs {
		testutil.Must(t, err)
	}
	began := time.Now()
	mqtttest.ConnectAsync(t, home.TCP, "many", &box, mqtttest.Persistent)
	testutil.Eventually(t, "all missed messages arrive", func() bool { return box.Len() >= missed },
		func() string { return fmt.Sprint(box.Len()) })
	t.Logf("%d missed messages arrived in %v", missed, time.Since(began).Round(time.Millisecond))
	next := make([]int, writers)
	for _, d := range box.Deliveries() {
		var w, n int
		if _, err := fmt.Sscanf(d.Payload, "%d %d", &w, &n); err != nil || n != next[w] {
			t.Fatalf("received %q, want number %d: %v", d.Payload, next[w], err)
		}
		next[w]++
	}
}

// flood publishes n messages to the topic of writer w, which has a subscriber, and half as many to
// another topic.
func flood(c *mqtttest.Async, w, n int) error {
	const concurrency = 200
	var waits []<-chan mqtttest.Result
	put := func(topic, payload string) {
		waits = append(waits, c.Send(&mqtt.Publish{QoS: 1, Topic: []byte(topic), Payload: []byte(payload)}))
	}
	for i := range n {
		put(fmt.Sprintf("many/%d/wanted", w), fmt.Sprint(w, " ", i))
		if i%2 == 0 {
			put(fmt.Sprintf("many/%d/other", w), "not wanted")
		}
		for len(waits) > concurrency {
			if err := mqtttest.Wait(waits[0], "publish"); err != nil {
				return err
			}
			waits = waits[1:]
		}
	}
	for _, wait := range waits {
		if err := mqtttest.Wait(wait, "publish"); err != nil {
			return err
		}
	}
	return nil
}
