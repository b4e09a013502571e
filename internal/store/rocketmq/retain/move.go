package retain

import (
	"cmp"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Rebuild implements systemlog.View.
func (v nodeView) Rebuild(q int, from int64, gap bool) error {
	if gap && v.l.queues[q].IsCompleteFrom(from) {
		return v.SkipTo(q, from)
	}
	return v.View.Rebuild(q, from, gap)
}

// CarryRetained reports whether no queue q has a current record below offsets[q]. If some do and
// rewrite is true, it writes them again, so that a later call succeeds.
func (l *Messages) CarryRetained(offsets []int64, rewrite bool) (done bool, err error) {
	// The view returns no records of a queue that is being rebuilt.
	isStale := func(q *queue) bool { return q.MovedAt() < offsets[q.Number] }
	done = true
	for after := ""; l.ctx.Err() == nil; {
		wasStale := slices.ContainsFunc(l.queues, isStale)
		recs, next, err := l.view.RecordsBelow(after, offsets)
		done = done && len(recs) == 0
		if err != nil || wasStale || slices.ContainsFunc(l.queues, isStale) || (!done && !rewrite) {
			return false, err
		}
		if err := cmp.Or(l.rewrite(recs)...); err != nil || next == "" {
			return done, err
		}
		after = next
	}
	return false, store.ErrClosed
}
