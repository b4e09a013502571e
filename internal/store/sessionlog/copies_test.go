package sessionlog

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Version 0.8 applies only the first entry of a Send2 change, and must still arrive at all copies.
func TestCopiesAreSingleChangesInOneRecord(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	w.mustConnect(n, "c")
	var copies []store.Inflight
	for id := range uint16(3) {
		copies = append(copies, store.Inflight{PacketID: id + 1, QoS: 2, Copy: store.CopyFor(uint32(id)), At: at(7, 100)})
	}
	n.change(store.Change{Kind: store.Send2, Client: "c", Inflight: copies}).settled(w).mustSucceed(t)

	var last record
	log := w.log[n.c.queueOf("c")]
	testutil.Must(t, last.parse(log[len(log)-1].Data))
	var applied []store.Inflight
	for d := (view.Decoder{B: last.body}); len(d.B) > 0; {
		c, err := view.ParseChange(d.Bytes())
		testutil.Must(t, err)
		applied = append(applied, c.Inflight[0])
	}
	if !slices.Equal(applied, copies) {
		t.Errorf("0.8 would apply %+v, want %+v", applied, copies)
	}
	if s, err := n.c.Load("c"); err != nil || !slices.Equal(s.Inflight, copies) {
		t.Errorf("loaded %+v, %v", s, err)
	}
}
