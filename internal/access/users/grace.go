package users

import (
	"math"
	"slices"
	"sync"
	"time"
)

// graces tracks when old passwords end, so that their connections can be closed. Its clock is
// List.graceNow.
type graces struct {
	mu   sync.Mutex
	ends map[string][]int64 // by user
	next int64              // nothing ends earlier
}

// graceNow returns the time by which old passwords end.
func (l *List) graceNow() int64 {
	if l.opts.Clock != nil {
		return l.opts.Clock.Now().UnixMilli()
	}
	return l.opts.Now().UnixMilli()
}

// keep returns an old password that is valid for d from now.
func (l *List) keep(hash string, d time.Duration) oldHash {
	o := oldHash{hash: hash, until: l.opts.Now().Add(d).UnixMilli()}
	if l.opts.Clock != nil {
		o.storeUntil = l.graceNow() + d.Milliseconds()
	}
	return o
}

// end returns when o ends, for comparison with graceNow.
func (l *List) end(o oldHash) int64 {
	switch {
	case l.opts.Clock == nil:
		return o.until
	case o.storeUntil == 0: // the journal was copied from a cluster
		return l.opts.Clock.FromWall(time.UnixMilli(o.until))
	}
	return o.storeUntil
}

func (l *List) wallEnd(o oldHash) time.Time {
	if l.opts.Clock != nil {
		return l.opts.Clock.ToWall(l.end(o)).UTC()
	}
	return time.UnixMilli(o.until).UTC()
}

// stillValid removes the passwords that have ended.
func (l *List) stillValid(old []oldHash) []oldHash {
	return slices.DeleteFunc(old, func(o oldHash) bool { return l.end(o) <= l.graceNow() })
}

func (l *List) watchGrace(e entry) {
	f, g := e.fields(), &l.graces
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.ends, f.name)
	// This includes the passwords that seem to have ended, because the clock may yet be corrected.
	for _, o := range f.old {
		if g.ends == nil {
			g.ends = map[string][]int64{}
		}
		g.ends[f.name], g.next = append(g.ends[f.name], l.end(o)), min(g.next, l.end(o))
	}
}

// ExpirePasswords reports the users whose old passwords have ended to the function of OnRevoked. It
// must be called frequently.
func (l *List) ExpirePasswords() {
	for _, name := range l.graces.take(l.graceNow()) {
		l.notify(name)
	}
}

// take removes the times up to now, and returns their users.
func (g *graces) take(now int64) (names []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now < g.next {
		return nil
	}
	g.next = math.MaxInt64
	for name, ends := range g.ends {
		left := slices.DeleteFunc(ends, func(end int64) bool { return end <= now })
		if len(left) < len(ends) {
			names, g.ends[name] = append(names, name), left
		}
		if len(left) == 0 {
			delete(g.ends, name)
		} else {
			g.next = min(g.next, slices.Min(left))
		}
	}
	if len(g.ends) == 0 {
		g.ends = nil // a map never shrinks
	}
	return names
}
