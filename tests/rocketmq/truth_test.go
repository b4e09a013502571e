//go:build long

package rocketmq

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Every node counts the persistent and the offline sessions of the whole cluster, also after a
// restart, and explain answers for a client of another node.
func TestSessionCountsAcrossNodes(t *testing.T) {
	t.Parallel()
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	a, b := node(t, c, "enableMetaModule=true", broker.ConsoleAt(console)), node(t, c, "enableMetaModule=true")
	broker.AwaitSettled(t, a, b)
	mqtttest.Connect(t, b.TCP, mqtttest.Hello("online", mqtttest.Persistent))
	mqtttest.Connect(t, b.TCP, mqtttest.Hello("offline", mqtttest.Persistent)).Disconnect()
	mqtttest.Connect(t, b.TCP, mqtttest.Hello("will", func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("truthcounts/gone")}
	}))
	counted := func() bool {
		return fmt.Sprint(metric(t, a, "sessions_stored"), metric(t, a, "sessions_offline"),
			metric(t, b, "sessions_stored"), metric(t, b, "sessions_offline")) == "2 1 2 1"
	}
	testutil.Eventually(t, "both nodes count 2 persistent sessions, 1 of them offline", counted)
	a.Stop()
	a.Start()
	testutil.Eventually(t, "the counts survive a restart", counted)
	mqtttest.Connect(t, b.TCP, mqtttest.Hello("plain"))
	get := func(path string) string { return broker.MustCall(t, console, http.MethodGet, path, "") }
	testutil.Eventually(t, "a client with no stored state is listed", func() bool { return strings.Contains(get("/clients"), `"plain"`) })
	for _, id := range []string{"will", "plain"} {
		if said := get("/explain?client=" + id); strings.Contains(said, `"unknown"`) || strings.Contains(said, `"cause"`) {
			t.Errorf("explain says %s", said)
		}
		if page := get("/client?id=" + id); !strings.Contains(page, `"state":"elsewhere"`) || !strings.Contains(page, `"connection"`) {
			t.Errorf("the client is %s", page)
		}
	}
	if said := get("/explain?client=pla"); !strings.Contains(said, "the client is not connected") {
		t.Errorf("for a prefix of an ID, explain says %s", said)
	}
}

// The spans of one message share a trace across nodes, which is the publisher's if it names one.
func TestTracesAcrossNodes(t *testing.T) {
	t.Parallel()
	type span struct{ Name, TraceID, SpanID, ParentSpanID string }
	var spans sync.Map // by name
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			ResourceSpans []struct{ ScopeSpans []struct{ Spans []span } }
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			t.Error(err)
			return
		}
		for _, s := range body.ResourceSpans[0].ScopeSpans[0].Spans {
			spans.Store(s.Name, s)
		}
	}))
	t.Cleanup(collector.Close)
	c := rocketmqtest.Shared(t)
	var clients []*mqtttest.Client
	for _, id := range []string{"publisher", "subscriber"} {
		console := porttest.Addr(t)
		n := node(t, c, "otlpEndpoint="+collector.URL, broker.ConsoleAt(console))
		broker.MustCall(t, console, http.MethodPost, "/follow", `{"filter": "truthtraces/+/traced"}`)
		clients = append(clients, mqtttest.Connect(t, n.TCP, mqtttest.Hello(id)))
	}
	clients[0].Publish("truthtraces/create", "", 1)
	clients[1].Subscribe("truthtraces/+/traced", 1)
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	for topic, parent := range map[string]string{
		"truthtraces/a/traced": "", "truthtraces/b/traced": "00-" + traceID + "-00f067aa0ba902b7-01",
	} {
		p := clients[0].Message(topic, "x", 1)
		p.User = []mqtt.UserProperty{{Key: []byte("traceparent"), Value: []byte(parent)}}
		clients[0].PublishPacket(p)
		clients[1].Receive()
		var publish, deliver any
		testutil.Eventually(t, "both spans are exported", func() bool {
			publish, _ = spans.Load("publish " + topic)
			deliver, _ = spans.Load("deliver " + topic)
			return publish != nil && deliver != nil
		})
		if p, d := publish.(span), deliver.(span); d.TraceID != p.TraceID || d.ParentSpanID != p.SpanID ||
			(p.TraceID == traceID) != (parent != "") {
			t.Errorf("publish %+v, deliver %+v", p, d)
		}
	}
}
