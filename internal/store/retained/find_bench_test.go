package retained

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The number of messages in the benchmarks, and the number of queues in their log.
const benchMessages, benchQueues = 100_000, 8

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

// fill feeds the view one 128-byte message per topic, in batches of 100 to simulate heavy load.
func fill(b *testing.B, v *View, round int64) {
	var waits [benchQueues][]view.Entry
	read := func(q int) {
		log := waits[q]
		if len(log) == 0 {
			return
		}
		if err := v.Read(q, log, log[len(log)-1].Offset+1, nil); err != nil {
			b.Fatal(err)
		}
		waits[q] = log[:0]
	}
	for i := range int64(benchMessages) {
		m := &store.Message{Topic: fmt.Sprintf("keep/%d/state", i), Payload: make([]byte, 128), QoS: 1}
		rec := AppendRecord(nil, m, 1)
		SetPosition(rec, store.Position{Queue: 1, Offset: round*benchMessages + i})
		q := v.QueueOf(m.Topic)
		waits[q] = append(waits[q], view.Entry{Offset: round*benchMessages + i, Time: 1, Data: rec})
		if len(waits[q]) == 100 {
			read(q)
		}
	}
	for q := range waits {
		read(q)
	}
}

// BenchmarkFind measures a subscription to all topics, using the page size that sessions use. It
// covers both a view that has just been written and a reopened one, which is read from files.
func BenchmarkFind(b *testing.B) {
	dir := b.TempDir()
	v := openOnDisk(b, dir)
	fill(b, v, 0)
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

// BenchmarkRead measures replacing the retained message of every topic.
func BenchmarkRead(b *testing.B) {
	v := openOnDisk(b, b.TempDir())
	fill(b, v, 0)
	round := int64(0)
	for b.Loop() {
		round++
		fill(b, v, round)
	}
	b.ReportMetric(float64(benchMessages)*float64(b.N)/b.Elapsed().Seconds(), "messages/s")
	check(b, v.Close())
}
