package main

import (
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// Row names for the CONNECT comparisons on RocketMQ.
const (
	resumedRow       = "rocketmqtt, resumed"
	takeoverRow      = "rocketmqtt, taken over by a second node"
	cleanRow         = "rocketmqtt, clean"
	cleanTakeoverRow = "rocketmqtt, clean, taken over by a second node"
)

// connectComparisons returns the comparisons for CONNECT. All nodes store their sessions in one
// RocketMQ topic.
func connectComparisons() []comparison {
	return []comparison{
		{
			scenario: scenario{
				name: "rocketmq-connect", title: "Sequential CONNECTs, persistent sessions", unit: costUnit("round trip p50 µs"),
				latency: true, ackOnly: true,
				about: connectAbout + fmt.Sprintf(
					" In the *resumed* row, up to %d offline clients resume their sessions on the same node. "+
						"The bare client long-polls %d queues and sends each message once it has read the previous one back. "+
						"Its round trip ends at that read, and its *ack* latency at the send response.",
					resumedClients, rocketmq.Queues),
			},
			senders: []sender{
				{peer.Ours, sequentialConnect(false)}, {resumedRow, sequentialConnect(true)}, {bareClient, (*testbed).bareEcho},
			},
		},
		{
			scenario: scenario{
				name: "rocketmq-storm", title: "5,000 concurrent CONNECTs", unit: connectsPerSecond,
				latency: true, ackOnly: true,
				about: stormAbout +
					" Sessions are new and persistent, except in the *clean* rows. " +
					"In the *taken over* rows, clients that are still connected to one node connect to another.",
			},
			senders: []sender{
				{peer.Ours, connectStorm(false)},
				{takeoverRow, takeOver(false)},
				{cleanRow, connectStorm(true)},
				{cleanTakeoverRow, takeOver(true)},
			},
		},
	}
}

func sequentialConnect(resumed bool) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		return f.withNodes(1, func(p []*peer.Process) (*outcome, error) { return f.sequentialConnects(f.meter(p...), p[0], resumed) })
	}
}

func connectStorm(clean bool) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		return f.withNodes(1, func(p []*peer.Process) (*outcome, error) {
			return f.storm(f.meter(p...), load.Connects{Addr: p[0].Addr, Clients: f.stormIDs(), Clean: clean})
		})
	}
}

// takeOver measures clients that connect to a second node while they are still connected to the
// first.
func takeOver(clean bool) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		return f.withNodes(2, func(p []*peer.Process) (*outcome, error) {
			s := load.Connects{Addr: p[0].Addr, Clients: f.stormIDs(), Clean: clean, MaxPending: setupConcurrency, Timeout: connectTimeout}
			first, err := load.Connect(s)
			if err != nil {
				return nil, err
			}
			defer first.Close()
			if !first.None() {
				return nil, fmt.Errorf("connect to the first node: %+v", first.Faults)
			}
			s.Addr, s.Present = p[1].Addr, !clean
			return f.storm(f.meter(p...), s)
		})
	}
}

// bareEcho measures how long the bare client takes to append one message and read it back, which is
// the minimum cost of a CONNECT.
func (f *testbed) bareEcho() (*outcome, error) {
	m := f.meter()
	r, err := f.cluster.Tail(rocketmq.Tail{Payload: clusterPayload, Warmup: warmup, Measure: f.measure, OnMeasure: m.record})
	err = errors.Join(err, m.err)
	if err != nil {
		return nil, err
	}
	return medianDelivery(tailOutcome(m, r)), nil
}
