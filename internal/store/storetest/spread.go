package storetest

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// testSpread sends messages to one topic sequentially, rotating through the queues if the store has
// several. The sink must receive them in that order, and a reader of the queues must be able to
// restore it.
func testSpread(f *fixture) {
	const topic = "spread"
	payloads := make([]string, 500)
	for i := range payloads {
		payloads[i] = fmt.Sprint(i)
	}
	// The first message makes the topic's queues known.
	f.append(store.Message{Topic: topic, QoS: 1, Payload: []byte("first")})
	if f.backend.Spread != nil {
		f.backend.Spread(f.T, f.backend.Prefix+"/"+topic, payloads)
	} else {
		for _, p := range payloads {
			f.append(store.Message{Topic: topic, QoS: 1, Payload: []byte(p)})
		}
	}
	f.expectSendOrder("sink", f.sink.records(f.T, 1+len(payloads)))
	recs := f.readAll(query(topic), 1000, 1+len(payloads))
	if f.backend.Spread != nil {
		queues := f.store.Spread(recs[0].Queue)
		if i := slices.IndexFunc(recs, func(r store.Record) bool { return !slices.Contains(queues, r.Queue) }); i >= 0 {
			f.Errorf("queue %d has messages for the topic, but is not among %v", recs[i].Queue, queues)
		}
		slices.SortStableFunc(recs, func(a, b store.Record) int {
			switch {
			case a.Order.Before(&b.Order):
				return -1
			case b.Order.Before(&a.Order):
				return 1
			}
			return 0
		})
	}
	f.expectSendOrder("read", recs)
}

// expectSendOrder checks that the messages of testSpread are in the order in which they were sent.
func (f *fixture) expectSendOrder(where string, recs []store.Record) {
	f.Helper()
	for i, r := range recs[1:] {
		if string(r.Payload) != fmt.Sprint(i) {
			f.Fatalf("%s: got message %s, want %d", where, r.Payload, i)
		}
	}
}
