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
	return f.banAboveLimit(Key{Client, clientID})
}

// ConnectedAs is like Connected, but counts and bans each user of a client ID separately. The other
// client IDs of the user stay usable, because a whole fleet may share it.
func (f *Flapping) ConnectedAs(clientID, user string) (banned bool, err error) {
	return f.banAboveLimit(scopedKey(clientID, user))
}

func (f *Flapping) banAboveLimit(key Key) (banned bool, err error) {
	if f == nil || len(key.Value) > maxValue || !f.count(key.Value) {
		return false, nil
	}
	err = f.list.AddAutomatic(key, fmt.Sprintf("more than %d connections in a minute", f.limit), f.duration)
	return err == nil, err
}

// count reports whether the client with the given Key.Value exceeds the limit.
func (f *Flapping) count(value string) bool {
	now := f.list.now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.connects == nil || now.Sub(f.start) >= flappingWindow {
		f.start, f.connects = now, map[string]int{}
	}
	n, tracked := f.connects[value]
	if n >= f.limit {
		delete(f.connects, value)
		return true
	}
	if tracked || len(f.connects) < maxTracked {
		f.connects[value] = n + 1
	}
	return false
}
