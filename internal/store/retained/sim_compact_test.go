package retained

import "time"

// simStart is a starting point that a node has announced.
type simStart struct {
	offset, origin int64
	proof          simMark
}

func (s *sim) elapsed() time.Duration { return time.Duration(s.now.UnixNano()) }

// start returns the latest valid starting point, or else the first offset.
func (l *simLog) start() simStart {
	latest := simStart{offset: l.first, origin: l.first}
	for _, s := range l.starts {
		if s.offset > latest.offset && !l.isGone(s.proof) {
			latest = s
		}
	}
	return latest
}

// offerStart lets a node that begins to read a queue skip ahead.
func (s *sim) offerStart(n *simNode, q int) {
	l := &s.log[q]
	start := l.start()
	if next, _ := n.v.Next(q); n.begun[q] || next < l.first || next >= start.offset {
		return
	}

	s.check(n.v.SkipAhead(q, start.offset, start.origin))
	if next, _ := n.v.Next(q); next == start.offset {
		s.note("node %d skips to %d in queue %d", n.slot, next, q)
		s.count.skips++
		n.proofs[q] = start.proof
	}
}

// compact begins or finishes a compaction, so that anything can happen in between.
func (s *sim) compact(n *simNode) {
	switch {
	case !n.up:
	case n.compaction == nil:
		s.beginCompaction(n)
	default:
		s.finishCompaction(n)
	}
}

func (s *sim) beginCompaction(n *simNode) {
	var queues []int
	for q := range simQueues {
		s.read(n, q, 1<<20)
		n.v.ForgetHistory(q, s.log[q].start().offset)
		queues = append(queues, q)
	}

	c, err := n.v.PlanCompaction(queues, s.elapsed())
	s.check(err)
	for _, rec := range recordsOf(s.t, c) {
		n.net = append(n.net, simPacket{rec, s.now})
	}
	if len(c.Queues()) > 0 {
		n.compaction = c
	}
}

func (s *sim) finishCompaction(n *simNode) {
	starts, err := n.compaction.Finish()
	s.check(err)
	n.compaction = nil
	for _, start := range starts {
		l := &s.log[start.Queue]
		s.note("node %d lets queue %d start at %d", n.slot, start.Queue, start.Offset)
		s.count.starts++
		l.starts = append(l.starts, simStart{start.Offset, l.start().origin, parseSimMark(start.Proof)})
	}
}
