package rocketmq

import (
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// handed is a sink that notes payloads in the order of each queue, and sees to it that a queue is handed over by one at a time and forwards.
type handed struct {
	t *testing.T

	mu       sync.Mutex
	payloads []string
	inside   map[store.Queue]bool
	next     map[store.Queue]int64
}

func (h *handed) take(recs []store.Record) {
	q := recs[0].Queue
	h.enter(q, true)
	defer h.enter(q, false)
	for i := range recs {
		h.add(&recs[i])
	}
}

func (h *handed) enter(q store.Queue, in bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.inside == nil {
		h.inside, h.next = map[store.Queue]bool{}, map[store.Queue]int64{}
	}
	if h.inside[q] == in {
		h.t.Errorf("queue %x is handed over by two at a time", uint64(q))
	}
	h.inside[q] = in
}

func (h *handed) add(r *store.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.Offset < h.next[r.Queue] {
		h.t.Errorf("queue %x goes back to %d from %d", uint64(r.Queue), r.Offset, h.next[r.Queue])
	}
	h.next[r.Queue] = r.Offset + 1
	h.payloads = append(h.payloads, string(r.Payload))
}

// count is how many payloads begin with what.
func (h *handed) count(what string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := 0
	for _, p := range h.payloads {
		if strings.HasPrefix(p, what) {
			n++
		}
	}
	return n
}
