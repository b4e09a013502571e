// Package rocketmq runs processes of the broker in front of real RocketMQ servers, meta module off: what a client of one node publishes
// must reach those of all, whatever becomes of brokers, name servers and nodes meanwhile.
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

	"github.com/rocketmqtt/rocketmqtt/internal/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// shared is one broker as it is installed, for all tests that stop none. Each new node reads there what the nodes of all tests before it have written of sessions: with the race
// detector that takes up to a minute, so nodes have it only on a RocketMQ of their own.
var shared = rocketmqtest.Shared{Options: rocketmqtest.Options{Version: rocketmqtest.V540}}

func TestMain(m *testing.M) { os.Exit(shared.Main(m)) }

// node starts a process of the broker in front of c.
func node(t *testing.T, c *rocketmqtest.Cluster, set ...string) *broker.Broker {
	t.Helper()
	return broker.Start(t, nodeOptions(c, set...))
}

func nodeOptions(c *rocketmqtest.Cluster, set ...string) broker.Options {
	// Control characters: RocketMQ has to bear every topic that MQTT allows.
	set = append([]string{"NAMESRV_ADDR=" + c.Namesrv(), "enableMetaModule=false", "localAddress=127.0.0.1", "allowControlCharacters=true"}, set...)
	return broker.Options{Kind: broker.Rocketmqtt, Set: set, Exporter: true, NoRace: c.IsShared()}
}

// admin is a client of RocketMQ itself.
func admin(t *testing.T, c *rocketmqtest.Cluster) *remoting.Client {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return client
}

// metric reads one number of a node's /metrics, by its name without the prefix of all.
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
