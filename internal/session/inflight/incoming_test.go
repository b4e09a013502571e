//go:build !race || bulk

package inflight

import (
	"math/rand/v2"
	"testing"
)

// Incoming behaves like a map, regardless of which packet IDs a client uses and the order in which
// it releases them.
func TestIncomingAgainstMap(t *testing.T) {
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		var in Incoming
		model := map[uint16]Step{}
		give := idsOf(rnd, seed%3)
		var given []uint16
		for step := range 3000 {
			if limit := 1 + rnd.IntN(300); len(given) < limit && rnd.IntN(5) > 0 {
				id := give()
				if model[id] == 0 {
					given = append(given, id)
				}
				model[id] = Step(1 + rnd.IntN(3))
				in.Set(id, model[id])
			} else if len(given) > 0 {
				i := rnd.IntN(min(len(given), 8))
				in.Remove(given[i])
				delete(model, given[i])
				given = append(given[:i], given[i+1:]...)
			}
			in.Remove(0) // removing an unknown ID does nothing
			if in.Len() != len(model) {
				t.Fatalf("seed %d step %d: %d messages, want %d", seed, step, in.Len(), len(model))
			}
			for range 20 {
				id := give()
				if len(given) > 0 && rnd.IntN(2) == 0 {
					id = given[rnd.IntN(len(given))]
				}
				if got := in.Get(id); (got != nil) != (model[id] != 0) || (got != nil && *got != model[id]) {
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

// Adding and removing a message should not allocate.
func BenchmarkIncoming(b *testing.B) {
	b.ReportAllocs()
	var in Incoming
	const inFlight = 256
	for i := range b.N {
		id := uint16(i%65535 + 1)
		if in.Get(id) == nil {
			in.Set(id, Storing)
		}
		*in.Get(id) = Stored
		if i >= inFlight {
			in.Remove(uint16((i-inFlight)%65535 + 1))
		}
	}
}
