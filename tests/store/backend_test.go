// Package store runs the store conformance suite (storetest) on in-memory and real RocketMQ.
package store

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// queues is the number of queues in each topic that the store creates.
const queues = 8

// The timeouts are short, because the suite waits for dozens of fences. However, a node fences
// nobody while its own heartbeats take two thirds of the timeout, and a proxy slows them down.
const (
	fenceAfterDirect  = 300 * time.Millisecond
	fenceAfterProxied = 1500 * time.Millisecond
)

func TestMain(m *testing.M) {
	status := rocketmqtest.Main(m)
	if err := goleak.Find(); err != nil && status == 0 {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

// leftOutOnRocketMQ returns the cases that do not apply to a cluster, with the reasons.
func leftOutOnRocketMQ() map[string]string {
	return map[string]string{
		"random changes with checkpoints and due wills match the model": "The model has the rules of a standalone broker for both. " +
			"A cluster's rules depend on heartbeats and owners, and the simulation in package sessionlog tests them.",
	}
}

// node is an open store with its own connections.
type node struct {
	*rocketmq.Store
	client *remoting.Client
}

func openNode(t *testing.T, network remoting.Options, o rocketmq.Options) *node {
	t.Helper()
	var err error
	o.Client, err = remoting.New(network)
	testutil.Must(t, err)
	t.Cleanup(o.Client.Close)
	s, err := rocketmq.Open(o)
	testutil.Must(t, err)
	return &node{s, o.Client}
}

func (n *node) Close() error {
	defer n.client.Close()
	return n.Store.Close()
}

// crash cuts the connections first, so that nothing of the shutdown reaches RocketMQ. The views on
// the node's disk stay intact.
func (n *node) crash() error {
	n.client.Close()
	return n.CloseWithin(0)
}

func (n *node) Bookmark(q store.Queue) ([]byte, error) { return n.LoadBookmark(q) }

// Load includes the intents, which the store otherwise keeps to itself.
func (n *node) Load(client string) (*store.Session, error) {
	if _, err := n.Store.Load(client); err != nil {
		return nil, err
	}
	return n.SessionLog().Load(client)
}

// fenceOthers runs another node until it has declared all others dead. Only that node needs a short
// timeout, which would make the store under test take a busy machine for a pause.
func fenceOthers(t *testing.T, network remoting.Options, o rocketmq.Options, fenceAfter time.Duration) {
	t.Helper()
	o.Dir, o.Clock, o.Retained, o.MaxIndexBytes = t.TempDir(), time.Now, nil, -1
	o.Timers = sessionlog.Timers{HeartbeatInterval: fenceAfter / 3, FenceAfter: fenceAfter}
	n := openNode(t, network, o)
	defer func() { testutil.Must(t, n.Close()) }()

	// Each queue has its own fence. A node that is alone in all of them is chosen for every key.
	testutil.Eventually(t, "the crashed node is fenced", func() bool {
		for key := range 500 {
			if !n.SessionLog().Chosen(fmt.Sprint(key)) {
				return false
			}
		}
		return true
	})
}

// newBackend describes a store with its own system topics. An application sends to the broker at
// addr.
func newBackend(t *testing.T, clock *storetest.Clock, o remoting.Options, prefix, group, addr string) storetest.Backend {
	options := rocketmq.Options{
		Dir: t.TempDir(), Logger: testkit.Logger(), Clock: clock.Now, Group: group,
		Prefix: registry.Prefix(prefix), Timers: sessionlog.Timers{FenceAfter: 5 * time.Minute},
		Retained: &retain.Limits{}, DefaultTopic: "MQTT_DEFAULT", TopicQueues: queues,
	}
	first, fenceAfter := "conformance"+strings.TrimPrefix(prefix, "MQTT_SYS"), fenceAfterDirect
	if strings.HasSuffix(addr, "@proxy") {
		fenceAfter = fenceAfterProxied
		options.StaticFirstTopics = []string{first} // It is created by hand.
	}

	var running *node
	return storetest.Backend{
		Open: func() (storetest.Store, error) {
			running = openNode(t, o, options)
			return running, nil
		},
		Crash: func() {
			testutil.Must(t, running.crash())
			fenceOthers(t, o, options, fenceAfter)
		},
		Spread:       func(t *testing.T, topic string, payloads []string) { spread(t, running.client, addr, topic, payloads) },
		Prefix:       first,
		TooLarge:     4 << 20,
		LongestTopic: 20_000,
		ManyQueues:   true,
		QoS0ViaLog:   true,
		Shared:       true,
		FenceAfter:   fenceAfter,
		Now:          time.Now,
	}
}

// spread sends each message to the next queue, as RocketMQ's producers do.
func spread(t *testing.T, client *remoting.Client, broker, topic string, payloads []string) {
	t.Helper()
	first, _, _ := strings.Cut(topic, "/")
	for i, payload := range payloads {
		if testutil.OnFakeClock() { // in-memory brokers use the store time as the physical offset
			time.Sleep(time.Millisecond)
		}
		props, err := message.AppendProperty(nil, codec.PropUniqKey, []byte(payload))
		testutil.Must(t, err)
		props, err = message.AppendProperty(props, "mqttTopic", []byte(topic))
		testutil.Must(t, err)
		_, err = remotingtest.SendSync(client.Send, broker, &remoting.SendRequest{
			Topic: first, QueueID: int32(i % queues), Properties: string(props), Body: []byte(payload),
		})
		testutil.Must(t, err)
	}
}
