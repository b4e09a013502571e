package queuelog

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// A node sends a message again if it does not know what became of the first request. So a queue can have a message
// twice. The second copy says so, and where the first one can stand (codec.ResentAfter); readers need to remember
// nothing about all other messages. Whoever reads a second copy looks back for the first one. A first copy may also be
// late, and stand behind the second one. late.go deals with that.

// Duplicates finds second copies for one reader of a queue. One goroutine uses it.
type Duplicates struct {
	L *Logs
	Q *Log

	lookback // keys of messages before the present one

	read      readRange // that was observed last
	readEpoch int64
}

// firstCopies has RocketMQ's offset of the first copy of each key.
type firstCopies map[string]int64

// lookback has the keys of this project's messages in [from, to) of RocketMQ's offsets.
type lookback struct {
	epoch    int64 // of the queue, see Offsets.Epoch
	from, to int64
	keys     firstCopies
}

// maxLookback limits the keys that are kept to read on from. With more, the queue is read again.
const maxLookback = 1 << 16

// IsSecond reports whether the message at RocketMQ's offset is the second copy of one. It may read the queue.
func (d *Duplicates) IsSecond(ctx context.Context, st *codec.Decoded, offset int64) (bool, error) {
	if !st.Ours {
		return false, nil
	}
	if !st.Resent {
		return d.isLate(ctx, st, offset)
	}
	first, err := d.findFirst(ctx, st.Key, st.After, offset)
	if err != nil {
		return false, err
	}
	return first != offset, nil
}

// findFirst returns where the first copy stands of a message that was sent again. The message was read at RocketMQ's
// offset.
func (d *Duplicates) findFirst(ctx context.Context, key []byte, after codec.ResentAfter, offset int64) (int64, error) {
	if err := d.readKeys(ctx, after, offset); err != nil {
		return 0, err
	}
	d.to = offset + 1
	if at, is := d.keys[string(key)]; is {
		return at, nil
	}
	d.keys[string(key)] = offset
	return offset, nil
}

// readKeys reads the keys from where a first copy can stand up to offset. It does not read again what it read for the last
// second copy.
func (d *Duplicates) readKeys(ctx context.Context, after codec.ResentAfter, offset int64) error {
	from := d.to
	number := d.Q.Offsets.Epoch()
	if d.keys == nil || d.epoch != number || len(d.keys) > maxLookback || d.from > after.Offset || d.to < after.Offset || d.to > offset {
		d.lookback = lookback{}
		back, err := d.L.findSearchStart(ctx, d.Q, after, offset)
		if err != nil {
			return err
		}
		from = back
		d.lookback = lookback{epoch: number, from: min(from, after.Offset), keys: firstCopies{}}
	}
	err := d.L.scan(ctx, d.Q, from, offset, func(m *message.Message) error {
		key, ours := codec.KeyOf(m)
		if _, is := d.keys[string(key)]; ours && !is {
			d.keys[string(key)] = m.QueueOffset
		}
		return nil
	})
	if err != nil {
		d.lookback = lookback{}
		return err
	}
	d.to = offset
	return nil
}

// findSearchStart returns RocketMQ's offset from which on a first copy can stand, if there is one below offset.
func (l *Logs) findSearchStart(ctx context.Context, q *Log, after codec.ResentAfter, offset int64) (int64, error) {
	from, err := l.FindByTime(ctx, q, after.Since-store.ClockSkew)
	return min(max(from, after.Offset), offset), err
}

// scan calls f for the messages of q in [from, to) of RocketMQ's offsets.
func (l *Logs) scan(ctx context.Context, q *Log, from, to int64, f func(*message.Message) error) error {
	p := l.NewPuller(q, from)
	p.Limit = to
	for p.Next < to {
		res, err := p.Pull(ctx, 0)
		if err != nil {
			return err
		}
		n := int64(0)
		err = cluster.EachMessage(res.Body, func(m *message.Message) error {
			n++
			if m.QueueOffset < p.Next || m.QueueOffset >= to {
				return nil
			}
			return f(m)
		})
		if err != nil {
			return err
		}
		switch outcome, next := res.Outcome(p.Next); outcome {
		case remoting.Messages:
			p.Advance(&res, n)
		case remoting.Missing:
			p.Jump(next)
		default:
			return nil // the end, or messages that the broker cannot read
		}
	}
	return nil
}

// FindKey looks for the message with this key, at or above the position at. It reads messages that were stored between
// since and the latest time at which the message can have been sent.
func (l *Logs) FindKey(ctx context.Context, at store.Position, since int64, key string) (found store.Position, ok bool, err error) {
	q, err := l.FindLog(at.Queue)
	if err != nil {
		return found, false, err
	}
	if err := l.EnsureMapped(ctx, q, at.Offset); err != nil {
		return found, false, err
	}
	from, err := l.FindByTime(ctx, q, since-store.ClockSkew)
	if err != nil {
		return found, false, err
	}
	end, err := l.ReadEnd(ctx, q)
	if err != nil {
		return found, false, err
	}
	latest := since + l.opts.QueueFailover.Milliseconds() + 2*store.ClockSkew
	err = l.scan(ctx, q, max(from, q.Offsets.Broker(at.Offset)), end, func(m *message.Message) error {
		if m.StoreTimestamp > latest {
			return cluster.ErrEnough
		}
		if k, ours := codec.KeyOf(m); ours && string(k) == key {
			found, ok = store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)}, true
			return cluster.ErrEnough
		}
		return nil
	})
	if errors.Is(err, cluster.ErrEnough) {
		err = nil
	}
	return found, ok, err
}

// FindFirst returns where the first copy stands of the message at at.
func (d *Duplicates) FindFirst(at store.Position) (first store.Position, err error) {
	ctx, cancel := d.L.cluster.AskContext()
	defer cancel()
	if err := d.L.EnsureMapped(ctx, d.Q, at.Offset); err != nil {
		return first, err
	}
	offset := d.Q.Offsets.Broker(at.Offset)
	found := false
	err = d.L.scan(ctx, d.Q, offset, offset+1, func(m *message.Message) error {
		found = true
		first, err = d.findFirstOfRead(ctx, m)
		return err
	})
	if err == nil && !found {
		err = fmt.Errorf("%w: what was appended at offset %d of %s is not to be read", store.ErrAway, at.Offset, d.Q.Name)
	}
	return first, err
}

func (d *Duplicates) findFirstOfRead(ctx context.Context, m *message.Message) (store.Position, error) {
	at := m.QueueOffset
	key, _ := codec.KeyOf(m)
	if after, again := codec.ResentAfterOf(m); again {
		first, err := d.findFirst(ctx, key, after, at)
		if err != nil {
			return store.Position{}, err
		}
		at = first
	}
	return store.Position{Queue: d.Q.Key, Offset: d.Q.Offsets.Logical(at)}, nil
}
