package local

import (
	"strconv"
	"sync"
	"unsafe"
	"weak"

	"golang.org/x/sync/singleflight"
)

// largeRecord is the minimum size of a record body that readers share instead of copying.
const largeRecord = scanChunk

// largeBodies lets the readers of a large message, such as a firmware image, share one disk read
// and one copy in memory. It holds only weak pointers, so it never keeps a body alive.
type largeBodies struct {
	reads singleflight.Group

	mu    sync.Mutex
	slots [64]struct {
		offset int64
		body   weak.Pointer[byte]
	}
}

// load returns the body of the scanner's current record, whose header is h, and advances r past it.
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
