package main

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	delayedBurst = 5000
	roundTrips   = "bare round trips"
)

// durableComparisons returns the comparisons in which each message also needs records in a system
// log.
func durableComparisons() []comparison {
	batched := sender{batches, floodBare(batchesInFlight, batchSize, (*testbed).publishedMessages)}
	serial := sender{roundTrips, (*testbed).bareRoundTrips}
	const aboutBare = " *Bare batches* only store each message once, as under QoS 1 publishes."
	const aboutSerial = " *Bare round trips* send each message once the previous one has been read back."
	return []comparison{
		{
			scenario: scenario{
				name: "rocketmq-durable-qos2", title: "QoS 2 to one wildcard subscriber", unit: perSecond,
				about: fmt.Sprintf(
					"%d publishers each have their own topic and up to %d unacknowledged messages. One subscriber receives all of them. "+
						"Except in the *clean* row, all sessions are persistent, so the session log records each step of both exchanges. "+
						"The subscriber has up to 1,024 messages in flight, the default for MQTT 5, or 20, the default for MQTT 3.",
					clusterPublishers, clusterWindow) + aboutBare + aboutSerial,
			},
			senders: []sender{
				{peer.Ours, fanInQoS2(true, 1024)},
				{peer.Ours + ", 20 in flight", fanInQoS2(true, 20)},
				{peer.Ours + ", clean", fanInQoS2(false, 1024)},
				batched, serial,
			},
		},
		{
			scenario: scenario{
				name: "rocketmq-durable-retain", title: "Retained publishes, QoS 1", unit: messages,
				latency: true, ackOnly: true,
				about: "The workload of QoS 1 publishes, with RETAIN. " +
					"The node stores each message twice, and reads one copy back into its view." + aboutBare,
			},
			senders: []sender{{peer.Ours, (*testbed).floodRetained}, batched},
		},
		{
			scenario: scenario{
				name: "rocketmq-durable-delayed", title: "Delayed messages, QoS 1", unit: perSecond,
				about: fmt.Sprintf(
					"One publisher sends %s messages with a delay of 0 to one topic, or to 64 topics in turn. "+
						"The rate is measured from the first publish to the last delivery, so it covers both storing and publishing them.",
					number(delayedBurst)) + aboutSerial,
			},
			senders: []sender{{peer.Ours, delayBurst(1)}, {peer.Ours + ", 64 topics", delayBurst(64)}, serial},
		},
	}
}

// ownSystemTopics returns a setting that keeps later nodes from having to read this node's records.
func ownSystemTopics() string { return "systemTopicPrefix=MQTT_SYS_" + rand.Text()[:8] + "_" }

// deliverAll runs a workload on a new node, with one subscriber that receives all of its topics,
// which are below first.
func (f *testbed) deliverAll(s load.Spec, first string, topics int, setting string) (*outcome, error) {
	return f.withProcess(peer.OnRocketMQ(f.cluster.Namesrv(), ownSystemTopics(), setting), func(p *peer.Process) (*outcome, error) {
		s.Addr, s.Payload = p.Addr, clusterPayload
		s.Subscribers = []load.Subscriber{{Filters: []string{first + "/#"}, Streams: topics}}
		return f.load(f.meter(p), s, func(r *load.Result) uint64 { return r.Delivered })
	})
}

func fanInQoS2(persistent bool, inFlight int) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		// A node that starts to read QoS 2 messages first searches the last seconds of each queue
		// for duplicates. On a shared topic, it would read the flood of the previous row.
		first := "qos2-" + rand.Text()[:8]
		if err := f.cluster.CreateTopics(first); err != nil {
			return nil, err
		}
		s := load.Spec{QoS: 2, Persistent: persistent, Window: clusterWindow, Credit: clusterPublishers * clusterWindow}
		for i := range clusterPublishers {
			s.Publishers = append(s.Publishers, load.Publisher{Topics: []string{fmt.Sprintf("%s/%d/state", first, i)}})
		}
		return f.deliverAll(s, first, clusterPublishers, fmt.Sprint("maxInflightQoS2=", inFlight))
	}
}

func delayBurst(topics int) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		var pub load.Publisher
		for i := range topics {
			pub.Topics = append(pub.Topics, fmt.Sprintf("$delayed/0/%s/%d/state", rocketmq.Flooded, i))
		}
		s := load.Spec{QoS: 1, Window: 1024, Total: f.size(delayedBurst), Publishers: []load.Publisher{pub}}
		return f.deliverAll(s, rocketmq.Flooded, topics, "delayedPublish=true")
	}
}

func (f *testbed) floodRetained() (*outcome, error) {
	return f.withProcesses(1, peer.Retaining(f.cluster.Namesrv(), clusterRetained, ownSystemTopics()),
		func(p []*peer.Process) (*outcome, error) {
			s := publishers(p)
			s.Retain = true
			return f.load(f.meter(p...), s, func(r *load.Result) uint64 { return r.Acked })
		})
}

func (f *testbed) bareRoundTrips() (*outcome, error) {
	m := f.meter()
	r, err := f.cluster.Tail(rocketmq.Tail{Payload: clusterPayload, Warmup: warmup, Measure: f.measure, OnMeasure: m.record})
	err = errors.Join(err, m.err)
	if err != nil {
		return nil, err
	}
	if r.Delivered == 0 {
		return nil, fmt.Errorf("%w in %s", errNoProgress, r.Elapsed)
	}
	return tailOutcome(m, r), nil
}
