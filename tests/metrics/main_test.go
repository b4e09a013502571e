//go:build slow || long

// Package metrics scrapes a broker process while clients use it, and checks each metric against
// what the clients did.
package metrics

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func start(t *testing.T, set ...string) *broker.Broker {
	t.Helper()
	return broker.Start(t, broker.Options{Set: set, Exporter: true})
}

// get sends a request to the broker's metrics port.
func get(b *broker.Broker, path string) (code int, body string, err error) {
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + b.Exporter + path)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = r.Body.Close() }()
	all, err := io.ReadAll(r.Body)
	return r.StatusCode, string(all), err
}

// values holds a scrape, keyed by `name{label="value"}` without the rocketmqtt_ prefix. A histogram
// appears as name_count and name_sum.
type values map[string]float64

// scrape reads /metrics, and checks that it passes Prometheus's parser and linter.
func scrape(t *testing.T, b *broker.Broker) values {
	t.Helper()
	code, body, err := get(b, "/metrics")
	if err != nil || code != http.StatusOK {
		t.Fatalf("GET /metrics: %d %v\n%s", code, err, body)
	}
	problems, err := promlint.New(strings.NewReader(body)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader([]byte(body)))
	if err != nil {
		t.Fatal(err)
	}
	v := values{}
	for name, f := range families {
		for _, m := range f.Metric {
			v.add(strings.TrimPrefix(name, "rocketmqtt_"), m)
		}
	}
	return v
}

func (v values) add(name string, m *dto.Metric) {
	var labels []string
	for _, l := range m.Label {
		labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
	}
	key := name
	if labels != nil {
		key += "{" + strings.Join(labels, ",") + "}"
	}
	switch {
	case m.Counter != nil:
		v[key] = m.Counter.GetValue()
	case m.Gauge != nil:
		v[key] = m.Gauge.GetValue()
	case m.Histogram != nil:
		v[key+"_count"] = float64(m.Histogram.GetSampleCount())
		v[key+"_sum"] = m.Histogram.GetSampleSum()
	}
}

// mismatches describes each entry of want that has a different value in v.
func (v values) mismatches(want values) (list []string) {
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if got, ok := v[key]; !ok || got != want[key] {
			list = append(list, fmt.Sprintf("%s: got %v, want %v", key, got, want[key]))
		}
	}
	return list
}

// expect polls until the broker reports the values in want.
func expect(t *testing.T, b *broker.Broker, what string, want values) {
	t.Helper()
	var wrong []string
	testutil.Eventually(t, what, func() bool {
		wrong = scrape(t, b).mismatches(want)
		return wrong == nil
	}, func() string { return strings.Join(wrong, "\n") })
}

// client is a connection that counts the bytes that it transfers.
type client struct {
	*mqtttest.Client
	nc *counted
}

type counted struct {
	net.Conn
	in, out atomic.Int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.in.Add(int64(n))
	return n, err
}

func (c *counted) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.out.Add(int64(n))
	return n, err
}

// dial opens a connection without sending anything.
func dial(t *testing.T, b *broker.Broker) *client {
	t.Helper()
	nc, err := net.DialTimeout("tcp", b.TCP, testutil.Timeout)
	if err != nil {
		t.Fatal(err)
	}
	c := &counted{Conn: nc}
	return &client{mqtttest.New(t, c, mqtt.V5), c}
}

// connect is like dial, but also sends a CONNECT that must be accepted.
func connect(t *testing.T, b *broker.Broker, id string, change ...func(*mqtt.Connect)) *client {
	t.Helper()
	c := dial(t, b)
	c.Handshake(mqtttest.Hello(id, change...))
	return c
}
