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

// fleet is a set of devices on three nodes, for a test in which RocketMQ loses its data. Each node
// has one subscriber that stays connected and one with an offline session.
type fleet struct {
	t       *testing.T
	c       *rocketmqtest.Cluster
	nodes   []*broker.Broker
	devices []*mqtttest.Async // one publisher per node
	// Inboxes of the connected subscribers: one persistent session per node, and a subscriber to #
	// on the first node.
	live     []*mqtttest.Inbox
	offline  []*mqtttest.Inbox
	retained map[string]string // the expected retained messages
}

// RocketMQ's data is deleted while nodes are running, and later restored from an old backup. In
// both cases every client is served again without a node restart.
func TestDataIsLost(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	f := &fleet{t: t, c: c, retained: map[string]string{}}
	console := porttest.Addr(t)
	for _, setting := range []string{broker.ConsoleAt(console), "consolePort=off", "consolePort=off"} {
		f.nodes = append(f.nodes, broker.Start(t, nodeOptions(c, "enableMetaModule=true", setting)))
	}
	broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"client","value":"stolen"}`)
	f.connectAll()
	f.checkServed("initially")

	server := c.Broker(0)
	testutil.Must(t, server.Kill())
	yesterday, err := server.SnapshotStore()
	testutil.Must(t, err)
	testutil.Must(t, server.Start())
	f.retain("today")
	f.checkServed("today")

	testutil.Must(t, server.Kill())
	testutil.Must(t, server.LoseStore())
	testutil.Must(t, server.Start())
	f.checkServed("dropped")
	f.checkLossLogged()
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
	f.checkServed("restored")
	f.checkLossLogged()
}

// connectAll connects all devices.
func (f *fleet) connectAll() {
	for i, n := range f.nodes {
		f.devices = append(f.devices, mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-device-", i), &mqtttest.Inbox{}))
		f.live = append(f.live, &mqtttest.Inbox{})
		testutil.Must(f.t,
			mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-live-", i), f.live[i], mqtttest.Persistent).Subscribe(2, "lost/#"))
		f.offline = append(f.offline, &mqtttest.Inbox{})
		c := mqtttest.ConnectAsync(f.t, n.TCP, fmt.Sprint("lost-away-", i), f.offline[i], mqtttest.Persistent)
		testutil.Must(f.t, c.Subscribe(1, "lost/#"))
		c.Disconnect()
	}
	f.live = append(f.live, &mqtttest.Inbox{})
	testutil.Must(f.t, mqtttest.ConnectAsync(f.t, f.nodes[0].TCP, "lost-all", f.live[len(f.nodes)]).Subscribe(1, "#"))
	f.retain("yesterday")
}

// retain publishes a retained message through each node.
func (f *fleet) retain(what string) {
	f.t.Helper()
	for i, d := range f.devices {
		topic := fmt.Sprint("lost/kept/", what, "/", i)
		f.retry("retain "+topic, func() error { return mqtttest.Wait(d.Retain(topic, what, 1), topic) })
		f.retained[topic] = what
	}
	// Wait until the nodes have read the messages, because a message that no node has read is lost
	// along with the broker's store.
	expectRetained(f.t, what, "lost/kept/#", f.retained, f.nodes...)
}

// retry repeats an operation until it succeeds, as a device would.
func (f *fleet) retry(what string, do func() error) {
	f.t.Helper()
	var err error
	testutil.Eventually(f.t, what, func() bool { err = do(); return err == nil }, func() string { return fmt.Sprint(err) })
}

// checkLossLogged checks that every node logs the data loss.
func (f *fleet) checkLossLogged() {
	f.t.Helper()
	for i, n := range f.nodes {
		if !strings.Contains(n.Log(), "RocketMQ lost data") {
			f.t.Errorf("node %d did not log that RocketMQ lost data:\n%s", i, n.Log())
		}
	}
}

// checkServed checks that all clients are served: connected clients, clients that resume on another
// node, new clients, and clients of a node that starts with an empty data directory.
func (f *fleet) checkServed(what string) {
	f.t.Helper()
	began := time.Now()
	payload := func(i int) string { return fmt.Sprint(what, " ", i) }
	for i, d := range f.devices {
		f.retry("publish at node "+fmt.Sprint(i), func() error { return d.Publish(fmt.Sprint("lost/", i), payload(i), byte(1+i%2)) })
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
	f.t.Logf("%s: connected clients were served after %v", what, time.Since(began).Round(time.Millisecond))
	nodes := append([]*broker.Broker{broker.Start(f.t, nodeOptions(f.c, "enableMetaModule=true"))}, f.nodes...)
	for i, box := range f.offline {
		c := mqtttest.ResumeAsync(f.t, nodes[i].TCP, fmt.Sprint("lost-away-", i), box)
		if !c.SessionPresent {
			f.t.Errorf("%s: the session of lost-away-%d was lost", what, i)
		}
		arrive(box)
		c.Disconnect()
	}
	f.t.Logf("%s: returning clients were served after %v", what, time.Since(began).Round(time.Millisecond))
	for i, n := range nodes {
		box := &mqtttest.Inbox{}
		c := mqtttest.ResumeAsync(f.t, n.TCP, fmt.Sprint("lost-new-", what, i), box)
		testutil.Must(f.t, c.Subscribe(1, "+/new"))
		f.retry("publish", func() error { return f.devices[0].Publish("lost/new", payload(i), 1) })
		_, err := box.Await(payload(i))
		testutil.Must(f.t, err)
		c.Disconnect()
	}
	expectRetained(f.t, what, "lost/kept/#", f.retained, nodes...)
	nodes[0].Stop()
	f.t.Logf("%s: all clients were served after %v", what, time.Since(began).Round(time.Millisecond))
}
