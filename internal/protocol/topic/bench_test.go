package topic

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

// fleet is a set of filters that resemble the subscriptions of devices and back ends. Its value is
// the number of filters, and one in ten has a wildcard. Filters are generated on demand, so that
// only the trie retains them.
type fleet int

const perDevice = 10 // filters per device

// filter returns the i-th filter. Each device has nine exact filters for its sensors and one filter
// with a wildcard.
func (fleet) filter(i int) string {
	device, k := i/perDevice, i%perDevice
	switch {
	case k > 0:
		return fmt.Sprintf("devices/%08d/sensors/%d/temperature", device, k)
	case device%4 == 0:
		return fmt.Sprintf("devices/%08d/#", device)
	case device%4 == 1:
		return fmt.Sprintf("devices/%08d/sensors/+/humidity", device)
	case device%4 == 2:
		return fmt.Sprintf("devices/%08d/+/%d/#", device, device%7)
	default:
		return fmt.Sprintf("+/%08d/status", device)
	}
}

// name returns the topic of a random sensor of a random device.
func (n fleet) name(r *rand.Rand) string {
	kind := []string{"temperature", "humidity"}[r.IntN(2)]
	return fmt.Sprintf("devices/%08d/sensors/%d/%s", r.IntN(int(n)/perDevice), 1+r.IntN(perDevice-1), kind)
}

func (n fleet) trie() *Trie[*int] {
	t, v := NewTrie[*int](), new(int)
	for i := range int(n) {
		t.set(n.filter(i), v)
	}
	return t
}

func heap() uint64 {
	runtime.GC()
	// The second collection frees what finalizers and sync.Pool kept alive during the first.
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// perFilter returns a trie with n filters, and its heap usage per filter, including the strings.
func (n fleet) perFilter() (*Trie[*int], float64) {
	before := heap()
	t := n.trie()
	return t, float64(heap()-before) / float64(n)
}

// BenchmarkTrieMatch matches names against 1,000 to 1,000,000 filters. ns/op is the time per name,
// and B/filter is the memory of the trie. The "miss" names start like device topics, but match no
// filter.
func BenchmarkTrieMatch(b *testing.B) {
	for _, n := range []fleet{1e3, 1e5, 1e6} {
		t, size := n.perFilter()
		rng := rand.New(rand.NewPCG(5, 6))
		hits, misses := make([]string, 1<<13), make([]string, 1<<13)
		for i := range hits {
			hits[i] = n.name(rng)
			misses[i] = fmt.Sprintf("devices/x%d/sensors/%d/temperature", rng.IntN(int(n)), i)
		}
		run := func(names []string) func(*testing.B) {
			return func(b *testing.B) {
				var dst []*int
				found := 0
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					dst = t.MatchAppend(dst[:0], names[i%len(names)])
					found += len(dst)
				}
				b.ReportMetric(float64(found)/float64(b.N), "matches/op")
				b.ReportMetric(size, "B/filter")
			}
		}
		b.Run(fmt.Sprintf("filters=%d/hit", n), run(hits))
		b.Run(fmt.Sprintf("filters=%d/miss", n), run(misses))
		runtime.KeepAlive(t)
	}
}

// BenchmarkTrieMatchWithConcurrentWriter measures matching while another goroutine continuously
// subscribes and unsubscribes.
func BenchmarkTrieMatchWithConcurrentWriter(b *testing.B) {
	const n = fleet(1e5)
	t := n.trie()
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				f := n.filter(int(n) + i%1e5)
				t.set(f, nil)
				t.unset(f)
			}
		}
	}()
	rng := rand.New(rand.NewPCG(5, 6))
	names := make([]string, 1<<13)
	for i := range names {
		names[i] = n.name(rng)
	}
	b.RunParallel(func(pb *testing.PB) {
		var dst []*int
		for i := 0; pb.Next(); i++ {
			dst = t.MatchAppend(dst[:0], names[i%len(names)])
		}
	})
	close(stop)
	<-stopped
}

// BenchmarkTrieUpdate removes a million children of one node, and adds them again.
func BenchmarkTrieUpdate(b *testing.B) {
	for _, format := range []string{"devices/%d/state", "devices/%d/#"} {
		b.Run(fmt.Sprintf(format, 0), func(b *testing.B) {
			filters := make([]string, 1e6)
			for i := range filters {
				filters[i] = fmt.Sprintf(format, i)
			}
			t, v := NewTrie[*int](), new(int)
			for _, f := range filters {
				t.set(f, v)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				f := filters[i%len(filters)]
				if i/len(filters)%2 == 0 {
					t.unset(f)
				} else {
					t.set(f, v)
				}
			}
		})
	}
}

// BenchmarkMatch matches a single filter, without a trie.
func BenchmarkMatch(b *testing.B) {
	for _, f := range []string{"devices/00000001/sensors/1/temperature", "devices/+/sensors/+/temperature", "devices/#"} {
		b.Run(f, func(b *testing.B) {
			for b.Loop() {
				if !Match(f, "devices/00000001/sensors/1/temperature") {
					b.Fatal("no match")
				}
			}
		})
	}
}

// Matching does not allocate if dst has enough capacity.
func TestMatchDoesNotAllocate(t *testing.T) {
	const n = fleet(1e3)
	tr := n.trie()
	name := n.name(rand.New(rand.NewPCG(1, 1)))
	dst := make([]*int, 0, 16)
	if allocs := testing.AllocsPerRun(100, func() { dst = tr.MatchAppend(dst[:0], name) }); allocs != 0 || len(dst) == 0 {
		t.Errorf("%v allocations for %d matches, want none", allocs, len(dst))
	}
}
