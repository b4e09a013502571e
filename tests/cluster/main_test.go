// Package cluster runs several processes of the broker in front of one RocketMQ, mostly with the meta module off: a session that outlives its connections goes on at whatever node
// its client comes to, whatever becomes of nodes, of their connections to RocketMQ, and of its brokers meanwhile.
//
// What is checked everywhere: nothing that was acknowledged is lost; QoS 2 comes once; first deliveries come in order of publisher, topic and QoS; what
// comes again says so (DUP); and session present is true.
package cluster

import (
	"os"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// connectPatience is how long a client tries to connect. A broker that was killed may take minutes to start on a busy machine, and nobody is served meanwhile.
const connectPatience = 6 * time.Minute

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// nodeOptions are those of a node with the meta module off.
func nodeOptions(c *rocketmqtest.Cluster, timers broker.Timers, set ...string) broker.Options {
	set = append([]string{"localAddress=127.0.0.1"}, set...)
	return broker.Options{Kind: broker.Rocketmqtt, Cluster: c, Timers: timers, Set: set}
}

// startNodes starts n nodes side by side.
func startNodes(t *testing.T, n int, o broker.Options) []*broker.Broker {
	t.Helper()
	var all []*broker.Broker
	for range n {
		o.Dir = "" // its own
		all = append(all, broker.Start(t, o))
	}
	return all
}

// startBehind starts three nodes. The first one reaches RocketMQ through the relay.
func startBehind(t *testing.T, r *relay.Relay, o broker.Options) []*broker.Broker {
	t.Helper()
	behind := o
	behind.Namesrv = r.Namesrv
	return append(startNodes(t, 1, behind), startNodes(t, 2, o)...)
}
