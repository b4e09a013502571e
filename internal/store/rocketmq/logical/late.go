package logical

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// The first request for a message can reach the broker after its resend. Such a late original is
// not marked, so a reader can recognize it only because it has the same key as the resend, which
// was stored at most lateWindow earlier. A reader that started after the resend has to look back
// for it.
//
// The reader looks back only when it encounters a message that could be a late original, and uses
// the broker's store times to decide how far. On a busy queue the window holds many messages, so it
// is read in full only for QoS 2. QoS 0 and 1 tolerate a duplicate and use a short lookback.
const (
	shortLookback = 256 // length of the lookback at QoS 0 and 1, in messages

	maxResentKeys = 1 << 16 // limit on the keys in each of the two generations of resends.keys
	maxReadRanges = 64
)

// resends holds the information about a queue's resent messages that its readers share. All offsets
// are broker offsets.
type resends struct {
	hasKeys    atomic.Bool // lets readers skip the lock on queues without resends
	lookbackMu sync.Mutex  // held during a lookback, so that concurrent readers share its result

	mu    sync.Mutex
	epoch int64
	// Offset of the first resend of each key; the second map is the older generation.
	keys [2]map[string]int64
	// Ranges in which all resends are known, least recently extended first.
	read []readRange
}

// readRange is a range of offsets that was read without a gap.
type readRange struct {
	from, to int64
	since    int64 // the range has every message stored since this time, in Unix milliseconds
}

// enterLocked discards all state if the queue has been truncated. It reports whether epoch is the
// current epoch.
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
	r.hasKeys.Store(true)
}

// hasBefore reports whether a resend with the given key is stored before offset.
func (r *resends) hasBefore(epoch int64, key []byte, offset int64) bool {
	if !r.hasKeys.Load() {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.enterLocked(epoch) && r.hasBeforeLocked(key, offset)
}

func (r *resends) hasBeforeLocked(key []byte, offset int64) bool {
	for _, keys := range r.keys {
		if at, exists := keys[string(key)]; exists && at < offset {
			return true
		}
	}
	return false
}

// addRange records that a range was read. It merges the range with any known ranges that overlap or
// adjoin it, and returns the merged range.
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

// lateWindow returns how long after its resend an original can still arrive, in milliseconds.
func (l *Logs) lateWindow() int64 { return 2 * l.opts.QueueFailover.Milliseconds() }

// Observe records that the reader has encountered a message. It must be called for every message,
// even one that the reader does not want, and before IsDuplicate.
func (d *Duplicates) Observe(st *codec.Decoded, offset, storedAt int64) {
	if epoch := d.Q.Offsets.Epoch(); epoch != d.readEpoch || offset != d.read.to || d.read.to == 0 {
		d.Share()
		d.read, d.readEpoch = readRange{offset, offset, storedAt + 1}, epoch
	}
	d.read.to++
	if st.FromNode && st.Resent {
		d.Q.resends.addKey(d.readEpoch, st.Key, offset)
	}
}

// Share publishes the range that this reader has observed, so that other readers do not have to
// scan it again.
func (d *Duplicates) Share() {
	if d.read.to > d.read.from {
		joined := d.Q.resends.addRange(d.readEpoch, d.read)
		d.read.from, d.read.since = joined.from, joined.since
	}
}

// isLate reports whether the unmarked message at offset is a late original, meaning that its resend
// precedes it.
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

// lookBack extends d.read backward until it reaches the given store time or the given lowest
// offset, whichever comes first.
func (d *Duplicates) lookBack(ctx context.Context, since, lowest int64) error {
	all := &d.Q.resends
	all.lookbackMu.Lock()
	defer all.lookbackMu.Unlock()
	d.Share()
	if d.read.since <= since || d.read.from <= lowest {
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
	// Resume where an earlier, interrupted lookback stopped.
	part := all.addRange(d.readEpoch, readRange{first, first, since})
	err = d.L.scan(ctx, d.Q, part.to, d.read.from, func(m *message.Message) error {
		if _, marked := codec.ResentAfterOf(m); marked {
			if key, fromNode := codec.KeyOf(m); fromNode {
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
