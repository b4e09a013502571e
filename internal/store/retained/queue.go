package retained

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// queue is the read progress in one queue of the log. The queue's View.readMu guards it.
type queue struct {
	next         int64 // next offset to read
	count, bytes int64 // number and total size of the retained messages in this queue
	// The offset at which reading resumed after the log had trimmed unread records, or 0. An entry
	// whose record is below this offset may have been deleted by one of the trimmed records.
	gap      int64
	found    bool // records have been read since the gap
	bookmark []byte

	// These fields are not stored.
	caughtUp bool  // the queue has been read up to where it ended when reading started
	purged   int64 // the store time at which purgeTombstones resumes
}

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
