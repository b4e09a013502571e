package sessionlog

import (
	"math/bits"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const jobs = "$share/g/jobs"

// sharer models one node's session-layer state for the group named "jobs".
type sharer struct {
	n            *node
	members      int
	units        store.Units
	seen         int64
	born         int64
	cursor       []store.Position
	outstanding  []store.Position
	redeliveries []store.Position // messages that the node was asked to redeliver
}

func at(q store.Queue, offset int64) store.Position { return store.Position{Queue: q, Offset: offset} }

func (s *sharer) part(t *testing.T) *store.Share {
	t.Helper()
	sh, err := s.n.c.Share(jobs, s.seen)
	if err != nil {
		t.Fatal(err)
	}
	return sh
}

func (s *sharer) report(change func(*store.ShareReport)) *changeResult {
	r := &store.ShareReport{
		Filter: jobs, Start: []store.Position{at(7, 100)}, Since: 5, Generation: s.born, Seen: s.seen, Members: s.members,
		Units: s.units, Cursor: s.cursor, Outstanding: s.outstanding,
	}
	if change != nil {
		change(r)
	}
	o := new(changeResult)
	s.n.c.Report(r, o, 0)
	return o
}

// rebalance makes the sharers give and take units as the log requires, until the assignment is
// stable.
func (w *world) rebalance(t *testing.T, sharers ...*sharer) {
	t.Helper()
	for range 20 {
		asked := false
		for _, s := range sharers {
			sh := s.part(t)
			if sh == nil || s.n.closed {
				continue
			}
			s.born, s.seen, s.units, s.redeliveries = sh.Generation, sh.Version, sh.Mine, append(s.redeliveries, sh.Redo...)
			if sh.Give|sh.Take != 0 {
				asked = true
				s.report(func(r *store.ShareReport) { r.Give, r.Take = sh.Give, sh.Take })
			}
			w.settle()
		}
		if !asked {
			return
		}
	}
	t.Fatal("the assignment of units did not stabilize")
}

func (w *world) sharers(t *testing.T, members ...int) (list []*sharer) {
	t.Helper()
	for i, m := range members {
		s := &sharer{n: w.nodes[i], members: m}
		o := s.report(nil)
		w.settle()
		o.mustSucceed(t)
		list = append(list, s)
	}
	w.rebalance(t, list...)
	return list
}

// Each unit is held by exactly one of the nodes that have members, and starts at the group's start
// position.
func TestSharesUnits(t *testing.T) {
	w := newWorld(t, 3)
	ss := w.sharers(t, 1, 1, 0)
	a, b, c := ss[0], ss[1], ss[2]
	if a.units|b.units != store.AllUnits || a.units&b.units != 0 || c.units != 0 {
		t.Fatalf("units %016b, %016b, %016b", a.units, b.units, c.units)
	}
	if a.units == 0 || b.units == 0 {
		t.Fatalf("a node with members has no units: %016b, %016b", a.units, b.units)
	}
	for u, p := range a.part(t).At {
		if a.units.Has(u) && !reflect.DeepEqual(p, []store.Position{at(7, 100)}) {
			t.Errorf("unit %d starts at %v", u, p)
		}
	}
	w.mustAgree(shareName(jobs))
}

// A node with more members gets more units, and a node whose members have all left gives up all of
// its units.
func TestSharesWeights(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 30, 2)
	if few := bits.OnesCount16(uint16(ss[1].units)); few != 1 {
		t.Errorf("the node with 2 of 32 members holds %d of 16 units", few)
	}
	ss[0].members = 0
	ss[0].report(nil)
	w.settle()
	w.rebalance(t, ss...)
	if ss[0].units != 0 || ss[1].units != store.AllUnits {
		t.Fatalf("units %016b, %016b", ss[0].units, ss[1].units)
	}
}

// A unit that moves continues from its previous holder's position. Messages in flight to the
// previous holder's members are not redelivered.
func TestSharesMove(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.sharers(t, 1)[0], &sharer{n: w.nodes[1], members: 1}
	a.cursor, a.outstanding = []store.Position{at(7, 500), at(8, 16)}, []store.Position{at(7, 499)}
	b.report(nil)
	w.settle()
	w.rebalance(t, a, b)
	sh := b.part(t)
	for u := range store.ShareUnits {
		if b.units.Has(u) && !reflect.DeepEqual(sh.At[u], a.cursor) {
			t.Errorf("unit %d continues at %v", u, sh.At[u])
		}
	}
	if b.units == 0 || len(sh.Redo) != 0 {
		t.Fatalf("units %016b, redeliveries %v", b.units, sh.Redo)
	}
}

// A unit that is ahead of the reported cursor keeps its own position, and no position ever moves
// backward.
func TestSharesAhead(t *testing.T) {
	w := newWorld(t, 1)
	a := w.sharers(t, 1)[0]
	a.cursor = []store.Position{at(7, 50), at(9, 3)}
	a.report(func(r *store.ShareReport) {
		r.Ahead = []store.ShareAhead{{Unit: 2, At: []store.Position{at(7, 200)}}}
	})
	w.settle()
	sh := a.part(t)
	if want := []store.Position{at(7, 200), at(9, 3)}; !reflect.DeepEqual(sh.At[2], want) {
		t.Errorf("unit 2 is at %v", sh.At[2])
	}
	if want := []store.Position{at(7, 100), at(9, 3)}; !reflect.DeepEqual(sh.At[3], want) {
		t.Errorf("unit 3 is at %v", sh.At[3])
	}
}

// A message that a node gives back is redelivered once, by the node that holds its unit.
func TestSharesGiveBack(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 1, 1)
	a, b := ss[0], ss[1]
	theirs := int64(0)
	for !b.units.Has(store.UnitOf(at(7, theirs))) {
		theirs++
	}
	a.report(func(r *store.ShareReport) { r.Returned = []store.Position{at(7, theirs)} })
	w.settle()
	if sh := b.part(t); !reflect.DeepEqual(sh.Redo, []store.Position{at(7, theirs)}) {
		t.Fatalf("redeliveries: %v", sh.Redo)
	}
	w.rebalance(t, a, b)
	if sh := b.part(t); len(sh.Redo) != 0 {
		t.Fatalf("redeliveries that the node has already seen are listed again: %v", sh.Redo)
	}
	b.report(nil)
	w.settle()
	b.seen = 0
	if sh := b.part(t); len(sh.Redo) != 0 {
		t.Fatalf("redeliveries that the node has already taken over are listed again: %v", sh.Redo)
	}
}

// Another node takes over a dead node's units, but only after reading everything that the dead node
// wrote. The dead node's in-flight messages are redelivered.
func TestSharesDeadNode(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 1, 1)
	a, b := ss[0], ss[1]
	a.cursor, a.outstanding = []store.Position{at(7, 300)}, []store.Position{at(7, 290), at(7, 291)}
	a.report(nil)
	w.settle()
	had := a.units
	a.n.stop(t)
	for b.n.c.Stats().Fences.Load() == 0 {
		w.tick()
	}
	if sh := b.part(t); sh.Take != 0 {
		t.Fatal("the units were offered before the node had read the dead node's records in other queues")
	}
	for range 4 {
		w.tick()
		w.rebalance(t, b)
	}
	sh := b.part(t)
	if sh.Mine != store.AllUnits {
		t.Fatalf("units %016b", sh.Mine)
	}
	slices.SortFunc(b.redeliveries, func(p, q store.Position) int { return int(p.Offset - q.Offset) })
	if !slices.Equal(b.redeliveries,
		a.outstanding) {
		t.Errorf("redeliveries: %v", b.redeliveries)
	}
	for u := range store.ShareUnits {
		if had.Has(u) && !reflect.DeepEqual(sh.At[u], a.cursor) {
			t.Errorf("unit %d continues at %v", u, sh.At[u])
		}
	}
}

// A group survives while an offline session is a member. Once it has no members it is deleted, and
// a new group with the same name starts from scratch.
func TestSharesEnd(t *testing.T) {
	w := newWorld(t, 2)
	a := w.sharers(t, 1)[0]
	w.mustConnect(w.nodes[1], "away")
	w.nodes[1].change(subscribe("away", jobs))
	w.settle()
	a.members, a.cursor = 0, []store.Position{at(7, 300)}
	a.report(func(r *store.ShareReport) { r.Give = a.units })
	w.settle()
	for range 5 {
		w.tick()
	}
	sh := a.part(t)
	if sh == nil || sh.Members != 0 || sh.Mine != 0 {
		t.Fatalf("Share = %+v, want a group without members or units", sh)
	}
	w.nodes[1].change(store.Change{Kind: store.Remove, Client: "away"})
	w.settle()
	for range int(idleRecheckInterval/time.Second) + 5 {
		w.tick()
	}
	sh = a.part(t)
	if sh != nil {
		t.Fatalf("Share = %+v, want nil", sh)
	}
	a.members, a.seen = 1, 0
	a.report(func(r *store.ShareReport) { r.Start = []store.Position{at(7, 900)} })
	w.settle()
	w.rebalance(t, a)
	sh = a.part(t)
	if sh.At[0][0].Offset != 900 {
		t.Fatalf("Share = %+v, want a group that starts at 900", sh)
	}
	w.mustAgree(shareName(jobs))
}

// A fenced node loses its units, and is assigned units for its members again under its new ID.
func TestSharesFenced(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 1, 1)
	a := ss[0]
	a.n.paused, a.n.delaying = true, true
	for range 9 {
		w.tick()
		w.rebalance(t, ss[1])
	}
	late := a.report(nil)
	a.n.paused = false
	a.n.release()
	w.settle()
	late.mustFail(t, store.ErrTakenOver)
	if sh := a.part(t); sh.Mine != 0 || sh.Members != 0 {
		t.Fatalf("Share = %+v, want no members or units", sh)
	}
	a.units = 0
	a.report(nil)
	w.tick()
	w.rebalance(t, ss...)
	if a.units == 0 || a.units|ss[1].units != store.AllUnits || a.units&ss[1].units != 0 {
		t.Fatalf("units %016b, %016b", a.units, ss[1].units)
	}
}

// A report from before a node's fence is not retried under the node's new ID.
func TestReportEndsWithItsEpoch(t *testing.T) {
	w := newWorld(t, 2)
	a := w.sharers(t, 1, 1)[0]
	a.n.paused = true
	for range 10 {
		w.tick()
	}
	epoch, _ := a.n.c.ShareEpoch(jobs)
	stale := a.report(func(r *store.ShareReport) { r.Epoch, r.Returned = epoch, []store.Position{at(7, 100)} })
	a.n.paused = false
	w.settle()
	stale.mustFail(t, store.ErrTakenOver)
}

// A group is rewritten like any other key, and survives a rebuild of the view.
func TestSharesState(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 2, 1)
	q := QueueOf(shareName(jobs), worldQueues)
	prev := len(w.log[q])
	w.now = w.now.Add(48 * 3600e9)
	for _, n := range w.nodes {
		if err := n.c.rewriteKeys(); err != nil {
			t.Fatal(err)
		}
	}
	w.settle()
	if len(w.log[q]) == prev {
		t.Fatal("the group was not rewritten")
	}
	n := w.nodes[1]
	before := ss[1].part(t)
	if err := n.c.Rebuild(q, 0, false); err != nil {
		t.Fatal(err)
	}
	w.settle()
	if err := n.c.Begin(q); err != nil {
		t.Fatal(err)
	}
	w.settle()
	w.mustAgree(shareName(jobs))
	if after := ss[1].part(t); after.Mine != before.Mine || after.Generation != before.Generation {
		t.Fatalf("the group changed from %+v to %+v", before, after)
	}
}
