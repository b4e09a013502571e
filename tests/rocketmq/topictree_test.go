//go:build long

package rocketmq

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node counts what its clients publish exactly once, whether or not it consumes the topic. It
// lists only the queues that it reads, and knows its name on the other nodes.
func TestBusiestTopicsWithoutSubscribers(t *testing.T) {
	t.Parallel()
	c, console, otherConsole := rocketmqtest.Shared(t), porttest.Addr(t), porttest.Addr(t)
	first := fmt.Sprint("unread", time.Now().UnixMilli())
	n := node(t, c, broker.ConsoleAt(console))
	get := func(path string) string { return broker.MustCall(t, console, http.MethodGet, path, "") }
	device := mqtttest.Connect(t, n.TCP, mqtttest.Hello("device", mqtttest.Persistent))
	for qos := range byte(3) {
		device.Publish(first+"/flow", "41.5", qos)
	}
	device.Ping()
	if top, queues := get("/topics/top"), get("/queues?topic="+first); !strings.Contains(top, first) || strings.Contains(queues, first) {
		t.Errorf("the busiest topics are %s, and the queues %s", top, queues)
	}
	reader := mqtttest.Connect(t, n.TCP, mqtttest.Hello("reader"))
	reader.Subscribe(first+"/#", 1)
	device.Publish(first+"/flow", "42", 1)
	reader.Receive()
	if info := get("/topic?name=" + first + "/flow"); !strings.Contains(info, `"messages":4,`) {
		t.Errorf("after 4 messages: %s", info)
	}

	node(t, c, broker.ConsoleAt(otherConsole))
	var nodes []struct{ ID string }
	testutil.Must(t, json.Unmarshal([]byte(get("/nodes")), &nodes))
	testutil.Eventually(t, "the other node lists this one under its ID", func() bool {
		return strings.Contains(broker.MustCall(t, otherConsole, http.MethodGet, "/nodes", ""), `"name":"`+nodes[0].ID+`"`)
	})
}

// A node shows the retained messages and the history of topics that it has never consumed, and can
// clear them.
func TestTopicTreeAndHistory(t *testing.T) {
	t.Parallel()
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	first := fmt.Sprint("tree", time.Now().UnixMilli())
	device := mqtttest.ConnectAsync(t, node(t, c, metaOn...).TCP, first, &mqtttest.Inbox{})
	const messages = 30
	for i := range messages {
		device.MustRetain(t, fmt.Sprint(first, "/", i%6), fmt.Sprint(i), 1)
	}
	node(t, c, append([]string{broker.ConsoleAt(console)}, metaOn...)...)
	get := func(path string) string { return broker.MustCall(t, console, http.MethodGet, path, "") }
	testutil.Eventually(t, "the tree has the retained messages", func() bool {
		return strings.Contains(get("/topics?prefix="+first+"/"), `"topics":6,"retained":6`)
	})

	seen := map[string]bool{}
	for before, more := "", true; more; more = before != "" {
		var page struct {
			Messages []struct {
				ID, Topic, Payload string
				Time               time.Time
			}
			Next string
		}
		testutil.Must(t, json.Unmarshal([]byte(get("/messages/history?limit=7&filter="+first+"/%23&before="+before)), &page))
		for _, m := range page.Messages {
			if seen[m.Payload] || time.Since(m.Time).Abs() > time.Hour || get("/payload?topic="+m.Topic+"&id="+m.ID) != m.Payload {
				t.Errorf("%+v is a duplicate, or has the wrong time or ID", m)
			}
			seen[m.Payload] = true
		}
		before = page.Next
	}
	if len(seen) != messages {
		t.Errorf("the history has %d messages, want %d", len(seen), messages)
	}

	broker.MustCall(t, console, http.MethodDelete, "/retained?expect=6&filter="+first+"/%23", "")
	testutil.Eventually(t, "the branch is gone", func() bool { return strings.Contains(get("/topics?prefix="+first+"/"), `"children":[]`) })
}
