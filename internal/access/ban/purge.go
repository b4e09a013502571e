package ban

import (
	"fmt"
	"time"
)

// AddWithPurge is like Add, and sets Ban.Purge.
func (l *List) AddWithPurge(key Key, reason, by string, duration time.Duration) (Ban, error) {
	if key.Kind == Address {
		return Ban{}, fmt.Errorf("%w: messages are not stored with an address, so only a client or a user can be purged", ErrInvalid)
	}
	return l.add(Ban{Key: key, Reason: reason, By: by, Purge: true}, duration)
}

// PurgeAdded returns a channel that receives a value after a ban with Purge has entered the list,
// whether from this node, another node or the journal.
func (l *List) PurgeAdded() <-chan struct{} { return l.purges }

// Purges reports whether an active ban with Purge matches a client ID or a user. Empty arguments
// match nothing.
func (l *List) Purges(clientID, user string) bool {
	if l == nil || l.Len() == 0 {
		return false
	}
	for _, key := range [...]Key{{Client, clientID}, {User, user}} {
		if b := l.Get(key); b != nil && b.Purge && l.isActive(b, l.now().UnixMilli()) {
			return true
		}
	}
	return false
}

// PurgeTargets returns the keys of the active bans with Purge.
func (l *List) PurgeTargets() (keys []Key) {
	now := l.now().UnixMilli()
	for b := range l.All() {
		if b.Purge && l.isActive(b, now) {
			keys = append(keys, b.Key)
		}
	}
	return keys
}
