package logical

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

// A node resends a message if the outcome of the first request is unknown, so a queue can contain a
// message twice. The resend is marked with the range in which the original may be stored
// (codec.ResentAfter), so readers need no state for ordinary messages. A reader that encounters a
// resend searches that range for the original. The original can also arrive late and be stored
// after the resend; late.go handles that case.

// Duplicates detects duplicates for one reader of a queue. It is not safe for concurrent use.
type Duplicates struct {
	L *Logs
	Q *Log

	lookback // keys of the messages before the current one

	read      readRange // the range that this reader observed last
	readEpoch int64
}

// firstOffsets maps each message key to the broker offset of its first occurrence.
type firstOffsets map[string]int64

// lookback holds the keys of the messages that nodes wrote at the broker offsets [from, to).
type lookback struct {
	epoch    int64 // truncation epoch of the queue; see Offsets.Epoch
	from, to int64
	keys     firstOffsets
}

// maxLookback is the number of keys beyond which a lookback is discarded and read again instead of
// being extended.
const maxLookback = 1 << 16

// IsDuplicate reports whether the message at a broker offset duplicates an earlier message. It may
// have to read the queue.
func (d *Duplicates) IsDuplicate(ctx context.Context, st *codec.Decoded, offset int64) (bool, error) {
	if !st.FromNode {
		return false, nil
	}
	if !st.Resent {
		return d.isLate(ctx, st, offset)
	}
	first, err := d.findOriginal(ctx, st.Key, st.After, offset)
	if err != nil {
		return false, err
	}
	return first != offset, nil
}

// findOriginal returns the broker offset of the first occurrence of a resent message that was read
// at the given broker offset.
func (d *Duplicates) findOriginal(ctx context.Context, key []byte, after codec.ResentAfter, offset int64) (int64, error) {
	if err := d.readKeys(ctx, after, offset); err != nil {
		return 0, err
	}
	d.to = offset + 1
	if at, exists := d.keys[string(key)]; exists {
		return at, nil
	}
	d.keys[string(key)] = offset
	return offset, nil
}

// readKeys collects the keys of the messages between the earliest possible offset of the original
// and the offset of the resend. If possible, it reuses the keys collected for the previous resend.
func (d *Duplicates) readKeys(ctx context.Context, after codec.ResentAfter, offset int64) error {
	from := d.to
	epoch := d.Q.Offsets.Epoch()
	if d.keys == nil || d.epoch != epoch || len(d.keys) > maxLookback || d.from > after.Offset || d.to < after.Offset || d.to > offset {
		d.lookback = lookback{}
		truncatedAt, err := d.L.findSearchStart(ctx, d.Q, after, offset)
		if err != nil {
			return err
		}
		from = truncatedAt
		d.lookback = lookback{epoch: epoch, from: min(from, after.Offset), keys: firstOffsets{}}
	}
	err := d.L.scan(ctx, d.Q, from, offset, func(m *message.Message) error {
		key, fromNode := codec.KeyOf(m)
		if _, exists := d.keys[string(key)]; fromNode && !exists {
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

// findSearchStart returns the lowest broker offset at which the original of a resent message can be
// stored.
func (l *Logs) findSearchStart(ctx context.Context, q *Log, after codec.ResentAfter, offset int64) (int64, error) {
	from, err := l.FindByTime(ctx, q, after.Since-store.ClockSkew)
	return min(max(from, after.Offset), offset), err
}

// scan calls f for each message of q with a broker offset in [from, to).
func (l *Logs) scan(ctx context.Context, q *Log, from, to int64, f func(*message.Message) error) error {
	p := l.NewPuller(q, from)
	defer p.Discard()
	p.Limit = to
	for p.Next < to {
		res, err := p.Pull(ctx)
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
			return nil // Stop at the end of the queue, or at messages that the broker cannot read.
		}
	}
	return nil
}

// FindKey searches for the message with the given key at or after a position. It scans only the
// messages stored between the given time and the latest time at which the message could have been
// sent.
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
			return cluster.ErrStop
		}
		if k, fromNode := codec.KeyOf(m); fromNode && string(k) == key {
			found, ok = store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)}, true
			return cluster.ErrStop
		}
		return nil
	})
	if errors.Is(err, cluster.ErrStop) {
		err = nil
	}
	return found, ok, err
}

// FindOriginal returns the position of the first occurrence of the message that is stored at the
// given position.
func (d *Duplicates) FindOriginal(at store.Position) (first store.Position, err error) {
	ctx, cancel := d.L.cluster.QueryContext()
	defer cancel()
	if err := d.L.EnsureMapped(ctx, d.Q, at.Offset); err != nil {
		return first, err
	}
	offset := d.Q.Offsets.Broker(at.Offset)
	found := false
	err = d.L.scan(ctx, d.Q, offset, offset+1, func(m *message.Message) error {
		found = true
		first, err = d.findOriginalOf(ctx, m)
		return err
	})
	if err == nil && !found {
		err = fmt.Errorf("%w: the message appended at offset %d of %s is not readable", store.ErrUnavailable, at.Offset, d.Q.Name)
	}
	return first, err
}

func (d *Duplicates) findOriginalOf(ctx context.Context, m *message.Message) (store.Position, error) {
	at := m.QueueOffset
	key, _ := codec.KeyOf(m)
	if after, resent := codec.ResentAfterOf(m); resent {
		first, err := d.findOriginal(ctx, key, after, at)
		if err != nil {
			return store.Position{}, err
		}
		at = first
	}
	return store.Position{Queue: d.Q.Key, Offset: d.Q.Offsets.Logical(at)}, nil
}
