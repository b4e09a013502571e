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
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// Read returns the records that q wants from a position on; see store.Store.
//
// A queue that this node consumes is read only as far as its follower has come. Finding its end
// then takes no request, and the followers' order holds for the reader too.
func (c *Consumer) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next, missed int64, err error) {
	qu, err := c.logs.FindLog(from.Queue)
	if err != nil {
		return nil, from.Offset, 0, err
	}
	if !c.mayHold(qu.Name.Topic, q.Filters) {
		return nil, max(from.Offset, c.tail.nextOf(qu.Queue).Load()), 0, nil
	}
	r := reading{c: c, q: qu, query: q, left: maxBytes, from: from.Offset, duplicates: queuelog.Duplicates{L: c.logs, Q: qu}}
	defer r.close()
	fo := c.tail.follower(qu.Queue)
	if fo == nil || !fo.hasBegun() { // only a follower notices truncations, on which the index depends
		return r.read(nil, math.MaxInt64)
	}
	r.recent = &fo.recent
	switch end := fo.next.Load(); {
	case from.Offset == end:
		return nil, end, 0, nil
	case from.Offset > end: // another node was ahead of this one, or the queue was truncated
		return nil, from.Offset, 0, r.checkOffset()
	case slices.Contains(q.Filters, qu.Name.Topic+"/#"): // the index would name every message
		return r.read(nil, end)
	default:
		if err := c.verifyIndex(qu); err != nil {
			return nil, from.Offset, 0, err
		}
		return r.read(c.index.Load(), end)
	}
}

// GetDecoder returns a decoder for one goroutine, which gives it back with PutDecoder.
func (c *Consumer) GetDecoder() *codec.Decoder {
	if d, ok := c.decoders.Get().(*codec.Decoder); ok {
		return d
	}
	return codec.NewDecoder()
}

// mayHold reports whether a RocketMQ topic may have messages that one of the filters matches.
func (c *Consumer) mayHold(topic string, filters []string) bool {
	if topic == c.opts.DefaultTopic {
		return len(filters) > 0
	}
	return slices.ContainsFunc(filters, func(filter string) bool {
		first, all := codec.FirstLevelOfFilter(filter)
		return all || first == topic
	})
}

// follower returns the follower of q; nil: the queue is not followed.
func (t *tail) follower(q *cluster.Queue) *follower {
	t.mu.Lock()
	f := t.topics[q.Name.Topic]
	t.mu.Unlock()
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.followers[q.Key]
}

// Get returns the record at a position; see store.Store.
func (c *Consumer) Get(at store.Position) (rec store.Record, err error) {
	q, err := c.logs.FindLog(at.Queue)
	if err != nil {
		return rec, err
	}
	if fo := c.tail.follower(q.Queue); fo != nil {
		if rec, ok := fo.recent.get(at.Offset); ok {
			return rec, nil
		}
	}
	ctx, cancel := c.cluster.AskContext()
	defer cancel()
	if err := c.logs.EnsureMapped(ctx, q, at.Offset); err != nil {
		return rec, err
	}
	offset := q.Offsets.Broker(at.Offset)
	gone := fmt.Errorf("%w: offset %d of %s", store.ErrExpired, at.Offset, q.Name)
	if q.Offsets.Logical(offset) != at.Offset {
		return rec, gone // the queue was truncated
	}
	res, err := c.logs.PullOnce(ctx, q, offset, 1)
	if err != nil {
		return rec, err
	}
	if outcome, _ := res.Outcome(offset); outcome == remoting.Unclear {
		return rec, fmt.Errorf("%w: offset %d of %s cannot be read now", store.ErrAway, at.Offset, q.Name)
	}
	decoder := c.GetDecoder()
	defer c.decoders.Put(decoder)
	err = cluster.EachMessage(res.Body, func(m *message.Message) error {
		if m.QueueOffset != offset {
			return gone
		}
		st, err := decoder.DecodeAny(m) // whoever knows the position may have the message
		if err != nil {
			return fmt.Errorf("%w: %w", gone, err)
		}
		st.Record.Position = at
		rec = st.Record
		return cluster.ErrEnough
	})
	if errors.Is(err, cluster.ErrEnough) {
		return rec, nil
	}
	return rec, cmp.Or(err, gone)
}
