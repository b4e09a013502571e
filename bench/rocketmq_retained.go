package main

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Sizes of the retained message scenarios on RocketMQ.
const (
	clusterRetained = 100_000
	retainRate      = 10_000
	retainClients   = 10
	retainTopics    = 1000 // per client
)

// embeddedRow names the row for the standalone broker.
const embeddedRow = "embedded store"

// retainedComparisons returns the comparisons for retained messages. All nodes store them in one
// RocketMQ topic, and each node keeps its own view of it.
func retainedComparisons() []comparison {
	return []comparison{
		{
			scenario: scenario{
				name: "rocketmq-retained", title: "Retained replay, 100,000 messages", unit: perSecond,
				about: "New clients subscribe to all retained messages at QoS 0, one after another. " +
					"The rate is measured from SUBSCRIBE to the last message. " +
					"The *embedded store* row is standalone rocketmqtt on the same machine.",
			},
			senders: []sender{{peer.Ours, (*testbed).replay}, {embeddedRow, (*testbed).embeddedReplay}},
		},
		{
			scenario: scenario{
				name: "rocketmq-retain-rate", title: "10,000 retained publishes per second, QoS 1",
				unit:    costUnit("PUBACK p50 µs"),
				latency: true, ackOnly: true,
				about: fmt.Sprintf(
					"%d publishers with %d topics each publish on a fixed schedule, with no subscribers. "+
						"The result is the median latency from the scheduled send time to PUBACK, which is sent "+
						"once both the message and its record in the log of retained messages are stored.", retainClients, retainTopics),
			},
			senders: []sender{{peer.Ours, (*testbed).retainAtRate}},
		},
	}
}

func (f *testbed) replay() (*outcome, error) {
	return f.withProcess(peer.Retaining(f.cluster.Namesrv(), clusterRetained), f.measureReplay)
}

func (f *testbed) embeddedReplay() (*outcome, error) {
	return f.withProcess(peer.Embedded(clusterRetained), f.measureReplay)
}

func (f *testbed) measureReplay(p *peer.Process) (*outcome, error) {
	return replayRun(f.bench, p, f.size(clusterRetained))
}

// withProcess starts one broker of kind k, passes it to the given function and then stops it.
func (f *testbed) withProcess(k peer.Kind, run func(*peer.Process) (*outcome, error)) (o *outcome, err error) {
	return f.withProcesses(1, k, func(p []*peer.Process) (*outcome, error) { return run(p[0]) })
}

func (f *testbed) retainAtRate() (*outcome, error) {
	return f.withProcess(peer.Retaining(f.cluster.Namesrv(), retainClients*retainTopics), func(p *peer.Process) (*outcome, error) {
		s := load.Spec{
			Addr: p.Addr, QoS: 1, Retain: true, Payload: clusterPayload, Window: 1024, Rate: retainRate, Measure: lowRateFactor * f.measure,
		}
		for i := range retainClients {
			var pub load.Publisher
			for n := range retainTopics {
				pub.Topics = append(pub.Topics, fmt.Sprintf("kept/%d/%d", i, n))
			}
			s.Publishers = append(s.Publishers, pub)
		}
		o, err := f.load(f.meter(p), s, func(r *load.Result) uint64 { return r.Acked })
		if o != nil {
			o.missedRate = o.value < 0.98*retainRate
			o.value = float64(o.ack.Quantile(0.5)) / float64(time.Microsecond)
		}
		return o, err
	})
}
