package systemlog

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// A Queue is a chain of segments, one for each broker that it has been on. A seal ends a segment,
// and the offsets that the view sees continue in the next one. For example, if the seal is stored
// at offset 99 on broker-b, the message at offset 0 on broker-c has the offset 100. Whatever
// broker-b stores after the seal is ignored. See docs/design/retirement.md.

// segment is the part of a Queue that one RocketMQ queue holds.
type segment struct {
	*logical.Log
	index int
	base  int64  // the view's offset for broker offset 0
	key   string // identifies the seal of the previous segment; empty in the first segment
	// minTime is the latest store time of an earlier seal. Lower store times are raised to it, so
	// that a new broker whose clock is behind does not make new records look older than old ones.
	minTime int64
	// unsealed is a broker offset below which the segment has no seal.
	unsealed atomic.Int64
}

func (s *segment) noteUnsealed(offset int64) {
	for was := s.unsealed.Load(); offset > was && !s.unsealed.CompareAndSwap(was, offset); was = s.unsealed.Load() {
	}
}

// chain is what a node knows about the segments of a Queue at one time. It is never modified.
type chain struct {
	segments []*segment
	moves    []registry.Move // moves[i] describes the seal of segments[i]
	// outdated is canceled when another chain replaces this one.
	outdated context.Context
	outdate  context.CancelFunc
}

func (c *chain) last() *segment { return c.segments[len(c.moves)] }

// at returns the segment that contains an offset of the view.
func (c *chain) at(offset int64) *segment {
	i := len(c.moves)
	for i > 0 && offset < c.segments[i].base {
		i--
	}
	return c.segments[i]
}

// contains is false for a segment whose move has lost against another one.
func (c *chain) contains(s *segment) bool {
	return s.index < len(c.segments) && c.segments[s.index] == s
}

// sealOf returns the move that ends s, or nil if s is the last segment.
func (c *chain) sealOf(s *segment) *registry.Move {
	if s.index >= len(c.moves) {
		return nil
	}
	return &c.moves[s.index]
}

// isObsolete reports whether the segments after s hold the queue's whole state.
func (c *chain) isObsolete(s *segment) bool { return s.index < registry.FirstNeeded(c.moves) }

// offsetOf converts a broker offset of s to an offset of the view.
func (c *chain) offsetOf(s *segment, offset int64) int64 {
	if seal := c.sealOf(s); seal != nil {
		offset = min(offset, seal.Offset+1)
	}
	return s.base + offset
}

// fate says whether a stored message is part of the log.
type fate int

const (
	undecided fate = iota // a seal may precede the message
	included
	ignored
)

func (c *chain) fateOf(s *segment, offset int64) fate {
	switch seal := c.sealOf(s); {
	case !c.contains(s), seal != nil && offset >= seal.Offset:
		return ignored
	case seal != nil, offset <= s.unsealed.Load():
		return included
	}
	return undecided
}

// Current returns the RocketMQ queue to which q's records are written.
func (q *Queue) Current() *cluster.Queue { return q.chain.Load().last().Queue }

// followMoves brings all chains up to date with the registry. It may block on the name servers.
func (l *Log) followMoves() {
	if slices.ContainsFunc(l.Queues, (*Queue).movesToUnknownBroker) {
		// Without its address, the first writes would fail and clients would be refused. After an
		// error, the regular refresh finds it.
		_ = l.cluster.DiscoverBrokers(l.cluster.Context)
	}
	for _, q := range l.Queues {
		if q.updateChain() {
			q.Reader.wake()
			q.Writer.settle()
		}
	}
}

func (q *Queue) movesToUnknownBroker() bool {
	moves := q.log.opts.Registry.MovesOf(q.log.topic, q.Number)
	return len(moves) > len(q.chain.Load().moves) && !q.log.cluster.BrokerNamed(moves[len(moves)-1].To).Listed.Load()
}

func (q *Queue) updateChain() (changed bool) {
	q.chainMu.Lock()
	defer q.chainMu.Unlock()
	l, old := q.log, q.chain.Load()
	moves := l.opts.Registry.MovesOf(l.topic, q.Number)
	if slices.Equal(moves, old.moves) {
		return false
	}
	segments := []*segment{old.segments[0]}
	for i, m := range moves {
		if i < len(old.moves) && old.moves[i].Key == m.Key {
			segments = append(segments, old.segments[i+1])
			continue
		}
		segments = append(segments, &segment{
			Log:   l.logOf(registry.Successor(l.topic, q.Number, i+1, m.To)),
			index: i + 1, base: segments[i].base + m.Offset + 1, key: m.Key, minTime: max(segments[i].minTime, m.Time),
		})
	}
	q.chain.Store(newChain(segments, moves))
	old.outdate()
	return true
}

func newChain(segments []*segment, moves []registry.Move) *chain {
	c := &chain{segments: segments, moves: moves}
	c.outdated, c.outdate = context.WithCancel(context.Background())
	return c
}

func (l *Log) logOf(name cluster.QueueName) *logical.Log {
	name = l.opts.Registry.Locate(name)
	q := l.cluster.FindQueue(name.Key())
	if q == nil { // No route that this node has fetched lists the queue.
		q = l.cluster.NewQueue(name, l.cluster.BrokerNamed(name.Broker), nil)
	}
	return l.opts.Logs.LogOf(q)
}

// awaitEnd calls wait with the current end of q, as an offset of the view. It starts over if q
// turns out to have moved, because the end of a sealed segment means nothing.
func (q *Queue) awaitEnd(ctx context.Context, wait func(ctx context.Context, end int64) error) error {
	done := q.Reader.Hurry()
	defer done()

	for {
		c := q.chain.Load()
		s := c.last()
		end, err := s.QueryEnd(func() (int64, error) {
			// Other callers share the request, so ctx must not cancel it.
			ctx, cancel := q.log.cluster.QueryContext()
			defer cancel()
			return q.log.endOf(ctx, s.Queue)
		})
		if err == nil {
			current, cancel := context.WithCancel(ctx)
			stop := context.AfterFunc(c.outdated, cancel)
			err = wait(current, max(s.base+end, q.Writer.Written()))
			stop()
			cancel()
		}
		if q.chain.Load() == c {
			return err
		}
	}
}

func (l *Log) endOf(ctx context.Context, q *cluster.Queue) (int64, error) {
	addr, err := q.MasterAddr()
	if err != nil {
		return 0, err
	}
	return l.cluster.Client.MaxOffset(ctx, addr, q.Name.Topic, q.Name.ID)
}
