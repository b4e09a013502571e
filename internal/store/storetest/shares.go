package storetest

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// wasNotifiedOf reports whether the store has called Events.GroupChanged for the group.
func (f *fixture) wasNotifiedOf(group string) bool {
	for {
		select {
		case name := <-f.changed:
			if name == group {
				return true
			}
		default:
			return false
		}
	}
}

// sharing tracks this node's state in a group, for reporting it and reading it back.
type sharing struct {
	f    *fixture
	next store.ShareReport
}

// report sends the next report and waits until it has been applied. The change callback modifies
// this report, but not later ones.
func (s *sharing) report(change func(*store.ShareReport)) {
	s.f.Helper()
	r := s.next
	change(&r)
	w := newWaiter()
	s.f.store.Report(&r, w, 0)
	if _, err := w.wait(s.f.T); err != nil {
		s.f.Fatalf("report for %s: %v", r.Filter, err)
	}
}

func (s *sharing) part() *store.Share {
	s.f.Helper()
	sh, err := s.f.store.Share(s.next.Filter, s.next.Seen)
	if err != nil || sh == nil {
		s.f.Fatalf("share of %s: %+v, %v", s.next.Filter, sh, err)
	}
	return sh
}

// observe updates the next report from the assignment that the store returned.
func (s *sharing) observe(sh *store.Share) {
	s.next.Generation, s.next.Seen, s.next.Units = sh.Generation, sh.Version, sh.Mine
}

// testShares tests a group in a clustered store, with a single node.
func testShares(f *fixture) {
	const filter = "$share/g/shares/#"
	if sh, err := f.store.Share(filter, 0); err != nil || sh != nil {
		f.Fatalf("before the group exists: %+v, %v", sh, err)
	}
	s := &sharing{f: f, next: store.ShareReport{Filter: filter, Start: atAll(40), Since: 1040, Members: 2}}
	s.report(func(*store.ShareReport) {})
	sh := s.part()
	if sh.Take != store.AllUnits || sh.Mine != 0 || sh.Members != 2 || sh.Since != 1040 || !slices.Equal(sh.Founded, atAll(40)) {
		f.Fatalf("after the group was created: %+v", sh)
	}
	s.observe(sh)
	s.report(func(r *store.ShareReport) { r.Take = sh.Take })
	sh = s.part()
	if sh.Mine != store.AllUnits || sh.Take|sh.Give != 0 || !slices.Equal(sh.At[3], atAll(40)) {
		f.Fatalf("after acquiring all units: %+v", sh)
	}
	s.observe(sh)
	s.next.Cursor, s.next.Outstanding = atAll(60), []store.Position{at(50), at(51)}
	s.report(func(r *store.ShareReport) {
		r.Ahead = []store.ShareAhead{{Unit: 4, At: atAll(68)}}
		r.Returned, r.Outstanding = []store.Position{at(51)}, r.Outstanding[:1]
	})
	sh = s.part()
	if !slices.Equal(sh.At[3], atAll(60)) || !slices.Equal(sh.At[4], atAll(68)) || !slices.Equal(sh.Redo, []store.Position{at(51)}) {
		f.Fatalf("after reporting progress: %+v", sh)
	}
	s.observe(sh)
	s.next.Members = 0
	s.report(func(r *store.ShareReport) { r.Give, r.Outstanding = r.Units, nil })
	sh = s.part()
	if sh.Mine|sh.Take|sh.Give != 0 || sh.Members != 0 || len(sh.Redo) != 0 {
		f.Fatalf("after releasing all units: %+v", sh)
	}
	if !f.wasNotifiedOf(filter) {
		f.Error("GroupChanged was not called")
	}
}
