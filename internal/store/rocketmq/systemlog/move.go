package systemlog

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// SuccessorTopics returns the topics that a move of the log's queues away from a broker needs.
func (l *Log) SuccessorTopics(from *cluster.Broker) (topics []string) {
	for _, q := range l.Queues {
		if s := q.chain.Load().last(); s.Broker == from {
			topics = append(topics, registry.Successor(l.topic, q.Number, s.index+1, "").Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// TestSuccessors checks that this node could write and read the log after a move. A seal cannot be
// taken back, so every node does this first.
func (l *Log) TestSuccessors(ctx context.Context, from, to *cluster.Broker) error {
	for _, topic := range l.SuccessorTopics(from) {
		spare := cluster.QueueName{Topic: topic, Broker: to.Name, ID: int32(len(l.Queues))}
		at, err := l.sendTagged(ctx, spare, skipTag, []byte("test"), nil)
		if err != nil {
			return err
		}
		pull := remoting.PullRequest{Group: l.cluster.Group(), Topic: topic, QueueID: spare.ID, Offset: at, MaxMsgs: 1}
		if _, err := l.cluster.Client.PullSync(ctx, to.Addr(), &pull); err != nil {
			return fmt.Errorf("read topic %s on broker %s: %w", topic, to.Name, err)
		}
	}
	return nil
}

// Move seals q if it is on the first broker, and returns once this node writes to the successor.
// That is on the second broker, unless another node's seal came first.
func (q *Queue) Move(ctx context.Context, from, to *cluster.Broker) error {
	l, c := q.log, q.chain.Load()
	s := c.last()
	if s.Broker != from {
		return nil
	}
	if s.index >= registry.MaxMoves {
		return fmt.Errorf("queue %s has moved %d times, which is the limit", s.Name, s.index)
	}
	// A reader that is looking for a snapshot may have jumped over a seal.
	after := s.unsealed.Load()
	if err := q.Reader.CatchUpErr(); err != nil {
		return err
	}
	next := registry.Successor(l.topic, q.Number, s.index+1, to.Name)
	used, err := l.cluster.Client.MaxOffset(ctx, to.Addr(), next.Topic, next.ID)
	if err != nil {
		return err
	}
	if used > 0 {
		if err := q.findSeal(ctx, c, after, math.MaxInt64); err != nil || q.chain.Load().last() != s {
			return err
		}
		return fmt.Errorf("queue %s has messages from an earlier use; choose another broker", next)
	}
	body, err := json.Marshal(seal{To: to.Name, After: after})
	if err != nil {
		return err
	}
	if _, err := l.sendTagged(ctx, s.Name, sealTag, appendRecord(nil, body), nil); err != nil {
		return err
	}
	return q.awaitSeal(ctx, s)
}

// awaitSeal waits until s is known to be sealed. It leaves the discovery to the Readers, so that
// some view has everything up to the seal even if the broker loses the seal right afterward.
func (q *Queue) awaitSeal(ctx context.Context, s *segment) error {
	done := q.Reader.Hurry()
	defer done()

	for c := q.chain.Load(); c.last() == s; c = q.chain.Load() {
		select {
		case <-c.outdated.Done():
		case <-time.After(time.Second):
			q.Reader.wake()
		case <-ctx.Done():
			return fmt.Errorf("read the seal of queue %s back: %w", s.Name, ctx.Err())
		}
	}
	return nil
}

// Needs reports whether q is on a broker, or has left it but still depends on its records.
func (q *Queue) Needs(b *cluster.Broker) bool {
	c := q.chain.Load()
	next, _ := q.log.view.Next(q.Number)
	first := min(registry.FirstNeeded(c.moves), c.at(next).index)
	return slices.ContainsFunc(c.segments[first:], func(s *segment) bool { return s.Broker == b })
}

// MovedAt returns the view's offset at which q continued after its last move. It returns 0 if q has
// never moved, or if the view has not caught up with the move.
func (q *Queue) MovedAt() int64 {
	base := q.chain.Load().last().base
	if next, _ := q.log.view.Next(q.Number); next < base || q.Reader.CatchUpErr() != nil {
		return 0
	}
	return base
}

// CompleteMove records that q's whole state is stored at or after an offset that MovedAt returned.
func (q *Queue) CompleteMove(offset int64) {
	c := q.chain.Load()
	if s := c.at(offset); s.index > 0 && s.base == offset {
		moves := slices.Clone(c.moves)
		moves[s.index-1].Complete = true
		q.addMoves(moves)
	}
}

// IsCompleteFrom reports whether the given offset is the one of q's last complete move.
func (q *Queue) IsCompleteFrom(offset int64) bool {
	c := q.chain.Load()
	return offset > 0 && offset == c.segments[registry.FirstNeeded(c.moves)].base
}

// WriteToOldVersions writes a record that only versions without moves will read, to one of the
// log's original queues on each broker. It ignores errors, because the caller repeats it.
func (l *Log) WriteToOldVersions(ctx context.Context, record []byte) {
	var firsts []*segment
	for _, q := range l.Queues {
		s := q.chain.Load().segments[0]
		if s.Broker.Listed.Load() && !slices.ContainsFunc(firsts, func(other *segment) bool { return other.Broker == s.Broker }) {
			firsts = append(firsts, s)
		}
	}
	cluster.ForEachParallel(firsts, func(s *segment) { _, _ = l.sendTagged(ctx, s.Name, skipTag, appendRecord(nil, record), nil) })
}
