//go:build rocketmq || long

// Package rocketmq runs nodes on real RocketMQ servers, by default with the meta module (retained
// messages and wills) disabled. It tests that a message published on one node reaches the
// subscribers on all nodes, despite failures of brokers, name servers and nodes.
package rocketmq

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// node starts a node for a test in which no node fails. If the test has its own RocketMQ cluster,
// the node uses the production timeouts, because such tests are about RocketMQ failures.
func node(t *testing.T, c *rocketmqtest.Cluster, set ...string) *broker.Broker {
	t.Helper()
	o := nodeOptions(c, set...)
	if c.IsShared() {
		o.Timers = broker.NoFailover()
	}
	return broker.Start(t, o)
}

// failoverNode starts a node for a test in which some node is killed or paused.
func failoverNode(t *testing.T, c *rocketmqtest.Cluster, set ...string) *broker.Broker {
	t.Helper()
	o := nodeOptions(c, set...)
	o.Timers = broker.Failover()
	return broker.Start(t, o)
}

// nodeOptions returns the options for a node with the meta module disabled and the production
// timeouts for failure detection.
func nodeOptions(c *rocketmqtest.Cluster, set ...string) broker.Options {
	// Allow control characters, because RocketMQ must handle every topic that MQTT allows.
	set = append([]string{"localAddress=127.0.0.1", "allowControlCharacters=true"}, set...)
	return broker.Options{Kind: broker.Rocketmqtt, Cluster: c, Set: set, Exporter: true}
}

// admin returns a client that talks to RocketMQ directly.
func admin(t *testing.T, c *rocketmqtest.Cluster) *remoting.Client {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// metric returns the value of one of a node's metrics. The name is given without the "rocketmqtt_"
// prefix.
func metric(t testing.TB, b *broker.Broker, name string) float64 {
	t.Helper()
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + b.Exporter + "/metrics")
	testutil.Must(t, err)
	defer func() { _ = r.Body.Close() }()
	body, err := io.ReadAll(r.Body)
	testutil.Must(t, err)
	lines := bufio.NewScanner(bytes.NewReader(body))
	for lines.Scan() {
		if v, ok := strings.CutPrefix(lines.Text(), "rocketmqtt_"+name+" "); ok {
			n, err := strconv.ParseFloat(v, 64)
			testutil.Must(t, err)
			return n
		}
	}
	t.Fatalf("no metric %s in\n%s", name, body)
	return 0
}

// hasMessage reports whether the first queue of a topic has a message.
func hasMessage(t *testing.T, rmq *remoting.Client, addr, topic string) bool {
	t.Helper()
	end, err := rmq.MaxOffset(t.Context(), addr, topic, 0)
	return err == nil && end > 0
}

// unusedTopic returns a first-level topic that does not exist on the shared cluster.
func unusedTopic(c *rocketmqtest.Cluster, name string) string {
	return name + strings.TrimPrefix(c.SystemTopicPrefix(), "MQTT_SYS")
}
