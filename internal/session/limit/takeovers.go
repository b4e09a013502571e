package limit

import (
	"maps"
	"sync"
	"time"
)

const (
	// takeoverWindow is the period within which a second takeover is taken to mean that two clients
	// share an ID, rather than that one client has reconnected.
	takeoverWindow = time.Minute
	// maxTakeovers limits the number of remembered client IDs. At the limit, old entries are
	// evicted first.
	maxTakeovers = 10_000
)

// Takeovers detects devices that share a client ID and keep disconnecting each other.
type Takeovers struct {
	mu    sync.Mutex
	last  map[string]time.Time // by client ID
	swept time.Time
}

// Record notes a takeover of id and reports whether there was another one in the last minute.
func (t *Takeovers) Record(id string, now time.Time) (repeated bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, known := t.last[id]
	if len(t.last) >= maxTakeovers || now.Sub(t.swept) >= takeoverWindow {
		t.swept = now
		maps.DeleteFunc(t.last, func(_ string, at time.Time) bool { return now.Sub(at) >= takeoverWindow })
	}
	if t.last == nil || len(t.last) >= maxTakeovers {
		t.last = map[string]time.Time{}
	}
	t.last[id] = now
	return known && now.Sub(at) < takeoverWindow
}
