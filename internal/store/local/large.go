package local

import (
	"context"
	"sync"
	"unsafe"
	"weak"

	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
)

const (
	// largeRecord is the minimum size of a record body that readers share instead of copying.
	largeRecord = scanChunk
	// maxLoading limits the large bodies that are being read at the same time. A larger one is read
	// alone.
	maxLoading = 2 << 20
)

// largeBodies lets the readers of a large message, such as a firmware image, share one disk read
// and one copy in memory. It holds only weak pointers, so it never keeps a body alive.
//
// A reader learns the size of a message only by reading it, and then finds out whether its budget
// has room. Readers of different messages therefore take turns.
type largeBodies struct {
	loading *semaphore.Weighted

	mu    sync.Mutex
	slots [64]struct {
		offset int64
		body   weak.Pointer[byte]
	}
}

// load returns the body of the record with header h. It calls read unless that body is in memory.
func (l *largeBodies) load(h *header, read func() ([]byte, error)) ([]byte, error) {
	if body := l.find(h); body != nil {
		return body, nil
	}

	weight := min(int64(h.length), maxLoading)
	if err := l.loading.Acquire(context.Background(), weight); err != nil {
		return nil, err
	}
	defer l.loading.Release(weight)
	if body := l.find(h); body != nil { // the previous reader may have wanted the same message
		return body, nil
	}

	new(memory.Pacer).Add(int(h.length))
	body, err := read()
	if err == nil {
		l.remember(h.offset, body)
	}
	return body, err
}

func (l *largeBodies) find(h *header) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	slot := &l.slots[h.offset%int64(len(l.slots))]
	if slot.offset != h.offset {
		return nil
	}
	if first := slot.body.Value(); first != nil {
		return unsafe.Slice(first, h.length)
	}
	return nil
}

// rememberBatch lets the readers that have fallen behind share the bodies of a committed batch with
// its live subscribers.
func (l *largeBodies) rememberBatch(b *batch) {
	if b.size < largeRecord {
		return
	}
	for i := range b.items {
		if body := b.items[i].rec[recordHeader:]; len(body) >= largeRecord {
			l.remember(b.first+int64(i), body)
		}
	}
}

// remember offers a body that never changes to later readers.
func (l *largeBodies) remember(offset int64, body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	slot := &l.slots[offset%int64(len(l.slots))]
	slot.offset, slot.body = offset, weak.Make(&body[0])
}
