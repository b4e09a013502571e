package rocketmq

import (
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// checkingSink is a sink that records payloads. It fails the test if a queue's records are
// delivered concurrently or out of order.
type checkingSink struct {
	t *testing.T

	mu       sync.Mutex
	payloads []string
	inside   map[store.Queue]bool
	next     map[store.Queue]int64
}

func (h *checkingSink) take(recs []store.Record) {
	q := recs[0].Queue
	h.enter(q, true)
	defer h.enter(q, false)
	for i := range recs {
		h.add(&recs[i])
	}
}

func (h *checkingSink) enter(q store.Queue, in bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.inside == nil {
		h.inside, h.next = map[store.Queue]bool{}, map[store.Queue]int64{}
	}
	if h.inside[q] == in {
		h.t.Errorf("queue %x is delivered concurrently", uint64(q))
	}
	h.inside[q] = in
}

func (h *checkingSink) add(r *store.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.Offset < h.next[r.Queue] {
		h.t.Errorf("queue %x delivered offset %d, want at least %d", uint64(r.Queue), r.Offset, h.next[r.Queue])
	}
	h.next[r.Queue] = r.Offset + 1
	h.payloads = append(h.payloads, string(r.Payload))
}

// count returns the number of payloads that begin with prefix.
func (h *checkingSink) count(what string) int {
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

// delivered returns the payloads so far, joined by spaces.
func (h *checkingSink) delivered() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.payloads, " ")
}

// expect waits until the sink has received exactly the given payloads.
func (h *checkingSink) expect(want string) {
	h.t.Helper()
	testutil.Eventually(h.t, "the sink has received "+want, func() bool { return h.delivered() == want }, h.delivered)
}
