package retain

import (
	"cmp"
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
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
	var fresh freshness // The zero value has run out.
	for after := ""; l.ctx.Err() == nil; {
		if rewrite {
			fresh = l.keepFresh(fresh)
		}
		wasStale := slices.ContainsFunc(l.queues, isStale)
		recs, next, err := l.view.RecordsBelow(after, offsets)
		done = done && len(recs) == 0
		if err != nil || wasStale || slices.ContainsFunc(l.queues, isStale) || (!done && !rewrite) {
			return false, err
		}

		// An outdated record must not fail the operator's command, because the next call finds it.
		errs := slices.DeleteFunc(l.rewrite(recs, fresh), func(err error) bool { return errors.Is(err, systemlog.ErrOutdated) })
		if err := cmp.Or(errs...); err != nil || next == "" {
			return done, err
		}
		after = next
	}
	return false, store.ErrClosed
}
