package consume

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// Read returns the records that match the query q, starting at the given position; see store.Store.
//
// If this node tails the queue, Read goes no further than the tailer has. It then needs no request
// to find the end of the queue, and the delivery order that the tailers establish also holds for
// the reader.
func (s *Source) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next, missed int64, err error) {
	if s.cluster.Context.Err() != nil { // A stopped tailer would look like the end of the queue.
		return nil, from.Offset, 0, store.ErrClosed
	}
	qu, err := s.logs.FindLog(from.Queue)
	if err != nil {
		return nil, from.Offset, 0, err
	}
	if !s.mayHold(qu.Name.Topic, q.Filters) {
		return nil, max(from.Offset, s.tail.nextOf(qu.Queue).Load()), 0, nil
	}
	if err := s.checkReadable(qu, from.Offset); errors.Is(err, store.ErrExpired) {
		return nil, max(from.Offset, s.tail.nextOf(qu.Queue).Load()), 0, nil
	} else if err != nil {
		return nil, from.Offset, 0, err
	}

	r := reading{source: s, q: qu, query: q, left: maxBytes, from: from.Offset, duplicates: logical.Duplicates{L: s.logs, Q: qu}}
	defer r.close()

	// The index cannot be used without a tailer, because only a tailer detects truncations. Until
	// the tailer has begun, its offset says nothing about the end of the queue.
	tl := s.tail.tailer(qu.Queue)
	if tl == nil || !tl.hasBegun() {
		return r.read(nil, math.MaxInt64)
	}

	r.recent = &tl.recent
	switch end := tl.next.Load(); {
	case from.Offset == end:
		return nil, end, 0, nil
	// The tailer has read no message since a truncation, so its offset cannot be compared.
	case logical.EpochAt(from.Offset) > logical.EpochAt(end):
		return r.read(nil, math.MaxInt64)
	// The position comes from a node that was ahead of this one, or the queue was truncated.
	case from.Offset > end:
		return nil, from.Offset, 0, r.checkOffset()
	case slices.Contains(q.Filters, qu.Name.Topic+"/#"): // The index would return every message.
		return r.read(nil, end)
	default:
		if err := s.verifyIndex(qu); err != nil {
			return nil, from.Offset, 0, err
		}
		return r.read(s.index.Load(), end)
	}
}

// GetDecoder returns a pooled decoder for use by one goroutine, which must return it with
// PutDecoder.
func (s *Source) GetDecoder() *codec.Decoder {
	if d, ok := s.decoders.Get().(*codec.Decoder); ok {
		return d
	}
	d := codec.NewDecoder()
	d.TopicPrefix, d.Queued = s.cluster.Client.FullName(""), s.opts.Queued
	return d
}

// checkDeliverable reports whether a message from a backlog can be delivered. It logs one that
// cannot, because no tailer may have seen it. Only tailers count such messages, because a backlog
// can be read many times.
func (s *Source) checkDeliverable(q *cluster.Queue, m *logical.Message) bool {
	if m.Undeliverable != nil && !codec.IsRedelivery(m.Undeliverable) {
		s.logUndeliverable(q, m.Offset, m.Undeliverable)
	}
	return m.Undeliverable == nil
}

func (s *Source) logUndeliverable(q *cluster.Queue, offset int64, err error) {
	s.cluster.Log.Warn("skipping a RocketMQ message that cannot be delivered to MQTT clients",
		"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "offset", offset, "err", err)
}

// mayHold reports whether a RocketMQ topic may contain messages that match one of the filters.
func (s *Source) mayHold(topic string, filters []string) bool {
	if topic == s.opts.DefaultTopic {
		return len(filters) > 0
	}
	return slices.ContainsFunc(filters, func(filter string) bool {
		first, all := codec.FirstLevelOfFilter(filter)
		return all || first == topic
	})
}

// tailer returns the tailer of q, or nil if the queue is not being tailed.
func (t *tail) tailer(q *cluster.Queue) *tailer {
	t.mu.Lock()
	f := t.topics[q.Name.Topic]
	t.mu.Unlock()
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tailers[q.Key]
}

// Prefetch starts the pull that Get would need; see store.Prefetcher.
func (s *Source) Prefetch(at store.Position) {
	known := s.cluster.FindQueue(at.Queue)
	if known == nil || !s.isReadable(known.Name.Topic) {
		return
	}
	if tl := s.tail.tailer(known); tl != nil {
		if _, ok := tl.recent.get(at.Offset); ok {
			return
		}
	}
	// If the offset is not mapped yet, Get looks for another broker offset and ignores this pull.
	q := s.logs.LogOf(known)
	s.logs.Prefetch(q, q.Offsets.Broker(at.Offset))
}

// CheckIntact returns store.ErrExpired if a truncation has taken the record at the given position.
// Get and Read may still have it in their cache. It makes a request only after a reconnect.
func (s *Source) CheckIntact(at store.Position) error {
	q, err := s.logs.FindLog(at.Queue)
	if err != nil {
		return err
	}
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	if err := s.logs.EnsureCurrent(ctx, q); err != nil {
		return err
	}
	if q.Offsets.Logical(q.Offsets.Broker(at.Offset)) != at.Offset {
		return fmt.Errorf("%w: offset %d of %s was lost in a truncation", store.ErrExpired, at.Offset, q.Name)
	}
	return nil
}

// Get returns the record at the given position; see store.Store.
func (s *Source) Get(at store.Position) (rec store.Record, err error) {
	q, err := s.logs.FindLog(at.Queue)
	if err == nil {
		err = s.checkReadable(q, at.Offset)
	}
	if err != nil {
		return rec, err
	}
	if tl := s.tail.tailer(q.Queue); tl != nil {
		if rec, ok := tl.recent.get(at.Offset); ok {
			return rec, nil
		}
	}
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	if err := s.logs.EnsureMapped(ctx, q, at.Offset); err != nil {
		return rec, err
	}
	offset := q.Offsets.Broker(at.Offset)
	gone := fmt.Errorf("%w: offset %d of %s", store.ErrExpired, at.Offset, q.Name)
	if q.Offsets.Logical(offset) != at.Offset {
		return rec, gone // The message was lost in a truncation.
	}
	res, err := s.logs.PullMessage(ctx, q, offset)
	if err != nil {
		return rec, err
	}
	if outcome, _ := res.Outcome(offset); outcome == remoting.Unclear {
		return rec, fmt.Errorf("%w: offset %d of %s cannot be read now", store.ErrUnavailable, at.Offset, q.Name)
	}
	decoder := s.GetDecoder()
	defer s.decoders.Put(decoder)
	err = cluster.EachMessage(res.Body, func(m *message.Message) error {
		if m.QueueOffset != offset {
			return gone
		}
		// Unlike Read, Get also returns redeliveries stored by a Java proxy, because the caller has
		// asked for this position.
		st, err := decoder.DecodeAny(m)
		if err != nil {
			return fmt.Errorf("%w: %w", gone, err)
		}
		st.Record.Position, st.Record.Order = at, orderOf(q.Queue, m)
		rec = st.Record
		return cluster.ErrStop
	})
	if errors.Is(err, cluster.ErrStop) {
		return rec, nil
	}
	return rec, cmp.Or(err, gone)
}
