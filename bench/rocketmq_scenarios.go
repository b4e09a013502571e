package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// Sizes of the scenarios on RocketMQ.
const (
	clusterPayload    = 256
	clusterRate       = 200
	clusterPublishers = 64
	clusterWindow     = 32
	batchSize         = 32
	batchesInFlight   = 16
	// The measurement time is multiplied by this factor at low rates, to get enough samples for the
	// 99th percentile.
	lowRateFactor = 3
)

// Row names.
const (
	twoNodesRow = "rocketmqtt, two nodes"
	bareClient  = "bare client"
	batches     = "bare batches"
)

// singleSendWindows returns the in-flight limits at which unbatched sends are measured.
func singleSendWindows() []int { return []int{16, 64, 256} }

func singleSends(inFlight int) string { return fmt.Sprintf("bare sends, %d in flight", inFlight) }

// smallRow returns the name for a variant of the given row in which messages have no property other
// than an ID.
func smallRow(row string) string { return row + ", small" }

var messages = unit{name: "messages/s"}

func comparisons() []comparison {
	return slices.Concat([]comparison{
		latencyAt("rocketmq-latency", clusterRate), latencyAt("rocketmq-rate", rate1),
		{
			scenario: scenario{
				name: "rocketmq-qos1", title: "QoS 1 publishes", unit: messages, latency: true, ackOnly: true,
				about: fmt.Sprintf(
					"%d publishers each have their own topic and up to %d unacknowledged messages. There are no subscribers. "+
						"The bare client resends one message per publisher exactly as a node "+
						"stored it, with the same properties and the same queue (one of %d) but a new ID. "+
						"It sends them singly, or in batches of %d for one queue with %d batches in flight. "+
						"Its *ack* latency is per request. The *small* rows send messages with no property other than the ID "+
						"to the queues in turn. "+
						"RocketMQ uses its default, flushDiskType=ASYNC_FLUSH.",
					clusterPublishers, clusterWindow, rocketmq.Queues, batchSize, batchesInFlight),
			},
			senders: slices.Concat([]sender{{peer.Ours, floodNodes(1)}, {twoNodesRow, floodNodes(2)}},
				bareSenders(singleSendWindows()...), []sender{
					{smallRow(singleSends(256)), floodBare(256, 1, smallMessages)},
					{smallRow(batches), floodBare(batchesInFlight, batchSize, smallMessages)},
				}),
		},
		{
			scenario: scenario{
				name: "rocketmq-sync", title: "QoS 1 publishes, SYNC_FLUSH", unit: messages, latency: true, ackOnly: true,
				about: "The same workload with flushDiskType=SYNC_FLUSH, so RocketMQ responds only once a message is on disk.",
			},
			sync:    true,
			senders: append([]sender{{peer.Ours, floodNodes(1)}}, bareSenders(singleSendWindows()...)...),
		},
	}, connectComparisons(), returnComparisons(), retainedComparisons(), durableComparisons())
}

// latencyAt returns a comparison of the latency from one node to another, at a rate well below
// RocketMQ's limit.
func latencyAt(name string, rate float64) comparison {
	return comparison{
		scenario: scenario{
			name: name, title: fmt.Sprintf("Latency at %s messages/s, QoS 1, from one node to another", number(rate)),
			unit: costUnit("delivery p50 µs"), latency: true,
			about: fmt.Sprintf(
				"4 publishers on one node send to 4 subscribers on another, over 16 topics, "+
					"on a fixed schedule of %s messages/s in total. The bare client sends to %d queues "+
					"and long-polls each of them. The nodes and the bare client take turns on the same RocketMQ broker.",
				number(rate), rocketmq.Queues),
		},
		senders: []sender{
			{peer.Ours, func(f *testbed) (*outcome, error) { return f.nodeLatency(rate) }},
			{bareClient, func(f *testbed) (*outcome, error) { return f.bareLatency(rate) }},
		},
	}
}

// bareSenders returns senders that send the same messages as a node, but without MQTT.
func bareSenders(inFlight ...int) (all []sender) {
	for _, n := range inFlight {
		all = append(all, sender{singleSends(n), floodBare(n, 1, (*testbed).publishedMessages)})
	}
	return append(all, sender{batches, floodBare(batchesInFlight, batchSize, (*testbed).publishedMessages)})
}

func (f *testbed) publishedMessages() []rocketmq.Message { return f.published }

func smallMessages(*testbed) []rocketmq.Message { return rocketmq.Small(clusterPayload) }

// withNodes starts n nodes, passes them to the given function and then stops them.
func (f *testbed) withNodes(n int, run func([]*peer.Process) (*outcome, error)) (*outcome, error) {
	return f.withProcesses(n, peer.OnRocketMQ(f.cluster.Namesrv()), run)
}

// withProcesses starts n brokers of kind k, passes them to the given function and then stops them.
func (f *testbed) withProcesses(n int, k peer.Kind, run func([]*peer.Process) (*outcome, error)) (o *outcome, err error) {
	var all []*peer.Process
	defer func() {
		for _, p := range all {
			err = errors.Join(err, p.Stop())
		}
	}()
	for range n {
		p, err := peer.Start(k, f.programs, f.base)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return run(all)
}

// meter returns a meter for the resource usage of the given nodes and of RocketMQ.
func (f *testbed) meter(all ...*peer.Process) *meter {
	m := &meter{rocketmq: f.cluster.PID()}
	for _, p := range all {
		m.brokers = append(m.brokers, p.PID())
	}
	return m
}

func (f *testbed) nodeLatency(rate float64) (*outcome, error) {
	return f.withNodes(2, func(p []*peer.Process) (*outcome, error) {
		const clients, topics = 4, 4
		s := load.Spec{QoS: 1, Payload: clusterPayload, Window: 1024, Rate: rate, Measure: lowRateFactor * f.measure}
		for i := range clients {
			pub := load.Publisher{Addr: p[0].Addr}
			for n := range topics {
				pub.Topics = append(pub.Topics, fmt.Sprintf("%s/%d/%d", rocketmq.First, i, n))
			}
			s.Publishers = append(s.Publishers, pub)
			s.Subscribers = append(s.Subscribers, load.Subscriber{
				Addr: p[1].Addr, Filters: []string{fmt.Sprintf("%s/%d/+", rocketmq.First, i)}, First: i * topics, Streams: topics,
			})
		}
		o, err := f.load(f.meter(p...), s, func(r *load.Result) uint64 { return r.Delivered })
		return atRate(o, rate), err
	})
}

func (f *testbed) bareLatency(rate float64) (*outcome, error) {
	m := f.meter()
	r, err := f.cluster.Tail(rocketmq.Tail{
		Rate: rate, Payload: clusterPayload, Warmup: warmup, Measure: lowRateFactor * f.measure, OnMeasure: m.record,
	})
	err = errors.Join(err, m.err)
	if err != nil {
		return nil, err
	}
	return atRate(tailOutcome(m, r), rate), nil
}

func tailOutcome(m *meter, r *rocketmq.TailResult) *outcome {
	o := m.outcome(r.Delivered, r.Elapsed)
	o.faults = load.Faults{Lost: r.Lost, Reordered: r.Reordered, Damaged: r.Damaged, Unanswered: r.Unanswered}
	o.latency, o.ack, o.behind = r.Latency, r.Ack, r.Behind
	return o
}

// atRate records whether the target rate was reached, and sets the outcome's result to the median
// delivery latency.
func atRate(o *outcome, rate float64) *outcome {
	if o != nil {
		o.missedRate = o.value < 0.98*rate
	}
	return medianDelivery(o)
}

// medianDelivery sets the outcome's result to the median delivery latency.
func medianDelivery(o *outcome) *outcome {
	if o != nil {
		o.value = float64(o.latency.Quantile(0.5)) / float64(time.Microsecond)
	}
	return o
}

// publishers returns a workload whose publishers are spread over the given nodes and send as fast
// as they can.
func publishers(p []*peer.Process) load.Spec {
	s := load.Spec{QoS: 1, Payload: clusterPayload, Window: clusterWindow}
	for i := range clusterPublishers {
		s.Publishers = append(s.Publishers, load.Publisher{
			Addr: p[i%len(p)].Addr, Topics: []string{fmt.Sprintf("%s/%d/state", rocketmq.Flooded, i)},
		})
	}
	return s
}

// floodNodes returns a sender that spreads the publishers over the given number of nodes.
func floodNodes(nodes int) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		return f.withNodes(nodes, func(p []*peer.Process) (*outcome, error) {
			return f.load(f.meter(p...), publishers(p), func(r *load.Result) uint64 { return r.Acked })
		})
	}
}

// floodBare returns a sender that floods RocketMQ with the bare client.
func floodBare(inFlight, batch int, messages func(*testbed) []rocketmq.Message) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		m := f.meter()
		r, err := f.cluster.Flood(rocketmq.Flood{
			MaxInFlight: inFlight, Batch: batch, Messages: messages(f), Warmup: warmup, Measure: f.measure, OnMeasure: m.record,
		})
		err = errors.Join(err, m.err)
		if err != nil {
			return nil, err
		}
		if r.Stored == 0 {
			return nil, fmt.Errorf("nothing was stored in %s, %d requests were refused", r.Elapsed, r.Refused)
		}
		o := m.outcome(r.Stored, r.Elapsed)
		o.ack, o.faults = r.Ack, load.Faults{Unanswered: r.Refused}
		return o, nil
	}
}
