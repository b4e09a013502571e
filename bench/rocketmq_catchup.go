package main

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	returning      = 1000 // clients that reconnect together
	returnOwn      = 8000 // total messages if each client has its own topic
	returnSame     = 200  // total messages if every client receives all of them
	returnTogether = 100  // CONNECTs in flight
	returnTopics   = 8    // topics over which the shared messages are spread

	// a small cache, so that the missed messages are no longer in memory
	noRing  = "maxRecentBytes=1MB"
	noIndex = "rocketmqtt, maxIndexBytes=0"
)

// returnComparisons returns the comparisons in which reconnecting sessions read their missed
// messages from RocketMQ. The messages of all clients are in one RocketMQ topic, so without an
// index each session reads them all.
func returnComparisons() []comparison {
	return []comparison{
		{
			scenario: scenario{
				name: "rocketmq-return-own", title: fmt.Sprintf("%s sessions catch up, each on its own topic", number(returning)),
				unit: perSecond,
				about: fmt.Sprintf(
					"A total of %s QoS 1 messages with %d-byte payloads are published while the clients are offline. "+
						"The clients then connect one after another, or %d at a time. "+
						"The rate is measured from the first CONNECT to the last message.", number(returnOwn), payload, returnTogether),
			},
			senders: []sender{
				{peer.Ours, catchUp(true, 1)},
				{fmt.Sprintf("%s, %d at a time", peer.Ours, returnTogether), catchUp(true, returnTogether)},
				{noIndex, catchUp(true, 1, "maxIndexBytes=0")},
			},
		},
		{
			scenario: scenario{
				name: "rocketmq-return-same", title: fmt.Sprintf("%s sessions catch up, all on the same topics", number(returning)),
				unit:  perSecond,
				about: fmt.Sprintf("Like the previous scenario, but every client receives the same %d messages.", returnSame),
			},
			senders: []sender{{peer.Ours, catchUp(false, 1)}},
		},
	}
}

// catchUp returns a sender that creates offline sessions, publishes to them and measures how fast
// they catch up. If ownTopics is true, each client has its own topic.
func catchUp(ownTopics bool, together int, set ...string) func(*testbed) (*outcome, error) {
	return func(f *testbed) (*outcome, error) {
		return f.withProcess(peer.OnRocketMQ(f.cluster.Namesrv(), append(set, noRing)...),
			func(p *peer.Process) (*outcome, error) { return f.catchUp(p, ownTopics, together) })
	}
}

func (f *testbed) catchUp(p *peer.Process, ownTopics bool, together int) (*outcome, error) {
	clients, total, topics := f.size(returning), f.size(returnOwn), f.size(returning)
	deliveries := total
	if !ownTopics {
		total, topics = returnSame, returnTopics
		deliveries = clients * total
	}
	ids := clientIDs(clients)
	level := rocketmq.First + "/" + ids[0]
	pub := load.Publisher{}
	for n := range topics {
		pub.Topics = append(pub.Topics, fmt.Sprintf("%s/%d", level, n))
	}
	s := load.Spec{Addr: p.Addr, QoS: 1, Expect: deliveries, Together: together, Measure: time.Minute}
	filters := make([]string, clients)
	for i, id := range ids {
		sub, filter := load.Subscriber{Session: id, Streams: topics}, level+"/#"
		if ownTopics {
			sub, filter = load.Subscriber{Session: id, First: i, Streams: 1}, pub.Topics[i]
		}
		s.Subscribers = append(s.Subscribers, sub)
		filters[i] = filter
	}
	if err := createSessions(p, clients, func(i int) (string, string) { return ids[i], filters[i] }); err != nil {
		return nil, fmt.Errorf("create sessions: %w", err)
	}
	if err := f.publish(p, load.Spec{QoS: 1, Publishers: []load.Publisher{pub}, Window: window, Total: total}); err != nil {
		return nil, fmt.Errorf("publish while the clients are offline: %w", err)
	}
	return f.load(f.meter(p), s, func(r *load.Result) uint64 { return r.Delivered })
}

func subscribeAndLeave(p *peer.Process, id, filter string) error {
	c, _, err := load.Dial(p.Addr, id, false)
	if err != nil {
		return err
	}
	defer c.Disconnect()
	return c.Subscribe(1, []string{filter})
}
