package storetest

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// testWatched replaces the fixture's watch on "#" with narrower filters, and checks that watches
// are reference counted.
func testWatched(f *fixture) {
	f.store.Unwatch("#")
	defer f.watch("#") // the fixture unwatches "#" when it closes
	f.watch("w/#")
	f.watch("w/#")
	f.watch("+")
	f.store.Unwatch("w/#")
	all := []store.Message{{Topic: "w/a", QoS: 1}, {Topic: "w", QoS: 2}, {Topic: "w/a/b", QoS: 1}}
	for _, m := range all {
		f.append(m)
	}
	f.expectMessages("sink", f.sink.records(f.T, len(all)), all)
	f.store.Unwatch("w/#")
	f.store.Unwatch("+")
}

func testAfterDelivery(f *fixture) {
	for n := 1; n <= 5; n++ {
		f.append(store.Message{Topic: "t", QoS: 1})
		poll(f.T, "AfterDelivery to succeed", func() error {
			result := make(chan error, 1)
			f.store.AfterDelivery([]string{"#"}, func(err error) { result <- err })
			return <-result
		})
		if got := len(f.sink.records(f.T, 0)); got < n {
			f.Fatalf("the sink has %d of %d messages", got, n)
		}
	}
}

func testWatch(f *fixture) {
	f.append(store.Message{Topic: "t", QoS: 1}) // makes the topic's queue known
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for i := range 200 {
				from, err := f.store.Watch("t")
				if err != nil {
					f.Errorf("watch %d: %v", i, err)
					return
				}
				w := newWaiter()
				f.store.Append(&store.Message{Topic: "t", QoS: 1}, w, 0)
				at, err := w.await()
				p := slices.IndexFunc(from, func(p store.Position) bool { return p.Queue == at.Queue })
				// With many queues, Watch may not list the queue yet.
				if err != nil || (p < 0 && !f.backend.ManyQueues) || (p >= 0 && at.Offset < from[p].Offset) {
					f.Errorf("append %d went to %v, error %v; Watch returned %v", i, at, err, from)
					return
				}
				f.store.Unwatch("t")
			}
		})
	}
	wg.Wait()
	f.sink.records(f.T, 1+4*200) // including messages in queues that Watch did not list
	from := f.watch("t")
	defer f.store.Unwatch("t")
	if len(from) == 0 {
		f.Error("Watch returned no queues")
	}
	for _, p := range from {
		if !slices.Contains(f.store.Queues("t"), p.Queue) || !slices.Contains(f.store.Queues("#"), p.Queue) {
			f.Errorf("queue %d of topic t is missing from Queues", p.Queue)
		}
	}
}

// testAt queries times before, at, between and after the timestamps of the records. The exact
// timestamps are unknown, so the test reads the clock before each publish and uses that as a lower
// bound.
func testAt(f *fixture) {
	const n = 5
	var since []int64
	var positions []store.Position
	for range n {
		since = append(since, f.stamp())
		positions = append(positions, f.append(store.Message{Topic: "t", QoS: 1}))
		f.clock.Advance(time.Second)
	}
	f.sink.records(f.T, n)
	q := positions[0].Queue
	times := append([]int64{0, f.stamp() + 3_600_000}, since...)
	for _, ms := range since {
		times = append(times, ms-1, ms+1)
	}
	for _, ms := range times {
		limit := f.store.Next(q)
		if i := slices.IndexFunc(since, func(s int64) bool { return s >= ms }); i >= 0 {
			limit = positions[i].Offset
		}
		if at, err := f.store.At(q, ms); err != nil || at < 0 || at > limit {
			f.Errorf("at %d ms, with records stored at %v: offset %d, error %v, want at most %d", ms, since, at, err, limit)
		}
	}
}
