package ban

import (
	"fmt"
	"sync"
	"time"
)

const (
	flappingWindow = time.Minute
	// maxTracked limits the number of client IDs that are counted in one window. Any others are
	// ignored until the next window.
	maxTracked = 200_000
)

// Flapping bans client IDs that connect to this node too often.
type Flapping struct {
	list     *List
	limit    int
	duration time.Duration

	mu       sync.Mutex
	start    time.Time
	connects map[string]int
}

// NewFlapping returns a detector that bans a client ID for duration when it connects more than
// limit times in a minute. It returns nil if limit is 0.
func NewFlapping(list *List, limit int, duration time.Duration) *Flapping {
	if limit == 0 {
		return nil
	}
	return &Flapping{list: list, limit: limit, duration: duration}
}

// Connected counts a connection, and reports whether the client was banned for it. The caller must
// count only accepted connections, or an attacker could get any client banned.
func (f *Flapping) Connected(clientID string) (banned bool, err error) {
	if f == nil || len(clientID) > maxValue || !f.count(clientID) {
		return false, nil
	}
	err = f.list.AddAutomatic(Key{Client, clientID}, fmt.Sprintf("more than %d connections in a minute", f.limit), f.duration)
	return err == nil, err
}

// count reports whether the client exceeds the limit.
func (f *Flapping) count(clientID string) bool {
	now := f.list.now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.connects == nil || now.Sub(f.start) >= flappingWindow {
		f.start, f.connects = now, map[string]int{}
	}
	n, tracked := f.connects[clientID]
	if n >= f.limit {
		delete(f.connects, clientID)
		return true
	}
	if tracked || len(f.connects) < maxTracked {
		f.connects[clientID] = n + 1
	}
	return false
}
