package logical

import "cmp"

// A Puller that is behind sends pulls before it needs their responses. With 1 MB messages, that
// would take 4 MB for every queue and every session that catches up. All Pullers therefore share a
// budget, which is as large as the pull cache. A Puller that finds it used up sends one pull at a
// time, so it never waits for another Puller.

// reserveAhead takes the expected size of a response from the budget, if it fits.
func (l *Logs) reserveAhead(bytes int64) bool {
	if l.ahead.Add(bytes) > l.opts.Pressure.CacheLimit(cmp.Or(l.opts.CacheBytes, pullCacheBytes)) {
		l.ahead.Add(-bytes)
		return false
	}
	return true
}

// takeFirst removes the oldest pull in flight.
func (p *Puller) takeFirst() pendingPull {
	f := p.inFlight[0]
	p.inFlight[0], p.inFlight = pendingPull{}, p.inFlight[1:]
	if f.reserved > 0 {
		p.L.ahead.Add(-f.reserved)
	}
	return f
}

// Discard gives up the pulls in flight. A caller of Advance must call it before it abandons p.
func (p *Puller) Discard() {
	for len(p.inFlight) > 0 {
		p.takeFirst()
	}
}
