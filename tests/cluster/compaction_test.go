//go:build long

package cluster

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node of this version compacts the history that a node of 0.5 has written. Nodes of both
// versions then find every retained message, with an empty dataDir and with one of the other
// version.
func TestCompactionBeside05(t *testing.T) {
	const devices, current = 1000, ""
	previous := broker.Released(t, "e3e72807")
	o := nodeOptions(nil, broker.NoFailover(), "enableMetaModule=true")
	o.Namesrv, o.NoRace, o.Exporter = rocketmqtest.Start(t, rocketmqtest.Options{}).Namesrv(), true, true
	start := func(program string) *broker.Broker {
		o.Program = program
		return broker.Start(t, o)
	}
	old, compacting, want := start(previous), start(current), map[string]string{}
	update := func(prefix, payload string) { retainAll(t, old, "aged/"+prefix, payload, devices, want) }

	update("cold", "stays")
	update("deleted", "leaves")
	returning := start(previous)
	returning.Stop()
	update("deleted", "")
	for round := range 20 {
		update("hot", fmt.Sprint(round))
	}

	testutil.WaitUntil(time.Now().Add(10 * time.Minute)) // Until then, late records could arrive.
	var joined *broker.Broker
	isQuick := func(n *broker.Broker) bool { return retainedCounter(t, n, "read") <= 2*len(want) }
	if !testutil.Within(3*time.Minute, func() bool {
		joined = start(current)
		defer joined.Stop()
		return isQuick(joined)
	}) {
		t.Fatal("a new node still reads the history")
	}
	update("hot", "last") // The log now ends with messages that lack the starting point.

	returning.SetProgram(current)
	returning.Start()
	if !isQuick(returning) {
		t.Error("a returning node reads the history")
	}
	joined.SetProgram(previous)
	joined.Start()
	for name, n := range map[string]*broker.Broker{
		"running 0.5": old, "compacting": compacting, "returning": returning, "rolled back": joined,
		"empty 0.5": start(previous), "empty": start(current),
	} {
		expectRetained(t, n, want)
		t.Logf("%s: read %d records and rewrote %d", name, retainedCounter(t, n, "read"), retainedCounter(t, n, "renewed"))
		if unreadable := retainedCounter(t, n, "unreadable"); unreadable > 0 {
			t.Errorf("%s: %d records are unreadable", name, unreadable)
		}
	}
}

// retainAll sets or deletes the values of numbered topics, and records that in values.
func retainAll(t *testing.T, n *broker.Broker, prefix, payload string, count int, values map[string]string) {
	c := mqtttest.Connect(t, n.TCP, mqtttest.Hello("source"))
	for i := range count {
		name := fmt.Sprint(prefix, i)
		c.PublishRetained(name, payload, 1)
		values[name] = payload
		if payload == "" {
			delete(values, name)
		}
	}
	c.Disconnect()
}

func expectRetained(t *testing.T, n *broker.Broker, want map[string]string) {
	inbox := new(mqtttest.Inbox)
	c := mqtttest.ConnectAsync(t, n.TCP, "auditor", inbox)
	testutil.Must(t, c.Subscribe(1, "aged/#"))
	testutil.Eventually(t, "a subscriber has the current values", func() bool { return maps.Equal(inbox.Latest(), want) })
	c.Disconnect()
}

// retainedCounter returns one of a node's counts of records in the retained message log.
func retainedCounter(t *testing.T, n *broker.Broker, kind string) (count int) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Exporter+"/metrics", http.NoBody)
	testutil.Must(t, err)
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	testutil.Must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	testutil.Must(t, err)

	_, value, _ := strings.Cut(string(text), "\nrocketmqtt_rocketmq_retained_records_"+kind+"_total ")
	_, err = fmt.Sscan(value, &count)
	testutil.Must(t, err)
	return count
}
