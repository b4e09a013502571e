package retained

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The number of messages in the benchmarks, and the number of queues in their log.
const benchMessages, benchQueues = 100_000, 8

// benchBatch is the number of records per Read under heavy load.
const benchBatch = 100

// openOnDisk opens a view in dir for a benchmark.
func openOnDisk(b *testing.B, dir string) *View {
	v, err := Open(Options{
		Dir: dir, Queues: benchQueues, Now: func() int64 { return 1 }, Logger: slog.New(slog.DiscardHandler),
		Late: func(*store.Record) {}, Failed: func(err error) { b.Error(err) },
	})
	if err != nil {
		b.Fatal(err)
	}
	return v
}

// benchLogs returns one 128-byte message per topic, in random order and divided among the queues.
// Each round follows the previous one in the log. If rewrite is true, it repeats the messages of
// round 0.
func benchLogs(round int64, rewrite bool) [][]view.Entry {
	var log []view.Entry
	for i, device := range rand.New(rand.NewPCG(1, 2)).Perm(benchMessages) {
		offset := round*benchMessages + int64(i)
		m := &store.Message{Topic: fmt.Sprintf("keep/%d/state", device), Payload: make([]byte, 128), QoS: 1}
		rec, at := AppendRecord(nil, m, 1), store.Position{Queue: store.Queue(device % benchQueues), Offset: offset}
		if rewrite {
			rec, at.Offset = rewritten(rec), int64(i)
		}
		SetPosition(rec, at)
		publisher := Annotation(store.NewPublisher(fmt.Sprint("device-", device), "fleet"))
		log = append(log, view.Entry{Offset: offset, Time: tombstoneTTL + offset, Data: rec, Annotation: publisher})
	}
	return splitLog(log, benchQueues)
}

// BenchmarkFind measures a subscription to all topics, using the page size that sessions use. It
// covers both a view that has just been written and a reopened one, which is read from files.
func BenchmarkFind(b *testing.B) {
	dir := b.TempDir()
	v := openOnDisk(b, dir)
	readInParallel(b, v, benchLogs(0, false), benchBatch)
	for _, filter := range []string{"keep/#", "keep/+/state"} {
		b.Run("written/"+filter[5:], func(b *testing.B) { findAll(b, v, filter) })
	}
	check(b, v.Close())
	v = openOnDisk(b, dir)
	for _, filter := range []string{"keep/#", "keep/+/state"} {
		b.Run("opened/"+filter[5:], func(b *testing.B) { findAll(b, v, filter) })
	}
	check(b, v.Close())
}

func findAll(b *testing.B, v *View, filter string) {
	b.ReportAllocs()
	for b.Loop() {
		got := 0
		for after, more := "", true; more; more = after != "" {
			recs, next, err := v.Find(filter, after, 256<<10)
			if err != nil {
				b.Fatal(err)
			}
			got, after = got+len(recs), next
		}
		if got != benchMessages {
			b.Fatal(got)
		}
	}
	b.ReportMetric(float64(benchMessages)*float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}
