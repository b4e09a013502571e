package index

import (
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// When many clients reconnect to a node that has no index, all their sessions reach the same gap.
// Instead of each scanning the gap, the sessions wait without blocking a goroutine, while one
// goroutine per queue indexes the gap piece by piece.
//
// After each piece, only one reader is resumed. This lets a lone reader stream its backlog, and
// keeps a large number of readers from repeating their lookups for every piece. The other readers
// are resumed when their gaps are fully indexed.

const (
	maxConcurrentFills = 8

	// Readers whose gaps start within this distance of each other are served together, from the
	// lowest offset on. Otherwise readers at many different offsets would make the pieces tiny.
	nearby = 1 << 16

	// After an error, a background build skips this many offsets. The error is reported when a
	// reader reaches them.
	skipAfterError = 1 << 12
)

// backfill holds the readers that are waiting for one queue to be indexed. Index.mu guards it. Each
// query has at most one entry, so the number of entries is bounded by the number of sessions.
type backfill struct {
	waiters map[*store.Query]*waiter // the nil key stands for the background build
}

type waiter struct {
	Range        // offsets that the reader needs; From advances as they are indexed
	ready func() // nil for the background build
}

// Await requests that the gaps in the range [from, end) be indexed. If query.Ready is set, Await
// returns store.ErrPending and Ready is called later. Otherwise Await blocks until the reader can
// make progress, and returns nil. In both cases, the reader then calls Find again.
func (x *Index) Await(q store.Queue, from, end int64, query *store.Query) error {
	w := &waiter{Range{from, end}, query.Ready}
	var done chan struct{}
	if w.ready == nil {
		done = make(chan struct{})
		w.ready = func() { close(done) }
	}
	x.mu.Lock()
	b := x.backfillLocked(q)
	if b != nil {
		b.waiters[query] = w
	}
	x.mu.Unlock()
	switch {
	case b == nil:
		return store.ErrClosed
	case done == nil:
		return store.ErrPending
	}
	<-done
	return nil
}

// Build requests that the gaps in r be indexed in the background, with lower priority than gaps
// that readers are waiting for. Successive calls must pass consecutive ranges.
func (x *Index) Build(q store.Queue, r Range) {
	if x == nil {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch b := x.backfillLocked(q); {
	case b == nil:
	case b.waiters[nil] == nil:
		b.waiters[nil] = &waiter{Range: r}
	default:
		b.waiters[nil].To = r.To
	}
}

// backfillLocked returns the backfill of q, starting it if necessary. It returns nil after Close.
func (x *Index) backfillLocked(q store.Queue) *backfill {
	if x.closed.Load() {
		return nil
	}
	b := x.backfills[q]
	if b == nil {
		b = &backfill{waiters: map[*store.Query]*waiter{}}
		x.backfills[q] = b
		x.tasks.Go(func() { x.runBackfill(q, b) })
	}
	return b
}

func (x *Index) runBackfill(q store.Queue, b *backfill) {
	var served *waiter
	for {
		x.mu.Lock()
		woken := x.removeSatisfiedLocked(q, b, served)
		var gap Range
		served = b.choose()
		if served == nil {
			delete(x.backfills, q)
		} else {
			gap = x.covered.gap(q, served.From)
			gap.To = min(gap.To, served.To)
		}
		x.mu.Unlock()
		for _, ready := range woken {
			ready()
		}
		if served == nil {
			return
		}
		x.slots <- struct{}{}
		err := x.opts.Fill(q, gap)
		<-x.slots
		if err != nil {
			x.failBackfill(q, b, gap.From)
		} else if served.ready != nil {
			x.countBackfilled(q, gap)
		}
	}
}

// removeSatisfiedLocked removes the waiters that have no gap left, and the reader that was served
// last. It returns their callbacks.
func (x *Index) removeSatisfiedLocked(q store.Queue, b *backfill, served *waiter) (woken []func()) {
	floor := x.floors[q]
	for query, w := range b.waiters {
		isReader := query != nil
		if !isReader {
			w.From = max(w.From, floor)
		}
		w.From = x.covered.gap(q, w.From).From
		hasGap := w.From < w.To && w.From >= floor && !x.closed.Load()
		if resume := isReader && (w == served || query.IsCanceled()); hasGap && !resume {
			continue
		}
		delete(b.waiters, query)
		if isReader {
			woken = append(woken, w.ready)
		}
	}
	return woken
}

// choose returns the waiter to serve next, or nil. The newest gap comes first, because all readers
// need it. This order also keeps a session that was offline briefly from waiting for one that was
// offline for days.
func (b *backfill) choose() (chosen *waiter) {
	highest := int64(math.MinInt64 + nearby)
	for query, w := range b.waiters {
		if query != nil {
			highest = max(highest, w.From)
		}
	}
	for query, w := range b.waiters {
		if query != nil && w.From >= highest-nearby && (chosen == nil || w.From < chosen.From) {
			chosen = w
		}
	}
	if chosen == nil {
		return b.waiters[nil]
	}
	return chosen
}

func (x *Index) countBackfilled(q store.Queue, gap Range) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := min(x.covered.gap(q, gap.From).From, gap.To) - gap.From; n <= maxSpan {
		x.stats.Backfilled.Add(n)
	}
}

// failBackfill makes the readers that are waiting at offset scan the log themselves. They then
// either get the store's error or find that the queue ends there.
func (x *Index) failBackfill(q store.Queue, b *backfill, offset int64) {
	failed := map[*store.Query]*waiter{}
	x.mu.Lock()
	for query, w := range b.waiters {
		switch {
		case w.From != offset:
		case query == nil:
			w.From += skipAfterError
		default:
			failed[query] = w
			delete(b.waiters, query)
		}
	}
	x.mu.Unlock()
	for query, w := range failed {
		p, mu := x.lockPlan(query)
		p.mustScan[q] = true
		mu.Unlock()
		w.ready()
	}
}
