package inflight

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// IDSet behaves like a map, also for IDs above the highest that was added.
func TestIDSetAgainstMap(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 3))
	var set IDSet
	model := map[uint16]bool{}
	for step := range 1000 {
		id := uint16(rnd.IntN(1 + step/2))
		if set.Has(id) != model[id] || set.Has(math.MaxUint16) {
			t.Fatalf("step %d: packet ID %d is in the set: %t", step, id, set.Has(id))
		}
		if rnd.IntN(2) == 0 {
			set.Add(id)
			model[id] = true
		} else {
			set.Remove(id)
			delete(model, id)
		}
	}

	want := slices.Sorted(maps.Keys(model))
	if got := slices.Collect(set.All()); !slices.Equal(got, want) {
		t.Errorf("the set holds %v, want %v", got, want)
	}
	for id := range set.All() {
		if id == want[1] {
			break
		}
	}
}
