package local

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// viewRepair is the part of a repair that concerns the view. This file assesses the damage, and
// repair_salvage.go writes the new view.
type viewRepair struct {
	repairEnv
	defect  error       // why the view cannot be used as it is
	remains *kv.Remains // nil unless the view has to be salvaged
	gaps    []kv.Gap    // sorted and disjoint; without those among the kept messages
	// isExact is set if nothing but kept messages is lost. Otherwise any of the following values
	// may be missing or out of date.
	isExact bool

	state      viewState
	first      int64
	kept       keptState
	clockAhead int64
	sample     []byte // the header of any record in the view

	bytes      int64 // the size of all keys and values, except for kept messages
	retained   int64 // the number of retained messages in the remains
	replayFrom int64
}

// inspect reads the view without changing it.
func (v *viewRepair) inspect(list segments) (err error) {
	var extent *sessionView
	extent, v.defect, err = v.dir.inspectView(list, v.readIntact)
	if err != nil {
		return err
	}

	// What looks like a missing segment can also be a manifest that has lost its last entries.
	v.isExact = v.defect == nil && (len(list) == 0 || extent.first >= list[0].base)
	if v.isExact {
		return nil
	}

	if err := v.findGaps(); err != nil {
		return err
	}
	v.retained, v.bytes = 0, 0 // discards what readIntact has counted
	err = v.remains.Each(v.readKey)

	// Without a reliable manifest, a table can be lost without leaving a gap. If the remaining
	// state shows that something is missing, it could be any key.
	lacksRetained := v.retained < v.state.retained
	endsBeforeLog := len(list) > 0 && v.state.next < list[0].base
	if !v.remains.Listed && len(v.gaps) == 0 && (lacksRetained || endsBeforeLog) {
		v.gaps = []kv.Gap{{Last: []byte{0xFF}}}
	}

	v.isExact = v.remains.Listed && len(v.gaps) == 0 && !endsBeforeLog
	if v.isExact && v.defect == nil { // The view is intact, so a segment really is missing.
		v.remains = nil
	}
	return err
}

// findGaps verifies the tables of the view, and sets v.remains and v.gaps. It also takes v.sample
// from the kept messages, if there are any.
func (v *viewRepair) findGaps() (err error) {
	dir := v.dir.path(ViewDir)
	v.remains, err = kv.ReadRemains(v.dir.fs, dir, keyKept, newProgress(v.opts, "verify the view", v.dir.tableBytes(dir)).add)
	if err != nil {
		return err
	}
	for _, t := range v.remains.Tables {
		v.gaps = append(v.gaps, t.Gaps...)
		if len(t.Sample) >= recordHeader {
			v.sample = t.Sample
		}
	}

	// A gap among the kept messages loses those messages, but leaves the rest of the view exact.
	isAmongKept := func(g kv.Gap) bool { return bytes.HasPrefix(g.First, []byte{keyKept}) && g.Last[0] == keyKept }
	v.gaps = mergeGaps(slices.DeleteFunc(v.gaps, isAmongKept))
	return nil
}

func (v *viewRepair) readIntact(db pebble.Reader) (err error) {
	for _, prefix := range []byte{keyState, keyFirst, keyClock, keyRetained, keyKept} {
		err = errors.Join(err, kv.Each(db, []byte{prefix}, func(key, value []byte) error { return cmp.Or(v.readKey(key, value), kv.Stop) }))
	}
	return err
}

func (v *viewRepair) readKey(key, value []byte) error {
	v.bytes += int64(len(key) + len(value))
	d := view.Decoder{B: value}
	switch key[0] {
	case keyState:
		return v.state.decode(value)
	case keyKeptState:
		return v.kept.decode(value)
	case keyFirst:
		v.first = d.Int()
	case keyClock:
		v.clockAhead = d.Int()
	case keyRetained, keyKept:
		v.retained++
		if v.sample == nil && len(value) >= recordHeader {
			v.sample = bytes.Clone(value[:recordHeader])
		}
	}
	return d.Err
}

func mergeGaps(gaps []kv.Gap) (merged []kv.Gap) {
	slices.SortFunc(gaps, func(a, b kv.Gap) int { return bytes.Compare(a.First, b.First) })
	for _, g := range gaps {
		switch n := len(merged); {
		case n == 0 || bytes.Compare(g.First, merged[n-1].Last) > 0:
			merged = append(merged, g)
		case bytes.Compare(g.Last, merged[n-1].Last) > 0:
			merged[n-1].Last = g.Last
		}
	}
	return merged
}

// mayLack implements view.Salvage.MayLack.
func (v *viewRepair) mayLack(first, end []byte) bool {
	i := sort.Search(len(v.gaps), func(i int) bool { return bytes.Compare(v.gaps[i].Last, first) >= 0 })
	return i < len(v.gaps) && bytes.Compare(v.gaps[i].First, end) < 0
}

func (v *viewRepair) mayLackState() bool { return v.mayLack([]byte{keyState}, []byte{keyState + 1}) }

// plan decides how to restore the view from its remains and the verified log, and adds its damage
// to the report.
func (v *viewRepair) plan(r *repairState, list segments) {
	if list.isComplete() && list.nextHole(0) == nil {
		v.remains = nil // recovery rebuilds it without any loss
	}
	v.replayFrom = v.state.next
	if v.remains == nil {
		return
	}
	if !v.isExact {
		v.replayFrom, r.ReplayAll, r.AppliedBelow = list[0].base, true, v.state.next
	}
	if v.mayLackState() {
		r.AppliedBelow = unknownEnd
	}
	if !r.Salvaging {
		r.Salvaging = true
		v.report(list)
	}
}

func (v *viewRepair) report(list segments) {
	f := finding{File: ViewDir}
	if len(v.remains.Tables) == 0 && list[0].base > 0 {
		f.addRange(0, list[0].base)
		f.Records, f.What = 1, "lost "+describeLoss(list)
		v.damage.addFinding(f, 0)
		return
	}
	lostKept := v.kept.count
	for _, t := range v.remains.Tables {
		lostKept -= t.Bulk
		for _, g := range t.Gaps {
			f.Records++
			v.damage.setAside(t.Path, g.From, g.To)
			if from, end := keptOffset(g.First, list[0].base), keptOffset(append(slices.Clip(g.Last), 0), list[0].base); from < end {
				f.addRange(from, end)
			}
		}
	}
	if lostKept > 0 && f.Offsets == nil && !v.remains.Listed { // a table has left no trace
		f.addRange(v.kept.floor, list[0].base)
	}
	if first := max(v.first, v.kept.first); first < list[0].base { // a segment may be missing too
		f.addRange(first, list[0].base)
	}
	f.Records = max(f.Records, lostKept)
	f.What = v.describe(len(f.Offsets) > 0)
	v.damage.addFinding(f, 0)
	names, _ := v.dir.fs.List(v.dir.path(ViewDir)) // see setAside
	for _, name := range names {
		if !v.remains.Listed && strings.HasPrefix(name, "MANIFEST") {
			v.damage.setAside(v.dir.fs.PathJoin(v.dir.path(ViewDir), name), 0, maxAsideBytes)
		}
	}
}

// keptOffset returns the lowest offset whose keptKey is not below key, but at most end.
func keptOffset(key []byte, end int64) int64 {
	offset, rest := view.SplitNumber(key)
	switch {
	case len(key) == 0 || key[0] < keyKept:
		return 0
	case key[0] == keyKept:
		return min(offset+min(int64(len(rest)), 1), end)
	}
	return end
}

// describe says what kinds of data the gaps may have held.
func (v *viewRepair) describe(lacksKept bool) string {
	mayLackKind := func(kind byte) bool { return v.mayLack([]byte{kind}, []byte{kind + 1}) }
	var lost []string
	if lacksKept {
		lost = append(lost, "pending messages")
	}
	if mayLackKind(keyRetained) || mayLackKind(keyFragment) {
		lost = append(lost, "retained messages")
	}
	if view.MayLackSessions(v.mayLack) || mayLackKind(keyDetachedWill) || mayLackKind(keyDelayedFragment) {
		lost = append(lost, "sessions, wills and delayed messages")
	}
	if lost == nil {
		return "was rebuilt, and no loss is known"
	}
	return fmt.Sprintf("may have lost %s from before the start of the log", strings.Join(lost, ", "))
}
