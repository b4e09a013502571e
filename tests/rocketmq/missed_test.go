//go:build rocketmq || long

package rocketmq

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	workers   = 12  // number of concurrent clients on each node
	newTopics = 100 // maximum number of attempts that create a RocketMQ topic
)

// After SUBACK, a subscriber receives every matching message that is published on any node. The
// test uses filters that were never seen before, on existing RocketMQ topics, on topics that do not
// exist yet, and on the default topic. RocketMQ has its stock configuration.
func TestNoneMissed(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	checkStockConfig(t, c)
	tr := &attempts{t: t, total: testutil.Size(t, 300, 1500), seed: testutil.Seed(t)}
	for range 3 {
		tr.nodes = append(tr.nodes, node(t, c))
	}
	began := time.Now()
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() { tr.work(w) })
	}
	wg.Wait()
	t.Logf("%d attempts, %d with a new topic, in %v; longest time from SUBACK to delivery %v",
		tr.total, min(tr.made.Load(), tr.maxNewTopics()),
		time.Since(began).Round(time.Millisecond), time.Duration(tr.longest.Load()).Round(time.Millisecond))
}

// checkStockConfig checks that LMQs are disabled on the broker.
func checkStockConfig(t *testing.T, c *rocketmqtest.Cluster) {
	t.Helper()
	conf, err := admin(t, c).BrokerConfig(t.Context(), c.Broker(0).Addr)
	testutil.Must(t, err)
	for _, key := range []string{"enableLmq", "enableMultiDispatch"} {
		if conf[key] != "false" {
			t.Fatalf("the broker has %s=%q, want false", key, conf[key])
		}
	}
}

type attempts struct {
	t     *testing.T
	nodes []*broker.Broker
	total int
	seed  uint64

	started atomic.Int64 // number of attempts started
	made    atomic.Int64 // number of new topics requested
	longest atomic.Int64 // longest time from SUBACK to delivery, in nanoseconds
}

// maxNewTopics returns how many attempts may create a topic.
func (tr *attempts) maxNewTopics() int64 { return min(newTopics, int64(tr.total/25)) }

// work connects one client to each node, and runs attempts until all are done or one has failed.
func (tr *attempts) work(w int) {
	boxes := make([]*mqtttest.Inbox, len(tr.nodes))
	clients := make([]*mqtttest.Async, len(tr.nodes))
	for i, n := range tr.nodes {
		boxes[i] = &mqtttest.Inbox{}
		var change []func(*mqtt.Connect)
		if w%2 == 1 {
			change = append(change, mqtttest.V311)
		}
		c, err := mqtttest.OpenAsync(n.TCP, fmt.Sprintf("missed-%d-%d", w, i), boxes[i], change...)
		if err != nil {
			tr.t.Error(err)
			return
		}
		defer c.Close()
		clients[i] = c
	}
	for !tr.t.Failed() {
		i := int(tr.started.Add(1) - 1)
		if i >= tr.total {
			break
		}
		if err := tr.try(i, clients); err != nil {
			tr.t.Error(err)
		}
	}
	for i, b := range boxes {
		if err := checkOnce(b); err != nil {
			tr.t.Errorf("client on node %d: %v", i, err)
		}
	}
}

// checkOnce returns an error if a QoS 2 message arrived twice.
func checkOnce(b *mqtttest.Inbox) error {
	seen := map[string]bool{}
	for _, d := range b.Deliveries() {
		if d.QoS == 2 && seen[d.Payload] {
			return fmt.Errorf("a QoS 2 message arrived twice: %s on %.200q", d.Payload, d.Topic)
		}
		seen[d.Payload] = seen[d.Payload] || d.QoS == 2
	}
	return nil
}

// target is a topic filter and a topic that it matches.
type target struct{ filter, topic string }

// try subscribes on one or more nodes, and publishes on another node.
func (tr *attempts) try(i int, clients []*mqtttest.Async) error {
	r := rand.New(rand.NewPCG(tr.seed, uint64(i)))
	a := tr.randomTarget(i, r)
	nodes := r.Perm(len(clients))
	subscribers := nodes[:1]
	// only one member of a group would receive the message
	if r.IntN(4) == 0 && !strings.HasPrefix(a.filter, "$share/") {
		subscribers = nodes // all nodes, including the publisher's
	}
	publisher := clients[nodes[1]]
	granted, qos := byte(r.IntN(3)), byte(r.IntN(3))
	what := fmt.Sprintf("attempt %d: subscribed at QoS %d to %q on %v, published at QoS %d to %q on %d",
		i, granted, a.filter, subscribers, qos, a.topic, nodes[1])

	for _, s := range subscribers {
		if err := clients[s].SubscribeRetrying(granted, a.filter); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	began := time.Now()
	payload := fmt.Sprint("try-", i)
	put := publisher.Send(&mqtt.Publish{QoS: qos, Topic: []byte(a.topic), Payload: []byte(payload)})
	for _, s := range subscribers {
		if err := tr.arrived(clients[s], a, payload, min(granted, qos)); err != nil {
			return fmt.Errorf("%s: node %d: %w", what, s, err)
		}
	}
	tr.recordLatency(time.Since(began))
	if err := mqtttest.Wait(put, "publish"); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	for _, s := range subscribers {
		if err := clients[s].Unsubscribe(a.filter); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	return nil
}

func (tr *attempts) arrived(c *mqtttest.Async, a target, payload string, qos byte) error {
	d, err := c.Inbox.Await(payload)
	switch {
	case err != nil:
		return err
	case d.Topic != a.topic || d.QoS != qos:
		return fmt.Errorf("arrived on %.200q at QoS %d, want QoS %d", d.Topic, d.QoS, qos)
	}
	return nil
}

func (tr *attempts) recordLatency(d time.Duration) {
	for {
		old := tr.longest.Load()
		if int64(d) <= old || tr.longest.CompareAndSwap(old, int64(d)) {
			return
		}
	}
}

// firstLevel picks a first-level topic. It usually picks an existing one, and occasionally a new
// one or one that is not a valid RocketMQ topic name.
func (tr *attempts) firstLevel(i int, r *rand.Rand) string {
	switch n := r.IntN(20); {
	case n == 0 && tr.made.Add(1) <= tr.maxNewTopics():
		return fmt.Sprint("new-", i)
	case n < 6:
		return fmt.Sprintf("gerät.%d", i) // stored in MQTT_DEFAULT
	}
	return fmt.Sprint("pool-", r.IntN(6))
}

// randomTarget generates a filter and a matching topic. The filter is either "#" or one that has
// never been used before.
func (tr *attempts) randomTarget(i int, r *rand.Rand) target {
	f := tr.firstLevel(i, r)
	switch r.IntN(10) {
	case 0:
		return target{fmt.Sprintf("%s/+/p%d", f, i), fmt.Sprintf("%s/any/p%d", f, i)}
	case 1:
		return target{fmt.Sprintf("%s/h%d/#", f, i), fmt.Sprintf("%s/h%d/a/b", f, i)}
	case 2:
		// # also matches the parent level
		return target{fmt.Sprintf("%s/l%d/#", f, i), fmt.Sprintf("%s/l%d", f, i)}
	case 3:
		return target{fmt.Sprintf("+/w%d/#", i), fmt.Sprintf("%s/w%d/x", f, i)}
	case 4:
		return target{fmt.Sprintf("$share/g%d/%s/s%d/+", i, f, i), fmt.Sprintf("%s/s%d/x", f, i)}
	case 5:
		return target{fmt.Sprintf("/%s/%d", f, i), fmt.Sprintf("/%s/%d", f, i)}
	case 6:
		return target{fmt.Sprintf("/+/%d", i), fmt.Sprintf("/%s/%d", f, i)}
	case 7:
		deep := strings.Repeat("/d", 60)
		return target{fmt.Sprintf("%s%s/%d", f, deep, i), fmt.Sprintf("%s%s/%d", f, deep, i)}
	case 8:
		if r.IntN(5) == 0 {
			return target{"#", fmt.Sprintf("%s/n%d", f, i)}
		}
	}
	return target{fmt.Sprintf("%s/e/%d", f, i), fmt.Sprintf("%s/e/%d", f, i)}
}
