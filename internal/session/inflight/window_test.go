package inflight

import (
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func entry(offset int64) Entry {
	return Entry{Inflight: store.Inflight{QoS: 1, At: store.Position{Offset: offset}}}
}

// Under random adds, removes and restores, the window behaves like a map, preserves insertion
// order, and assigns unique, nonzero IDs.
func TestWindowAgainstMap(t *testing.T) {
	for seed := range uint64(50) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var w Window
		model := map[uint16]int64{}
		var order []uint16
		for step := range int64(3000) {
			limit := 1 + rnd.IntN(200)
			switch {
			case rnd.IntN(2) == 0:
				id := w.Add(entry(step), limit)
				if full := len(model) >= limit; full != (id == 0) {
					t.Fatalf("seed %d step %d: %d entries, limit %d, ID %d", seed, step, len(model), limit, id)
				}
				if id == 0 {
					continue
				}
				if _, used := model[id]; used {
					t.Fatalf("seed %d step %d: ID %d was assigned twice", seed, step, id)
				}
				model[id] = step
				order = append(order, id)
			case rnd.IntN(20) == 0:
				id := uint16(1 + rnd.IntN(65535))
				if _, used := model[id]; used {
					continue
				}
				e := entry(step)
				e.PacketID = id
				w.Restore(e)
				model[id] = step
				order = append(order, id)
			case len(order) > 0:
				i := rnd.IntN(len(order))
				id := order[i]
				e, ok := w.Remove(id)
				if !ok || e.At.Offset != model[id] {
					t.Fatalf("seed %d step %d: Remove(%d) = %v %v, want offset %d", seed, step, id, e, ok, model[id])
				}
				delete(model, id)
				order = append(order[:i], order[i+1:]...)
			}
			if w.Len() != len(model) {
				t.Fatalf("seed %d step %d: Len %d, want %d", seed, step, w.Len(), len(model))
			}
		}
		for i, e := range w.InOrder() {
			if e.PacketID != order[i] {
				t.Fatalf("seed %d: position %d has ID %d, want %d", seed, i, e.PacketID, order[i])
			}
		}
	}
}

// All 65,535 packet IDs can be in use at once, and Add then returns 0.
func TestWindowAllIDs(t *testing.T) {
	var w Window
	for i := range 65535 {
		if w.Add(entry(int64(i)), 1<<20) == 0 {
			t.Fatalf("the window is full after %d entries", i)
		}
	}
	if id := w.Add(entry(0), 1<<20); id != 0 {
		t.Fatalf("a full window assigned ID %d", id)
	}
}

// A damaged session may list the packet ID 0, or another one twice. Neither adds an entry.
func TestWindowIgnoresInvalidIDs(t *testing.T) {
	var w Window
	for offset, id := range []uint16{1, 3, 0, 1} {
		e := entry(int64(offset))
		e.PacketID = id
		w.Restore(e)
	}
	if _, removed := w.Remove(0); removed || w.Len() != 2 || w.Get(1).At.Offset != 0 {
		t.Errorf("removed the packet ID 0: %t; the window holds %+v", removed, w.InOrder())
	}
}

// A token that is not pending must not acknowledge the message that now has its slot.
func TestAckRingIgnoresOtherTokens(t *testing.T) {
	var r AckRing
	const taken = 20
	for range taken {
		r.Complete(r.Push(1), mqtt.Success)
		r.Take()
	}
	pending := r.Push(2)
	for token := range uint64(2 * taken) {
		if _, ok := r.PacketID(token); ok != (token == pending) {
			t.Errorf("token %d is pending: %t", token, ok)
		}
		if token != pending {
			r.Complete(token, mqtt.Success)
		}
	}
	if id, _, ok := r.Take(); ok {
		t.Errorf("packet ID %d was acknowledged", id)
	}
}

// Acknowledgments are taken in order of arrival, regardless of the order of completion.
func TestAckRingOrder(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	var r AckRing
	var open []uint64
	nextID, wantID := uint16(1), uint16(1)
	for range 20000 {
		if r.Len() < 100 && rnd.IntN(2) == 0 {
			open = append(open, r.Push(nextID))
			nextID++
		} else if len(open) > 0 {
			i := rnd.IntN(len(open))
			r.Complete(open[i], mqtt.Success)
			open = append(open[:i], open[i+1:]...)
		}
		for {
			id, _, ok := r.Take()
			if !ok {
				break
			}
			if id != wantID {
				t.Fatalf("took %d, want %d", id, wantID)
			}
			wantID++
		}
	}
	if wantID < 1000 {
		t.Fatalf("only %d acknowledgments were taken", wantID)
	}
}

func BenchmarkWindow(b *testing.B) {
	var w Window
	b.ReportAllocs()
	for i := range b.N {
		id := w.Add(entry(int64(i)), 64)
		w.Remove(id)
	}
}
