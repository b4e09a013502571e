package retained

import (
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// queue is the read progress in one queue of the log. The queue's View.readMu guards it.
type queue struct {
	next         int64 // next offset to read
	count, bytes int64 // number and total size of the retained messages in this queue
	// The offset at which reading resumed after trimmed or skipped records, or 0. An entry whose
	// record is below this offset may have been deleted by one of them.
	gap      int64
	found    bool // records have been read since the gap
	bookmark []byte
	history  history // stored under its own key, which 0.5 ignores

	// These fields are not stored.
	caughtUp bool  // the queue has been read up to where it ended when reading started
	purged   int64 // the store time at which purgeTombstones resumes
	restarts int   // the number of calls to restartAt
	// nil unless the queue was empty at Open, and has yet to catch up
	seen seenTopics
}

// stateOf returns a copy of the state of queue q.
func (v *View) stateOf(q int) queue {
	v.readMu[q].Lock()
	defer v.readMu[q].Unlock()
	qu := v.queues[q]
	qu.history.spans = slices.Clone(qu.history.spans)
	return qu
}

func (v *View) states() []queue {
	all := make([]queue, len(v.queues))
	for q := range all {
		all[q] = v.stateOf(q)
	}
	return all
}

// restartAt makes reading continue at an offset that does not follow the last record read.
func (qu *queue) restartAt(offset int64) {
	qu.next, qu.bookmark, qu.caughtUp = offset, nil, false
	qu.history = history{from: offset}
	qu.restarts++
}

// isUnconfirmed reports whether e is from before a gap, and has not been found again.
func (qu *queue) isUnconfirmed(e *entry) bool { return qu.gap > 0 && e.offset < qu.gap }

func (qu *queue) encode() []byte {
	b := binary.AppendVarint(nil, qu.next)
	b = binary.AppendVarint(binary.AppendVarint(b, qu.count), qu.bytes)
	found := int64(0)
	if qu.found {
		found = 1
	}
	b = binary.AppendVarint(binary.AppendVarint(b, qu.gap), found)
	return append(b, qu.bookmark...)
}

func (qu *queue) decode(b []byte) error {
	d := view.Decoder{B: b}
	qu.next, qu.count, qu.bytes, qu.gap = d.Int(), d.Int(), d.Int(), d.Int()
	qu.found = d.Int() == 1
	if len(d.B) > 0 {
		qu.bookmark = d.B
	}
	return d.Err
}
