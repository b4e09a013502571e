package queuelog

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// The first request for a message can reach the broker after its resend. That late copy is not marked,
// so a reader recognizes it only by the key of the marked one, which was stored at most lateWindow
// earlier. A reader that began in between has to look back.
//
// It does so only when it meets a message that could be a late copy, and the broker's own store times
// say how far. On a busy queue that is still many messages. Only QoS 2 waits for all of them, because
// the other levels allow a duplicate.
const (
	shortLookback = 256 // messages, for QoS 0 and 1

	maxResentKeys = 1 << 16 // in each of two generations
	maxReadRanges = 64
)

// resends is what all readers of a queue know about its marked copies. Offsets are RocketMQ's.
type resends struct {
	any     atomic.Bool // spares the lock on queues without resends
	looking sync.Mutex  // held during a lookback, so that readers share it

	mu    sync.Mutex
	epoch int64
	keys  [2]map[string]int64 // offset of the first marked copy; the second map is the older one
	read  []readRange         // in which all marked copies are known; least recently extended first
}

// readRange is a range of offsets that was read without a gap.
type readRange struct {
	from, to int64
	since    int64 // the range has all messages from this store time on, Unix milliseconds
}

// enterLocked forgets everything if the queue was truncated. It reports whether epoch is current.
func (r *resends) enterLocked(epoch int64) bool {
	if epoch > r.epoch {
		r.epoch, r.keys, r.read = epoch, [2]map[string]int64{}, nil
	}
	return epoch == r.epoch
}

func (r *resends) addKey(epoch int64, key []byte, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.enterLocked(epoch) || r.hasBeforeLocked(key, offset+1) {
		return
	}
	if r.keys[0] == nil || len(r.keys[0]) >= maxResentKeys {
		if r.keys[1] != nil {
			r.read = nil
		}
		r.keys[1], r.keys[0] = r.keys[0], map[string]int64{}
	}
	r.keys[0][string(key)] = offset
	r.any.Store(true)
}

// hasBefore reports whether a marked copy with this key is stored before offset.
func (r *resends) hasBefore(epoch int64, key []byte, offset int64) bool {
	if !r.any.Load() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.enterLocked(epoch) && r.hasBeforeLocked(key, offset)
}

func (r *resends) hasBeforeLocked(key []byte, offset int64) bool {
	for _, keys := range r.keys {
		if at, is := keys[string(key)]; is && at < offset {
			return true
		}
	}
	return false
}

// addRange notes that a range was read, and returns it joined with the known ranges that it touches.
func (r *resends) addRange(epoch int64, joined readRange) readRange {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.enterLocked(epoch) {
		return joined
	}
	r.read = slices.DeleteFunc(r.read, func(o readRange) bool {
		touches := o.from <= joined.to && joined.from <= o.to
		if touches {
			joined = readRange{min(o.from, joined.from), max(o.to, joined.to), min(o.since, joined.since)}
		}
		return touches
	})
	if len(r.read) == maxReadRanges {
		r.read = slices.Delete(r.read, 0, 1)
	}
	r.read = append(r.read, joined)
	return joined
}

// lateWindow returns how long after a marked copy the first one can arrive, in milliseconds.
func (l *Logs) lateWindow() int64 { return 2 * l.opts.QueueFailover.Milliseconds() }

// Observe must be called for every message that the reader passes, wanted or not, before IsSecond.
func (d *Duplicates) Observe(st *codec.Decoded, offset, storedAt int64) {
	if epoch := d.Q.Offsets.Epoch(); epoch != d.readEpoch || offset != d.read.to || d.read.to == 0 {
		d.Share()
		d.read, d.readEpoch = readRange{offset, offset, storedAt + 1}, epoch
	}
	d.read.to++
	if st.Ours && st.Resent {
		d.Q.resends.addKey(d.readEpoch, st.Key, offset)
	}
}

// Share tells other readers what this one has observed, so that they need not look back over it.
func (d *Duplicates) Share() {
	if d.read.to > d.read.from {
		joined := d.Q.resends.addRange(d.readEpoch, d.read)
		d.read.from, d.read.since = joined.from, joined.since
	}
}

// isLate reports whether the unmarked message at offset comes after its marked copy.
func (d *Duplicates) isLate(ctx context.Context, st *codec.Decoded, offset int64) (bool, error) {
	since, lowest := st.StoredAt-d.L.lateWindow(), int64(0)
	if st.Record.QoS < 2 {
		lowest = max(0, offset-shortLookback)
	}
	if d.read.since > since && d.read.from > lowest {
		if err := d.lookBack(ctx, since, lowest); err != nil {
			return false, err
		}
	}
	return d.Q.resends.hasBefore(d.readEpoch, st.Key, offset), nil
}

// lookBack extends d.read back to the store time since, but not below the offset lowest.
func (d *Duplicates) lookBack(ctx context.Context, since, lowest int64) error {
	all := &d.Q.resends
	all.looking.Lock()
	defer all.looking.Unlock()
	if d.Share(); d.read.since <= since || d.read.from <= lowest {
		return nil
	}
	first, err := d.L.FindByTime(ctx, d.Q, since)
	if err != nil {
		return err
	}
	if first < lowest {
		first, since = lowest, d.read.since
	}
	first = min(first, d.read.from)
	part := all.addRange(d.readEpoch, readRange{first, first, since}) // an earlier try may have begun
	err = d.L.scan(ctx, d.Q, part.to, d.read.from, func(m *message.Message) error {
		if _, marked := codec.ResentAfterOf(m); marked {
			if key, ours := codec.KeyOf(m); ours {
				all.addKey(d.readEpoch, key, m.QueueOffset)
			}
		}
		part.to = m.QueueOffset + 1
		return nil
	})
	if err == nil {
		d.read.from, d.read.since = part.from, part.since
		part.to = max(part.to, d.read.to)
	}
	all.addRange(d.readEpoch, part)
	return err
}
