package local

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The limits of one transaction of a replay.
const (
	replayRecords = 4096
	replayBytes   = 1 << 20
)

// replayer holds the state of a replay.
type replayer struct {
	s        *Store
	scan     scanner
	t        *txn
	repair   *repairState // nil unless this is part of a repair
	progress *progress

	records, bytes int64 // in the transaction
}

// replay applies the log to the view, up to the offset end. It starts at the beginning of an index
// block, slightly earlier than the view needs, in order to collect the file positions of that
// block.
func (s *Store) replay(list segments, end int64) error {
	v := s.view
	from := max(min(v.state.next, end)&^blockMask, list[0].base)
	if from >= end {
		return nil
	}
	r := &replayer{s: s, scan: s.newScanner(list, end), t: v.txn(), repair: s.damage.report.Repair}
	r.scan.examiner, r.progress = r, newProgress(&s.opts, "replay the log", list[list.find(from):].bytes())
	defer r.scan.release()
	defer func() { r.t.Close() }()
	if err := r.scan.eachIntact(from, r.apply); err != nil {
		return err
	}
	return r.t.commit(max(end, v.state.next), max(end, v.state.durable))
}

func (r *replayer) apply(h *header, body []byte) error {
	// A start record may be committed in several steps, which do not advance the view's offset. If
	// they included earlier records, an interrupted replay would apply those twice. A repeated
	// CONNECT would then publish the will of its own connection.
	isFull := r.records == replayRecords || r.bytes >= replayBytes
	if isFull || h.kind == kindStart {
		if err := r.commit(h.offset); err != nil {
			return err
		}
	}

	r.records, r.bytes = r.records+1, r.bytes+h.size()
	pos := r.scan.pos - h.size()
	switch {
	case h.offset < r.s.view.state.next:
		return r.t.mark(h, pos)
	case r.repair == nil || h.kind != kindChange:
		return r.t.record(h, body, pos)
	}

	c, err := view.ParseChange(body)
	if err == nil {
		err = r.t.changeDuringRepair(r.repair, h, body, &c)
	}
	if err != nil {
		return fmt.Errorf("apply the change at offset %d: %w", h.offset, err)
	}
	return r.t.mark(h, pos)
}

func (r *replayer) commit(next int64) error {
	v := r.s.view
	err := r.t.commit(max(next, v.state.next), v.state.durable)
	r.t.Close()
	if err == nil && r.repair != nil {
		err = r.progress.add(r.bytes)
	}
	r.t, r.records, r.bytes = v.txn(), 0, 0
	return err
}

// examine is DamageTracker.examine for a replay, which refuses a hole that the view does not
// reflect. A repair has mapped the holes that it accepts beforehand.
func (r *replayer) examine(seg *segment, _ *segmentMap, _ error) error {
	s, list := r.s, r.scan.segs
	m, err := mapSegment(s.opts.FS, seg, list.end(list.find(seg.base), r.scan.end))
	if err != nil {
		return err
	}
	if h := m.nextHole(s.view.state.next); h != nil {
		return needsRepair(h.describe(seg, "the record is damaged or missing, and the view needs it"))
	}
	s.damage.setMap(seg, m)
	if s.damage.noteHoles(seg, m) {
		s.damage.publish()
	}
	return nil
}
