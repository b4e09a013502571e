package retained

import (
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

const (
	// rewriteCost is the number of obsolete records that justify rewriting one value. A publish
	// makes one record obsolete, so compaction adds at most 1/rewriteCost to the log's writes.
	rewriteCost = 2.5
	// minObsolete is the least number of obsolete records that are worth a new starting point.
	minObsolete = 32
	// recordOverhead is about what RocketMQ adds to a record that has a message of its own, in
	// bytes.
	recordOverhead = 256
)

// isWorthSkipping reports whether obsolete records matter beside a number of retained messages. As
// a fixed fraction, it also bounds the cost of scanning the view per record of the log.
func isWorthSkipping(obsolete, messages int64) bool { return obsolete >= max(minObsolete, messages/4) }

// ForgetHistory records that new nodes do not read queue q below the given offset.
func (v *View) ForgetHistory(q int, offset int64) {
	v.readMu[q].Lock()
	defer v.readMu[q].Unlock()
	qu := &v.queues[q]
	qu.history.trim(min(offset, qu.next))
}

// Copies returns the number of rewritten records that the view has read since it was opened.
func (v *View) Copies() int64 { return v.copies.Load() }

// MayCompact reports whether the given queues have gained enough history for PlanCompaction, which
// scans the view. now is on the clock of Options.Elapsed.
func (v *View) MayCompact(queues []int, now time.Duration) bool {
	var growth int64
	for _, q := range queues {
		qu := v.stateOf(q)
		growth += max(qu.history.obsolete(now, qu.count)-qu.history.examined, 0)
	}
	return isWorthSkipping(growth, v.stats.Messages.Load())
}

// Compaction is an attempt to advance the starting points of some queues. It is used by one
// goroutine. See docs/design/compaction.md.
type Compaction struct {
	v       *View
	targets map[int]target // by queue
}

type target struct {
	offset   int64
	restarts int // queue.restarts when the offset was chosen
}

// survey compares a queue's settled spans with the entries whose records are in them.
type survey struct {
	qu     queue
	spans  []span
	needed []volume // by span
}

// PlanCompaction chooses new starting points for the given queues, where that pays off. The view
// must include all their records that had been stored at the time now.
func (v *View) PlanCompaction(queues []int, now time.Duration) (*Compaction, error) {
	surveys := map[int]*survey{}
	for _, q := range queues {
		if qu := v.stateOf(q); qu.caughtUp {
			spans := qu.history.settled(now)
			surveys[q] = &survey{qu: qu, spans: spans, needed: make([]volume, len(spans))}
		}
	}
	wall := v.opts.Now()
	err := v.visit(func(q int, e *entry) {
		if s := surveys[q]; s != nil && v.isNeeded(e, wall) {
			s.count(e)
		}
	})

	c := &Compaction{v: v, targets: map[int]target{}}
	for q, s := range surveys {
		if offset := s.bestStart(); offset > 0 {
			c.targets[q] = target{offset, s.qu.restarts}
			continue
		}
		v.readMu[q].Lock()
		v.queues[q].history.examined = s.qu.history.obsolete(now, s.qu.count)
		v.readMu[q].Unlock()
	}
	return c, err
}

// isNeeded reports whether the log must keep a record of e, however old it is.
func (v *View) isNeeded(e *entry, now int64) bool {
	return (e.kind() == keyRetained || e.offset == lost) && !v.isExpired(e, now)
}

func (s *survey) count(e *entry) {
	if i := sort.Search(len(s.spans), func(i int) bool { return e.offset < s.spans[i].end }); i < len(s.spans) {
		s.needed[i].add(volume{records: 1, bytes: int64(len(e.raw))})
	}
}

// bestStart returns the end of the span that saves most, or 0 if none is worthwhile.
func (s *survey) bestStart() (offset int64) {
	// Renewal also makes records obsolete, but that alone must not cause more rewriting.
	updates := max(s.qu.history.total.originals-s.qu.count, 0)
	var all, needed volume
	var best float64
	for i := range s.spans {
		all.add(s.spans[i].volume)
		needed.add(s.needed[i])
		obsolete := all.records - needed.records
		saving := float64(obsolete) - rewriteCost*float64(needed.records)
		isAffordable := needed.records <= updates && all.size()-needed.size() >= rewriteCost*needed.size()
		if saving > best && isAffordable && isWorthSkipping(obsolete, s.qu.count) {
			offset, best = s.spans[i].end, saving
		}
	}
	return offset
}

// Queues returns the queues that are being compacted.
func (c *Compaction) Queues() []int { return slices.Sorted(maps.Keys(c.targets)) }

// Abandon ends the compaction of queue q.
func (c *Compaction) Abandon(q int) { delete(c.targets, q) }

func (c *Compaction) isLeftBehind(q int, e *entry, now int64) bool {
	t, ok := c.targets[q]
	return ok && e.offset < t.offset && c.v.isNeeded(e, now)
}

// Records is like View.Renew, but returns the records that precede the new starting points.
func (c *Compaction) Records(after string) (recs []view.Entry, next string, err error) {
	maps.DeleteFunc(c.targets, func(q int, t target) bool { return c.v.stateOf(q).restarts != t.restarts })
	now := c.v.opts.Now()
	return c.v.selectRecords(after, func(e *entry) bool { return c.isLeftBehind(c.v.QueueOf(e.rec.Topic), e, now) })
}

// Start is a new starting point of a queue.
type Start struct {
	Queue  int
	Offset int64
	// Proof is the bookmark of a Read. The starting point is valid while the log has that message.
	Proof []byte
}

// Finish returns the starting points of the queues whose rewritten records have all been read back.
func (c *Compaction) Finish() (starts []Start, err error) {
	now := c.v.opts.Now()
	err = c.v.visit(func(q int, e *entry) {
		// A late record marks a tombstone as lost at any time, but noteIgnored has covered that.
		if c.isLeftBehind(q, e, now) && e.kind() == keyRetained {
			c.Abandon(q)
		}
	})
	if err != nil {
		return nil, err
	}

	for _, q := range c.Queues() {
		if qu, t := c.v.stateOf(q), c.targets[q]; qu.restarts == t.restarts {
			starts = append(starts, Start{Queue: q, Offset: t.offset, Proof: qu.bookmark})
		}
	}
	return starts, nil
}
