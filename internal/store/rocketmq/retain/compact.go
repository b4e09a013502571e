package retain

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

const (
	// compactInterval is the least time between two checks. Up to as much is added at random, so
	// that one node starts first.
	compactInterval   = 10 * time.Second
	compactRetryDelay = 5 * time.Minute // after a failed write
	// Every node has to apply the rewritten records, so their rate per second is limited.
	compactRecordRate = 5000
	compactByteRate   = 2 << 20
)

// runCompaction advances the starting points of the log until the store closes. See
// docs/design/compaction.md.
func (l *Messages) runCompaction() {
	known := l.starts()
	for {
		copies := l.view.Copies()
		if !syncutil.Sleep(l.ctx, compactInterval+rand.N(compactInterval)) {
			return
		}

		if starts := l.starts(); !maps.Equal(starts, known) {
			known = starts
			l.registry.RenewNow() // This checks them against this node's view.
		}
		if err := l.compact(l.refreshStarts(), copies); err != nil && l.ctx.Err() == nil {
			l.log.Warn("failed to compact the retained message log", "err", err, "hint", "until it succeeds, new nodes start more slowly")
			syncutil.Sleep(l.ctx, compactRetryDelay)
		}
	}
}

// refreshStarts passes the starting points to the view, and keeps them easy to find. It returns the
// queues that are in service.
func (l *Messages) refreshStarts() (queues []int) {
	ctx, cancel := l.cluster.QueryContext()
	defer cancel()
	for _, q := range l.queues {
		if q.Reader.CatchUpErr() != nil || !q.Reader.IsReadable() {
			continue
		}
		l.view.ForgetHistory(q.Number, q.FirstNeeded())
		if q.Current().Broker.MayWrite() && q.RepeatStart(ctx) == nil {
			queues = append(queues, q.Number)
		}
	}
	return queues
}

// compact makes one attempt to compact the given queues. copies is an earlier count of the
// rewritten records that the view has read. If there are more, another node is at work, and this
// one yields.
func (l *Messages) compact(queues []int, copies int64) error {
	now := l.producer.Elapsed()
	if l.view.Copies() > copies || !l.view.MayCompact(queues, now) {
		return nil
	}
	fresh := l.catchUp()
	c, err := l.view.PlanCompaction(slices.DeleteFunc(queues, func(q int) bool { return !fresh.isCurrent[q] }), now)
	if err != nil || len(c.Queues()) == 0 {
		return err
	}

	var failure error
	for after, hasProbed := "", false; ; {
		recs, next, err := c.Records(after)
		if err != nil || l.view.Copies() > copies {
			return cmp.Or(err, failure)
		}

		// Nodes that start together notice each other after a single record, instead of a batch.
		isProbe := !hasProbed && len(recs) > 1
		if isProbe {
			recs, next, hasProbed = recs[:1], after, true
		}
		copies += int64(len(recs))
		fresh, err = l.rewriteBatch(c, recs, fresh)
		failure = cmp.Or(failure, err)
		if next == "" && !isProbe {
			break
		}
		after = next
	}
	return cmp.Or(failure, l.setStarts(c))
}

// rewriteBatch writes records at the limited rate, and reads them back. It abandons the queues for
// which that fails, so that one broker does not delay the others. It returns the freshness for the
// next batch.
func (l *Messages) rewriteBatch(c *retained.Compaction, recs []view.Entry, fresh freshness) (freshness, error) {
	if len(recs) == 0 {
		return fresh, nil
	}

	errs, size := l.rewrite(recs, fresh), 0
	for i, rec := range recs {
		size += len(rec.Data)
		if errs[i] != nil {
			c.Abandon(l.queueOfRecord(rec))
		}
	}
	syncutil.Sleep(l.ctx, max(time.Duration(len(recs))*time.Second/compactRecordRate, time.Duration(size)*time.Second/compactByteRate))

	fresh = l.catchUp()
	for q, isCurrent := range fresh.isCurrent {
		if !isCurrent {
			c.Abandon(q)
		}
	}
	return fresh, cmp.Or(errs...)
}

func (l *Messages) setStarts(c *retained.Compaction) error {
	starts, err := c.Finish()
	for _, s := range starts {
		ctx, cancel := l.cluster.QueryContext()
		err = cmp.Or(err, l.queues[s.Queue].SetStart(ctx, s.Offset, s.Proof))
		cancel()
	}
	return err
}
