package local

import (
	"strconv"
	"sync"
	"unsafe"
	"weak"

	"golang.org/x/sync/singleflight"
)

// largeRecord is the size from which readers share the body of a record.
const largeRecord = scanChunk

// largeBodies lets readers of a large message, such as a firmware image, share one copy and one read.
// Its pointers are weak, so it keeps nothing in memory by itself.
type largeBodies struct {
	reads singleflight.Group

	mu    sync.Mutex
	slots [64]struct {
		offset int64
		body   weak.Pointer[byte]
	}
}

// load returns the body of the record h, at which r stands, and moves r past it.
func (l *largeBodies) load(r *scanner, h *header) ([]byte, error) {
	slot := &l.slots[h.offset%int64(len(l.slots))]
	body, err, _ := l.reads.Do(strconv.FormatInt(h.offset, 10), func() (any, error) {
		l.mu.Lock()
		known := *slot
		l.mu.Unlock()
		if first := known.body.Value(); first != nil && known.offset == h.offset {
			return unsafe.Slice(first, h.length), nil
		}
		body, err := r.ownBody(h)
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		slot.offset, slot.body = h.offset, weak.Make(&body[0])
		return body, nil
	})
	if err != nil {
		return nil, err
	}
	r.skip(h)
	return body.([]byte), nil
}
