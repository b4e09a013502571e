//go:build rocketmq || long

// Package cluster runs several nodes on one RocketMQ cluster, mostly with the meta module off. It
// tests that a persistent session continues on whichever node its client connects to, despite
// failures of nodes, of their connections to RocketMQ, and of RocketMQ brokers.
//
// The tests check these invariants:
//   - No acknowledged message is lost.
//   - QoS 2 messages are delivered exactly once.
//   - First deliveries are in order per publisher, topic and QoS.
//   - Redeliveries have DUP set.
//   - Session Present is true on every reconnect.
package cluster

import (
	"os"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// connectTimeout is how long a client keeps trying to connect. A killed broker can take minutes to
// restart on a busy machine, and no client is served in the meantime.
const connectTimeout = 6 * time.Minute

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// nodeOptions returns the options for a node with the meta module off.
func nodeOptions(c *rocketmqtest.Cluster, timers broker.Timers, set ...string) broker.Options {
	set = append([]string{"localAddress=127.0.0.1"}, set...)
	return broker.Options{Kind: broker.Rocketmqtt, Cluster: c, Timers: timers, Set: set}
}

// startNodes starts n nodes with the same options, and waits until they know each other.
func startNodes(t *testing.T, n int, o broker.Options) []*broker.Broker {
	t.Helper()
	var all []*broker.Broker
	for range n {
		o.Dir = "" // each node gets its own directory
		all = append(all, broker.Start(t, o))
	}
	broker.AwaitSettled(t, all...)
	return all
}

// startWithRelay starts three nodes. The first one reaches RocketMQ through the relay.
func startWithRelay(t *testing.T, r *relay.Relay, o broker.Options) []*broker.Broker {
	t.Helper()
	o.Dir = ""
	relayed := o
	relayed.Namesrv = r.Namesrv
	nodes := []*broker.Broker{broker.Start(t, relayed), broker.Start(t, o), broker.Start(t, o)}
	broker.AwaitSettled(t, nodes...)
	return nodes
}
