package sessionlog

import (
	"bytes"
	"encoding/hex"
	"math/bits"
	"reflect"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// orderedReport is the report of a node that asks for order.
func orderedReport(members int) store.ShareReport {
	return store.ShareReport{
		Start: []store.Position{at(7, 100)}, Generation: 1, Members: members, WantsOrder: true, Exchange: store.OfferExchange{Lineup: 1},
	}
}

// applyEncoded applies a report, and passes both it and the resulting state through their codecs.
func (s *share) applyEncoded(t *testing.T, id uint64, r store.ShareReport, supported bool) {
	t.Helper()
	r, err := parseReport(appendReport(nil, &r)[1:])
	if err != nil {
		t.Fatal(err)
	}
	s.requestOrder(id, &r, supported)
	s.report(id, &r, s.version+1)
	parsed, err := parseShare(s.encode(nil))
	if err != nil {
		t.Fatal(err)
	}
	*s = *parsed
}

// Nodes get units in proportion to their members, and at least one for each of up to 16 members.
func TestOrderedUnitsAreBalanced(t *testing.T) {
	s := newShare(new(orderedReport(1)), 1)
	for _, c := range []struct{ members, want [3]int }{
		{[3]int{3, 3, 2}, [3]int{6, 6, 4}}, {[3]int{14, 1, 1}, [3]int{14, 1, 1}}, {[3]int{0, 1, 3}, [3]int{0, 4, 12}},
	} {
		var got [3]int
		for step := range 12 {
			i := step % 3
			r, sh := orderedReport(c.members[i]), s.part(uint64(i+1), jobs, 0, true)
			r.Units, r.Give, r.Take, got[i] = sh.Mine, sh.Give, sh.Take, bits.OnesCount16(uint16(sh.Mine))
			s.applyEncoded(t, uint64(i+1), r, true)
		}
		if got != c.want {
			t.Errorf("nodes with %v members hold %v units, want %v", c.members, got, c.want)
		}
	}
}

// Beside a node of version 0.3, a request for order leaves no trace in the state.
func TestOrderWaitsForAllNodes(t *testing.T) {
	r := orderedReport(1)
	current, old := newShare(&r, 1), newShare(&r, 1)
	current.applyEncoded(t, 1, r, false)
	r.Exchange.Lineup = 0 // omits all that 0.3 ignores
	old.applyEncoded(t, 1, r, false)
	if !bytes.Equal(current.encode(nil), old.encode(nil)) {
		t.Errorf("the states differ: %+v and %+v", current.order, old.order)
	}
}

// The cursors that version 0.3 reads follow the slowest unit. If such a node joins and takes a
// unit, the group still becomes an ordinary one.
func TestOldNodeJoinsOrderedGroup(t *testing.T) {
	r := orderedReport(1)
	s := newShare(&r, 1)
	r.Take = store.AllUnits
	s.applyEncoded(t, 1, r, true)
	r.Take, r.Units, r.Give, r.Ordered = 0, store.AllUnits, 1, new(store.OrderedProgress)
	for u := range r.Ordered.ByTopic {
		r.Ordered.ByTopic[u] = []store.Position{at(7, int64(215-u))}
	}
	s.applyEncoded(t, 1, r, true)
	if !s.isBelowCursor(at(7, 199)) || s.isBelowCursor(at(7, 200)) {
		t.Errorf("the cursors by offset are %v, want 200", s.cursorsByOffset())
	}
	s.applyEncoded(t, 2, store.ShareReport{Members: 1, Take: 1}, false)
	r.Give = s.part(1, jobs, 0, false).Give
	s.applyEncoded(t, 1, r, false)
	if s.order.active || !reflect.DeepEqual(s.order.byTopic, &r.Ordered.ByTopic) {
		t.Errorf("after the units were released: %+v", s.order)
	}
}

// These samples of format 4 must remain readable, and topics must remain in their units.
func TestOrderedFormat(t *testing.T) {
	const cursors = "01070a" + "000000000000000000000000000000"
	byTopic := store.UnitCursors{{at(7, 5)}}
	state, _ := hex.DecodeString("0301" + "010000000000000009" + cursors)
	if got := parseShareOrder(state); !reflect.DeepEqual(got, shareOrder{true, 1, []uint64{9}, &byTopic}) {
		t.Errorf("state: %+v", got)
	}
	var r store.ShareReport
	report, _ := hex.DecodeString("03" + cursors + "010702" + "010704")
	want := &store.OrderedProgress{ByTopic: byTopic, Claimed: []store.Position{at(7, 1)}, Finished: []store.Position{at(7, 2)}}
	parseReportOrder(report, &r)
	if !r.WantsOrder || !reflect.DeepEqual(r.Ordered, want) {
		t.Errorf("report: %+v", r.Ordered)
	}
	if a, b := store.TopicUnitOf("a"), store.TopicUnitOf("abc"); a != 1 || b != 5 {
		t.Errorf("the topics are in the units %d and %d", a, b)
	}
}

// A change of mode orphans no unit. An export and a rewind keep the mode.
func TestOrderedGroupAsAWhole(t *testing.T) {
	w := newWorld(t, 1)
	group := &sharer{n: w.nodes[0], members: 2, outstanding: at7(90)}
	inOrder := func(r *store.ShareReport) { r.WantsOrder, r.Exchange.Lineup = true, 1 }
	group.report(inOrder).settled(w).mustSucceed(t)
	part := group.part(t)
	if !part.Order.Active || part.Order.Orphaned != 0 || part.Take != store.AllUnits {
		t.Errorf("got %+v", part)
	}

	group.born = part.Generation
	group.report(inOrder).settled(w).mustSucceed(t)
	expect := func(when string, cursor []store.Position) {
		t.Helper()
		whole, err := group.n.c.WholeShare(jobs)
		check(t, err)
		if !whole.Order.Active || whole.Members != 2 || !slices.Equal(whole.At[0], cursor) || !slices.Equal(whole.Redo, at7(90)) {
			t.Errorf("%s: got %+v", when, whole)
		}
	}
	expect("at first", at7(100))
	for _, to := range []int64{50, 20} { // the second rewind names a generation that has ended
		check(t, group.n.c.RewindShare(&store.GroupRewind{Filter: jobs, Generation: part.Generation, To: at7(to)}))
		w.settle()
		expect("after a rewind", at7(50))
	}
}

// Every holder of an ordered group sees all redeliveries, until one claims the message or a rewind
// moves past it.
func TestRedeliveriesOfAnOrderedGroup(t *testing.T) {
	r := orderedReport(1)
	s := newShare(&r, 1)
	expect := func(when string, want ...store.Position) {
		t.Helper()
		got := s.part(2, jobs, 0, true).Redo
		slices.SortFunc(got, func(a, b store.Position) int { return int(a.Offset - b.Offset) })
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	r.Returned = []store.Position{at(8, 1), at(7, 2), at(7, 3), at(7, 4)}
	s.applyEncoded(t, 1, r, true)
	expect("at first", r.Returned...)

	// A node that obeys the order reports its claims, even if it does not ask for order itself.
	r.Returned, r.Ordered, r.WantsOrder = nil, &store.OrderedProgress{Claimed: at7(4)}, false
	s.applyEncoded(t, 3, r, true)
	expect("after a claim", at(8, 1), at(7, 2), at(7, 3))

	s.rewind(&store.GroupRewind{To: at7(3)})
	expect("after a rewind", at(8, 1), at(7, 3))
}

// A node takes an offered message and leaves the group. The offering node has to learn of that, or
// it would deliver the message a second time.
func TestAnswerToAnOfferOutlivesItsNode(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 1, 1)
	offering, taking := ss[0], ss[1]
	exchange := func(s *sharer, x store.OfferExchange) {
		s.report(func(r *store.ShareReport) { r.Exchange = x }).settled(w).mustSucceed(t)
	}
	offer := store.OfferExchange{Lineup: 1, Waiting: true, Offers: []store.ShareOffer{{Ticket: 5, Lineup: 2, At: at(7, 100)}}}
	exchange(offering, offer)
	if peers := taking.part(t).Peers; len(peers) != 1 || !peers[0].Present || !reflect.DeepEqual(peers[0].Exchange, &offer) {
		t.Errorf("the other node sees %+v", peers)
	}

	taking.members = 0
	exchange(taking, store.OfferExchange{Lineup: 2, Taken: []uint64{5}})
	if peers := offering.part(t).Peers; len(peers) != 1 || peers[0].Present || !slices.Equal(peers[0].Exchange.Taken, []uint64{5}) {
		t.Errorf("after the other node has left, got %+v", peers)
	}

	exchange(offering, store.OfferExchange{Lineup: 1})
	if peers := offering.part(t).Peers; len(peers) != 0 {
		t.Errorf("after the end of the offer, got %+v", peers)
	}
}

// Only a node with members changes the mode.
func TestGroupWithoutMembersStaysOrdered(t *testing.T) {
	s := newShare(new(orderedReport(1)), 1)
	s.applyEncoded(t, 1, orderedReport(1), true)
	s.applyEncoded(t, 1, orderedReport(0), true)
	if !s.part(1, jobs, 0, true).Order.Active {
		t.Error("the group has lost its mode")
	}
}
