package bridge

import "github.com/rocketmqtt/rocketmqtt/internal/session"

// scaleLimits fits the relay's tables to its share of memory. The lower bounds keep a bridge useful
// on a small machine, and cost about 100 KB each.
func (r *relay) scaleLimits() {
	const fullShare = 4 << 20
	share := int64(min(r.Session.Share(), fullShare))
	scale := func(low, high int64) int { return int(max(low, high*share/fullShare)) }
	r.retained.setLimits(scale(2000, 100_000), scale(1000, session.MaxMissed))
	r.echoes.limit = scale(1000, 50_000)
	r.outbox.aside.limit = scale(100, 1000)
}
