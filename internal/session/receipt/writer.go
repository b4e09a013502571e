package receipt

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// Tag lets RocketMQ applications that consume the default topic filter receipts out.
	Tag = "MQTT_RECEIPT"
	// maxWaiting limits the receipts that wait for the store, at 17 bytes each. Receipts of the
	// kind Sent may use only half of it, so that a broadcast leaves room for its acknowledgments.
	maxWaiting = 1 << 17
)

// Writer appends receipts to the log in the background. It has a goroutine only while it has work.
type Writer struct {
	Append func(m *store.Message, done store.Completion, token uint64)
	// Dropped counts the receipts that did not fit into the buffer, or that the store refused.
	Dropped *atomic.Int64

	mu      sync.Mutex // a leaf
	waiting []entry
	stored  chan struct{} // closed when the newest receipt is stored; nil while there is no work
}

type entry struct {
	key  key
	kind Kind
}

// Add queues a receipt. It does not block.
func (w *Writer) Add(id ID, client string, kind Kind) {
	e := entry{keyOf(id, client), kind}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.waiting) >= maxWaiting || (kind == Sent && len(w.waiting) >= maxWaiting/2) {
		w.Dropped.Add(1)
		return
	}
	if w.stored == nil {
		go w.run()
	}
	if len(w.waiting) == 0 {
		w.stored = make(chan struct{})
	}
	w.waiting = append(w.waiting, e)
}

func (w *Writer) run() {
	for {
		w.mu.Lock()
		entries, stored := w.waiting, w.stored
		w.waiting = nil
		if len(entries) == 0 {
			w.stored = nil
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		done := &batch{dropped: w.Dropped}
		done.Add(len(entries))
		for _, e := range entries {
			w.Append(&store.Message{Topic: e.key.topic(), Payload: []byte{byte(e.kind)}, QoS: 1, Tag: Tag}, done, 0)
		}
		done.Wait()
		close(stored)
	}
}

type batch struct {
	sync.WaitGroup
	dropped *atomic.Int64
}

// Appended implements store.Completion.
func (b *batch) Appended(_ uint64, _ store.Position, err error) {
	if err != nil {
		b.dropped.Add(1)
	}
	b.Done()
}

// Flush waits until the receipts that have been added are stored or dropped, or until ctx is done.
func (w *Writer) Flush(ctx context.Context) {
	w.mu.Lock()
	stored := w.stored
	w.mu.Unlock()
	if stored != nil {
		select {
		case <-stored:
		case <-ctx.Done():
		}
	}
}
