package inflight

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A copy is listed with its message, although a later message has a lower packet ID. Neither kind
// of listing includes a free slot.
func TestWindowListsCopiesWithTheirMessage(t *testing.T) {
	var w Window
	first, acknowledged, later := w.Add(entry(1), 10), w.Add(entry(2), 10), w.Add(entry(3), 10)
	e := *w.Get(first)
	e.Copy = store.CopyFor(7)
	copied := w.AddCopy(e)
	w.Remove(acknowledged)

	var inOrder, all []uint16
	for _, e := range w.InOrder() {
		inOrder = append(inOrder, e.PacketID)
	}
	for e := range w.All() {
		all = append(all, e.PacketID)
	}
	slices.Sort(all)
	if !slices.Equal(inOrder, []uint16{first, copied, later}) || !slices.Equal(all, []uint16{first, later, copied}) {
		t.Errorf("InOrder lists the packet IDs %v, and All lists %v", inOrder, all)
	}
}
