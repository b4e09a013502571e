package retain

import (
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
	done = true
	for after := ""; l.ctx.Err() == nil; {
		recs, next, err := l.view.RecordsBelow(after, offsets)
		// A view that is being rebuilt may have messages that have been deleted since.
		isStale := slices.ContainsFunc(l.queues, func(q *queue) bool { return q.MovedAt() < offsets[q.Number] })
		done = done && len(recs) == 0
		if err != nil || isStale || (!done && !rewrite) {
			return false, err
		}
		l.view.Stats().Renewed.Add(int64(len(recs)))
		if err := l.rewrite(recs); err != nil || next == "" {
			return done, err
		}
		after = next
	}
	return false, store.ErrClosed
}
