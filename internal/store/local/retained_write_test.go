package local

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// batchWaiter is a waiter for AppendBatch.
type batchWaiter struct{ store.Waiter }

func (w *batchWaiter) AppendedBatch(uint64, store.Position, int) { w.Waiter <- store.Result{} }

// Several changes of a topic in one batch leave the same view as they would one by one.
func TestRetainedChangesInOneBatch(t *testing.T) {
	s, err := Open(Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Close()) }()
	rng, want := rand.New(rand.NewPCG(1, 0)), map[string]string{}
	names := []string{"a", "a/b", "a/c", "a!", "ab/c", "/a", "b"}
	for round := range 100 {
		messages := make([]store.Message, 2+rng.IntN(10))
		for i := range messages {
			name, payload := names[rng.IntN(len(names))], ""
			delete(want, name)
			if rng.IntN(3) > 0 {
				payload = fmt.Sprint(round, i)
				want[name] = payload
			}
			messages[i] = store.Message{Topic: name, Payload: []byte(payload), QoS: 1, Retain: true}
		}
		w := batchWaiter{store.NewWaiter()}
		if n := s.AppendBatch(messages, &w, 0); n != len(messages) {
			t.Fatalf("appended %d of %d messages", n, len(messages))
		}
		testutil.Must(t, w.Wait())
		recs, _, err := s.FindRetained("#", "", nil, 1<<20)
		testutil.Must(t, err)
		got, counts, byOffset := map[string]string{}, map[string]int64{}, 0
		for _, rec := range recs {
			got[rec.Topic] = string(rec.Payload)
			counts[topic.First(rec.Topic)]++
		}
		testutil.Must(t, kv.Each(s.view.db, []byte{keyRetainedAt}, func(_, _ []byte) error { byOffset++; return nil }))
		if !maps.Equal(got, want) || byOffset != len(want) || s.view.retained.Load() != int64(len(want)) {
			t.Fatalf("round %d: got %v, want %v; %d counted, %d listed by offset", round, got, want, s.view.retained.Load(), byOffset)
		}
		for _, name := range names {
			first := topic.First(name)
			if n, err := kv.ReadCounter(s.view.db, retainedCountKey(first)); err != nil || n != counts[first] {
				t.Fatalf("round %d: %q has the count %d, want %d (%v)", round, first, n, counts[first], err)
			}
		}
	}
}
