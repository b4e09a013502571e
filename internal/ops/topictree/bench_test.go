package topictree

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const defaultBytes = 160 << 20

// fleet returns n topics in random order. They share one string, so that reading them costs the
// benchmark no cache misses.
func fleet(n int, seed uint64) []string {
	var all []byte
	ends := make([]int, n)
	for i, device := range rand.New(rand.NewPCG(seed, 0)).Perm(n) {
		all = fmt.Appendf(all, "fleet/device-%d/state", device)
		ends[i] = len(all)
	}
	text, names, start := string(all), make([]string, n), 0
	for i, end := range ends {
		names[i], start = text[start:end], end
	}
	return names
}

func fill(tree *Tree, names []string) {
	batch, hint := []store.Record{{Payload: make([]byte, 64)}}, 0
	for _, batch[0].Topic = range names {
		tree.Observe(batch, &hint)
	}
}

// BenchmarkObserve measures the cost per message in batches of one, which is how QoS 0 messages
// arrive.
func BenchmarkObserve(b *testing.B) {
	for _, n := range []int{1, 100, 10_000, 1_000_000, 3_000_000} {
		tree, names := Attach(router.New(), defaultBytes), []string(nil)
		b.Run(fmt.Sprint("topics=", n), func(b *testing.B) {
			if names == nil {
				fill(tree, fleet(n, 1))
				names = fleet(n, 2) // not the order of the entries in memory
				b.ResetTimer()
			}
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				batch, hint := []store.Record{{Payload: make([]byte, 64)}}, 0
				for i := rand.IntN(n); pb.Next(); i++ {
					if i == n {
						i = 0
					}
					batch[0].Topic = names[i]
					tree.Observe(batch, &hint)
				}
			})
		})
	}
}

// BenchmarkQueries measures the queries on a branch with a million children.
func BenchmarkQueries(b *testing.B) {
	tree := Attach(router.New(), defaultBytes)
	fill(tree, fleet(1_000_000, 1))
	if s := tree.Stats(); s.Evicted > 0 {
		b.Fatalf("a million topics do not fit: %+v", s)
	}
	for name, query := range map[string]func(){
		"first level": func() { tree.Browse(Page{Limit: 100}) },
		"branch":      func() { tree.Browse(Page{Prefix: "fleet/", From: "device-500000", Limit: 100}) },
		"open branches": func() {
			tree.Browse(Page{Limit: 100}, Page{Prefix: "fleet/", Limit: 100}, Page{Prefix: "fleet/device-7/", Limit: 100})
		},
		"search":     func() { tree.Search("ice-4711", "", 100) },
		"search all": func() { tree.Search("State fleet", "", 100) },
		"similar":    func() { tree.Similar("fleet/device-7/stat", 5) },
		"busiest":    func() { tree.Busiest(false, 20) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				query()
			}
		})
	}
}
