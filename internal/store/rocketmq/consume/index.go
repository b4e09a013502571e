package consume

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// The topic index is keyed by logical offsets, because a logical offset is never reused for another
// message. Tailers index the messages that they read, and Source.fill indexes any others that
// resumed sessions need. Both omit duplicates, so a reader can deliver every message that the index
// returns.

// Approximate limits on how much one call to fill pulls.
const (
	fillMessages = 4096
	fillBytes    = 8 << 20
)

// OpenIndex opens the topic index in dir, which no other process may use. If that fails, sessions
// scan the queues instead.
func (s *Source) OpenIndex(dir string) {
	x, err := index.Open(index.Options{
		FS: vfs.Default, Dir: dir, Logger: s.cluster.Log, Stats: &s.stats.Index,
		MaxBytes: s.opts.MaxIndexBytes, MemtableRecords: s.opts.IndexRunRecords, MemtableBytes: s.opts.IndexMemoryBytes, Fill: s.fill,
		HasAddresses: true,
	})
	if err != nil {
		s.opts.Logger.Error("failed to open the topic index; continuing without it", "err", err,
			"hint", "no message is lost, but returning sessions catch up more slowly")
	}
	s.index.Store(x)
}

// HasIndex reports whether the topic index is open.
func (s *Source) HasIndex() bool { return s.index.Load() != nil }

// IndexBytes returns the size of the index on disk.
func (s *Source) IndexBytes() int64 { return s.index.Load().Bytes() }

// CloseIndex closes the index. The cluster's context must already be canceled.
func (s *Source) CloseIndex() { s.index.Load().Close() }

// TrimIndex removes the index entries of expired messages. It is called about once per minute.
func (s *Source) TrimIndex() {
	oldest := map[store.Queue]int64{}
	for _, tl := range s.tail.tailers() {
		if first := tl.oldest.Load(); first >= 0 {
			oldest[tl.q.Key] = tl.q.Offsets.Logical(first)
		}
	}
	s.index.Load().Trim(oldest)
}

// messageSum computes index.Record.Sum, a fingerprint of a stored message. It is the same on all
// replicas of a broker.
func messageSum(first, storedAt int64) uint64 { return uint64(storedAt)<<24 ^ uint64(first) }

// verification records whether the index has been checked against a queue during this run.
type verification struct {
	mu   sync.Mutex // held during the check
	done atomic.Bool
}

// verifyIndex checks the index against the contents of q, because RocketMQ's data may have been
// replaced while this node was down. It must succeed before the index is used for q.
func (s *Source) verifyIndex(q *logical.Log) error {
	x := s.index.Load()
	v := s.verified.Find(q.Number)
	if v == nil {
		v = s.verified.Add(q.Number, func() *verification { return new(verification) })
	}
	if x == nil || v.done.Load() {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.done.Load() {
		return nil
	}
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	if err := x.Verify(q.Key, func(at int64, sum uint64) (bool, error) { return s.hasMessage(ctx, q, at, sum) }); err != nil {
		return s.cluster.ReadError(q.Queue, err)
	}
	v.done.Store(true)
	return nil
}

// hasMessage reports whether the message at a logical offset still has the given fingerprint. It is
// the callback for index.Index.Verify.
func (s *Source) hasMessage(ctx context.Context, q *logical.Log, logicalOffset int64, sum uint64) (matches bool, err error) {
	if err := s.logs.EnsureCurrent(ctx, q); err != nil {
		return false, err
	}
	offset := q.Offsets.Broker(logicalOffset)
	if q.Offsets.Logical(offset) != logicalOffset {
		// The message was lost in a truncation, which logical offsets already account for.
		return true, nil
	}
	res, err := s.logs.PullOnce(ctx, q, offset, 1)
	if err != nil {
		return false, err
	}
	if outcome, _ := res.Outcome(offset); outcome == remoting.Missing {
		return true, nil
	}
	err = cluster.EachMessage(res.Body, func(m *message.Message) error {
		matches = matches || (m.QueueOffset == offset && messageSum(m.PhysicalOffset, m.StoreTimestamp) == sum)
		return nil
	})
	return matches && err == nil, nil
}

// fill implements index.Options.Fill by indexing a range that the index does not cover yet. It uses
// shared pulls, so the readers that are waiting for the range find their messages in the pull
// cache.
func (s *Source) fill(key store.Queue, gap index.Range) error {
	q, err := s.logs.FindLog(key)
	if err != nil {
		return err
	}
	x, ctx := s.index.Load(), s.cluster.Context
	if err := s.ensureMapped(q, gap.From); err != nil {
		return err
	}
	p := s.logs.NewPuller(q, 0)
	p.Share, p.Next = true, q.Offsets.Broker(gap.From)
	p.Limit = min(q.Offsets.Broker(gap.To), p.Next+fillMessages)
	// The offsets from gap.From up to next were lost in a truncation.
	if next := q.Offsets.Logical(p.Next); next > gap.From {
		x.Add(key, index.Range{From: gap.From, To: min(next, gap.To)}, nil)
		return nil
	}
	decoder := s.GetDecoder()
	defer s.PutDecoder(decoder)
	duplicates := logical.Duplicates{L: s.logs, Q: q}
	defer duplicates.Share()
	var records []index.Record
	bytes, start := 0, p.Next
	_, err = p.Each(ctx, decoder, func(m *logical.Message) (more bool, err error) {
		rec := index.Record{Offset: q.Offsets.Logical(m.Offset), Sum: messageSum(m.PhysicalOffset, m.StoredAt)}
		duplicates.Observe(&m.Decoded, m.Offset, m.StoredAt)
		if s.checkDeliverable(q.Queue, m) && !m.FromNode {
			q.NoteOtherWriters()
		}
		duplicate, err := duplicates.IsDuplicate(ctx, &m.Decoded, m.Offset)
		if err != nil {
			return false, err
		}
		if !duplicate {
			rec.Topic, rec.Addresses = m.Record.Topic, m.Record.Addresses
		}
		records = append(records, rec)
		bytes += len(m.Record.Payload) + m.Record.Addresses.Size()
		return bytes < fillBytes, nil
	})
	switch {
	case p.Epoch != q.Offsets.Epoch():
		return logical.ErrOffsetsChanged
	// The start of the range has expired. Readers scan that part themselves, which is how they
	// learn that they missed messages.
	case p.Oldest > start:
		x.Expire(key, q.Offsets.Logical(p.Oldest))
		gap.From = q.Offsets.Logical(p.Oldest)
	case p.Next == start:
		return cmp.Or(err, fmt.Errorf("%w: offset %d of %s cannot be read now", store.ErrUnavailable, start, q.Name))
	}
	x.Add(key, index.Range{From: gap.From, To: min(gap.To, q.Offsets.LogicalBefore(p.Next))}, records)
	return nil
}

func (s *Source) ensureMapped(q *logical.Log, logicalOffset int64) error {
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	return s.logs.EnsureMapped(ctx, q, logicalOffset)
}
