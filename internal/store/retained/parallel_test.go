package retained

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// splitLog divides the records among the queues of their topics.
func splitLog(log []view.Entry, queues int) [][]view.Entry {
	logs := make([][]view.Entry, queues)
	for _, en := range log {
		q := QueueOf(TopicOf(en.Data), queues)
		logs[q] = append(logs[q], en)
	}
	return logs
}

// readQueue applies the records of queue q in batches of the given size. Any goroutine may call it.
func readQueue(t testing.TB, v *View, q int, log []view.Entry, size int) {
	for batch := range slices.Chunk(log, size) {
		if err := v.Read(q, batch, batch[len(batch)-1].Offset+1, nil); err != nil {
			t.Error(err)
		}
	}
}

// readInParallel calls readQueue for all queues at once.
func readInParallel(t testing.TB, v *View, logs [][]view.Entry, size int) {
	var readers sync.WaitGroup
	for q, log := range logs {
		readers.Go(func() { readQueue(t, v, q, log, size) })
	}
	readers.Wait()
}

// topicsIn returns n topics that belong to queue q.
func topicsIn(v *View, q, n int) []string {
	var names []string
	for i := 0; len(names) < n; i++ {
		if name := fmt.Sprint("t/", i); v.QueueOf(name) == q {
			names = append(names, name)
		}
	}
	return names
}

// storedKeys returns the view's keys that have the given prefix, with their values.
func storedKeys(t *testing.T, v *View, prefix ...byte) map[string]string {
	t.Helper()
	all := map[string]string{}
	check(t, kv.Each(v.db, prefix, func(key, value []byte) error {
		all[string(key)] = string(value)
		return nil
	}))
	return all
}

// Applying the queues in parallel stores the same bytes as applying one after another.
func TestParallelQueuesMatchSequential(t *testing.T) {
	const queues, batch = 8, 3
	rng := rand.New(rand.NewPCG(1, 2))
	w := newWorld(t)
	for i := range int64(4000) {
		name := fmt.Sprintf("%d/%d", rng.IntN(3), rng.IntN(150))
		w.append(w.rec(name, "xx"[:rng.IntN(3)], store.Queue(rng.IntN(2)), i))
		w.log[len(w.log)-1].Annotation = Annotation(store.NewPublisher(name, "user"))
		if rng.IntN(5) == 0 {
			w.append(rewritten(w.log[rng.IntN(len(w.log))].Data))
		}
	}
	logs := splitLog(w.log, queues)

	sequential, parallel := w.node(Options{Queues: queues}), w.node(Options{Queues: queues})
	for q, log := range logs {
		readQueue(t, sequential, q, log, batch)
	}
	readInParallel(t, parallel, logs, batch)

	if !maps.Equal(storedKeys(t, parallel), storedKeys(t, sequential)) {
		t.Error("the views differ")
	}
	w.now = 0 // so that PublishTime depends only on the records
	totals := func(v *View) [3]int64 {
		return [3]int64{v.Stats().Messages.Load(), v.Stats().Bytes.Load(), v.PublishTime()}
	}
	if got, want := totals(parallel), totals(sequential); got != want {
		t.Errorf("messages, bytes and publish time = %d, want %d", got, want)
	}
}

// A queue that is in the middle of a transaction delays no other queue, and both are counted. Its
// late message is not visible while it is being reported.
func TestQueuesDoNotWaitForEachOther(t *testing.T) {
	w := newWorld(t)
	v := w.node(Options{Queues: 2})
	slow, fast := topicsIn(v, 0, 2), topicsIn(v, 1, 1)
	w.append(w.rec(slow[0], "x", 1, 10), w.rec(slow[1], "late", 1, 9), w.rec(fast[0], "x", 1, 11))
	logs := splitLog(w.log, 2)
	check(t, v.Begin(0))
	v.Watch([]store.Position{{Queue: 1, Offset: 10}})

	v.opts.Late = func(*store.Record) {
		done := make(chan error, 1)
		go func() { done <- v.Read(1, logs[1], 3, nil) }()
		check(t, testutil.Receive(t, done))
		w.want(v, fast[0]+"=x")
	}
	readQueue(t, v, 0, logs[0], 2)

	if n, err := kv.ReadCounter(v.db, countKey("t")); n != 3 || err != nil {
		t.Errorf("the count is %d, want 3; error %v", n, err)
	}
}
