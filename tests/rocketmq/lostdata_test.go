//go:build long

package rocketmq

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// fleet is devices at three nodes whose RocketMQ loses its data: each node has a subscriber that stays connected, and one with a session that is away.
type fleet struct {
	t       *testing.T
	c       *rocketmqtest.Cluster
	nodes   []*broker.Broker
	devices []*mqtttest.Async // one that publishes, at each node
	live    []*mqtttest.Inbox // of subscribers that stay connected: at each node one with a session, and at the first one of #
	away    []*mqtttest.Inbox
	kept    map[string]string // retained messages
}

// RocketMQ's data is dropped under nodes that run, and then put back to what it was before: every client is served again, and nobody has to start a node again.
func TestDataIsLost(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	f := &fleet{t: t, c: c, kept: map[string]string{}}
	console := porttest.Addr(t)
	for _, setting := range []string{broker.ConsoleAt(console), "consolePort=off", "consolePort=off"} {
		f.nodes = append(f.nodes, broker.Start(t, nodeOptions(c, "enableMetaModule=true", setting)))
	}
	broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"client","value":"stolen"}`)
	f.begin()
	f.isServed("at first")

	server := c.Broker(0)
	testutil.Must(t, server.Kill())
	yesterday, err := server.SnapshotStore()
	testutil.Must(t, err)
	testutil.Must(t, server.Start())
	f.retain("today")
	f.isServed("today")

	testutil.Must(t, server.Kill())
	testutil.Must(t, server.LoseStore())
	testutil.Must(t, server.Start())
	f.isServed("dropped")
	f.isTold()
	f.retain("anew")
	fresh := broker.Start(t, nodeOptions(c))
	testutil.Eventually(t, "a new node gets the ban that RocketMQ had lost", func() bool {
		conn, _, err := mqtttest.Open(fresh.TCP, mqtttest.Hello("stolen"))
		if err == nil {
			_ = conn.Close()
		}
		return mqtttest.IsRefused(err, mqtt.Banned)
	})
	fresh.Stop()

	testutil.Must(t, server.Kill())
	testutil.Must(t, server.RestoreStore(yesterday))
	testutil.Must(t, server.Start())
	f.isServed("restored")
	f.isTold()
}

// begin has all devices connect.
func (f *fleet) begin() {
	for i, n := range f.nodes {
		f.devices = append(f.devices, mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-device-", i), &mqtttest.Inbox{}))
		f.live = append(f.live, &mqtttest.Inbox{})
		testutil.Must(f.t, mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-live-", i), f.live[i], mqtttest.Persistent).Subscribe(2, "lost/#"))
		f.away = append(f.away, &mqtttest.Inbox{})
		c := mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-away-", i), f.away[i], mqtttest.Persistent)
		testutil.Must(f.t, c.Subscribe(1, "lost/#"))
		c.Disconnect()
	}
	f.live = append(f.live, &mqtttest.Inbox{})
	testutil.Must(f.t, mqtttest.ConnectAsync(f.t, f.nodes[0].TCP, "lost-all", f.live[len(f.nodes)]).Subscribe(1, "#"))
	f.retain("yesterday")
}

// retain has each node retain a message.
func (f *fleet) retain(what string) {
	f.t.Helper()
	for i, d := range f.devices {
		topic := fmt.Sprint("lost/kept/", what, "/", i)
		f.soon("retain "+topic, func() error { return mqtttest.Wait(d.Retain(topic, what, 1), topic) })
		f.kept[topic] = what
	}
	retains(f.t, what, "lost/kept/#", f.kept, f.nodes...) // what no node has read is lost with the broker's store
}

// soon tries until it works, as devices do.
func (f *fleet) soon(what string, do func() error) {
	f.t.Helper()
	var err error
	testutil.Eventually(f.t, what, func() bool { err = do(); return err == nil }, func() string { return fmt.Sprint(err) })
}

// isTold demands that the log of each node says what happened.
func (f *fleet) isTold() {
	f.t.Helper()
	for i, n := range f.nodes {
		if !strings.Contains(n.Log(), "RocketMQ lost data") {
			f.t.Errorf("node %d does not say that RocketMQ lost data:\n%s", i, n.Log())
		}
	}
}

// isServed demands that everybody is served: who is connected, who comes back to another node, who is new, and who comes to a node that begins with nothing.
func (f *fleet) isServed(what string) {
	f.t.Helper()
	began := time.Now()
	payload := func(i int) string { return fmt.Sprint(what, " ", i) }
	for i, d := range f.devices {
		f.soon("publish at node "+fmt.Sprint(i), func() error { return d.Publish(fmt.Sprint("lost/", i), payload(i), byte(1+i%2)) })
	}
	arrive := func(b *mqtttest.Inbox) {
		f.t.Helper()
		for i := range f.devices {
			_, err := b.Await(payload(i))
			testutil.Must(f.t, err)
		}
	}
	for _, b := range f.live {
		arrive(b)
	}
	f.t.Logf("%s: those who are connected are served after %v", what, time.Since(began).Round(time.Millisecond))
	nodes := append([]*broker.Broker{broker.Start(f.t, nodeOptions(f.c, "enableMetaModule=true"))}, f.nodes...)
	for i, box := range f.away {
		c := mqtttest.ResumeAsync(f.t, nodes[i].TCP, fmt.Sprint("lost-away-", i), box)
		if !c.SessionPresent {
			f.t.Errorf("%s: the session of lost-away-%d is gone", what, i)
		}
		arrive(box)
		c.Disconnect()
	}
	f.t.Logf("%s: those who come back are served after %v", what, time.Since(began).Round(time.Millisecond))
	for i, n := range nodes {
		box := &mqtttest.Inbox{}
		c := mqtttest.ResumeAsync(f.t, n.TCP, fmt.Sprint("lost-new-", what, i), box)
		testutil.Must(f.t, c.Subscribe(1, "+/new"))
		f.soon("publish", func() error { return f.devices[0].Publish("lost/new", payload(i), 1) })
		_, err := box.Await(payload(i))
		testutil.Must(f.t, err)
		c.Disconnect()
	}
	retains(f.t, what, "lost/kept/#", f.kept, nodes...)
	nodes[0].Stop()
	f.t.Logf("%s: all are served after %v", what, time.Since(began).Round(time.Millisecond))
}
