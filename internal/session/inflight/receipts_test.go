//go:build !race || bulk

package inflight

import (
	"math/rand/v2"
	"testing"
)

// Receipts behaves like a map, regardless of which packet IDs a client uses and the order in which
// it releases them.
func TestReceiptsAgainstMap(t *testing.T) {
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		var r Receipts
		model := map[uint16]Receipt{}
		give := idsOf(rnd, seed%3)
		var given []uint16
		for step := range 3000 {
			if limit := 1 + rnd.IntN(300); len(given) < limit && rnd.IntN(5) > 0 {
				id := give()
				if model[id] == 0 {
					given = append(given, id)
				}
				model[id] = Receipt(1 + rnd.IntN(3))
				r.Set(id, model[id])
			} else if len(given) > 0 {
				i := rnd.IntN(min(len(given), 8))
				r.Remove(given[i])
				delete(model, given[i])
				given = append(given[:i], given[i+1:]...)
			}
			r.Remove(0) // removing an unknown ID does nothing
			if r.Len() != len(model) {
				t.Fatalf("seed %d step %d: %d receipts, want %d", seed, step, r.Len(), len(model))
			}
			for range 20 {
				id := give()
				if len(given) > 0 && rnd.IntN(2) == 0 {
					id = given[rnd.IntN(len(given))]
				}
				if got := r.Get(id); (got != nil) != (model[id] != 0) || (got != nil && *got != model[id]) {
					t.Fatalf("seed %d step %d: packet ID %d has %v, want %v", seed, step, id, got, model[id])
				}
			}
		}
	}
}

// idsOf returns a generator of packet IDs that are sequential, random, or prone to collide,
// depending on mode.
func idsOf(rnd *rand.Rand, mode uint64) func() uint16 {
	last := uint16(65000)
	return func() uint16 {
		switch mode {
		case 0:
			last = max(last+1, 1)
			return last
		case 1:
			return uint16(1 + rnd.IntN(65535))
		}
		return uint16(1 + 512*rnd.IntN(128) + rnd.IntN(3))
	}
}

// Adding and removing a receipt should not allocate.
func BenchmarkReceipts(b *testing.B) {
	b.ReportAllocs()
	var r Receipts
	const inFlight = 256
	for i := range b.N {
		id := uint16(i%65535 + 1)
		if r.Get(id) == nil {
			r.Set(id, Storing)
		}
		*r.Get(id) = Stored
		if i >= inFlight {
			r.Remove(uint16((i-inFlight)%65535 + 1))
		}
	}
}
