package ban

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
)

// UseStoreClock makes new bans last for their duration even if the system clock is changed. It is
// for a list that no other node shares, and must be called before the list is used.
func (l *List) UseStoreClock(c replica.StoreClock) { l.clock, l.now = c, c.Wall }

// Expiry returns the wall time at which a temporary ban ends.
func (l *List) Expiry(b *Ban) time.Time {
	if l.followsStore(b) {
		return l.clock.ToWall(b.StoreExpires)
	}
	return time.UnixMilli(b.Expires)
}

func (l *List) setExpiry(b *Ban, after time.Duration) {
	b.Expires = l.now().Add(after).UnixMilli()
	if l.clock != nil {
		b.StoreExpires = l.clock.Now().Add(after).UnixMilli()
	}
}

func (l *List) followsStore(b *Ban) bool { return l.clock != nil && b.StoreExpires != 0 }

// isActive reports whether b is in effect. now is the wall time.
func (l *List) isActive(b *Ban, now int64) bool {
	if l.followsStore(b) {
		return l.clock.Now().UnixMilli() < b.StoreExpires
	}
	return !b.Lifted && (b.Expires == 0 || now < b.Expires)
}

// isObsolete reports whether b can be forgotten.
func (l *List) isObsolete(b *Ban) bool {
	now := l.now().UnixMilli()
	if l.followsStore(b) {
		return !l.isActive(b, now)
	}
	return b.Keep != 0 && now >= b.Keep
}
