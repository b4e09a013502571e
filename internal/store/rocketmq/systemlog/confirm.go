package systemlog

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The broker's response does not show whether a seal precedes a message. A Writer therefore keeps
// each stored batch until this node has seen all earlier messages, which it usually has already. It
// does not wait for that before it sends the next batch.

const (
	// maxUnconfirmed limits the stored batches that are kept. Beyond it, the oldest one fails. The
	// session log notices a lost record by itself.
	maxUnconfirmed = 4096
	// confirmDelay is how long a caller waits for the Reader, before the Writer reads the earlier
	// messages itself.
	confirmDelay = 50 * time.Millisecond
)

var errUnconfirmed = errors.New("the record was stored, but its queue cannot be read to check that it has not moved")

// storedBatch is a message that a broker has stored.
type storedBatch struct {
	records []Record
	segment *segment
	offset  int64 // broker offset
	expired bool
}

func (b *storedBatch) isAwaited() bool {
	return slices.ContainsFunc(b.records, func(r Record) bool { return r.Done != nil })
}

// settle completes, in order, the stored batches that are known to be part of the log, and resends
// those that follow a seal.
func (w *Writer) settle() {
	w.mu.Lock()
	if w.settling {
		w.mu.Unlock()
		return
	}
	w.settling = true
	for {
		records, err := w.takeSettledLocked()
		if records == nil {
			break
		}
		w.mu.Unlock()
		for i := range records {
			records[i].finish(err)
		}
		w.mu.Lock()
	}
	w.settling = false
	watch := !w.watching && slices.ContainsFunc(w.stored, (*storedBatch).isAwaited)
	w.watching = w.watching || watch
	// A batch stays in flight during its backoff, so this does not cut a backoff short.
	batch := w.takeBatchLocked()
	w.mu.Unlock()
	if watch {
		w.log.cluster.Tasks.Go(w.watchStored)
	}
	if batch != nil {
		w.send(batch, cluster.MinBackoff)
	}
}

// takeSettledLocked removes the oldest stored batch and returns its result, if it has one.
func (w *Writer) takeSettledLocked() (records []Record, err error) {
	if len(w.stored) == 0 {
		return nil, nil
	}
	switch b := w.stored[0]; {
	case w.queue.chain.Load().fateOf(b.segment, b.offset) == included:
		b.segment.noteUnsealed(b.offset + 1)
		w.written = b.segment.base + b.offset + 1
	case b.expired || len(w.stored) > maxUnconfirmed:
		err = errUnconfirmed
	default:
		return nil, nil
	}
	records = w.stored[0].records
	w.stored = slices.Delete(w.stored, 0, 1)
	return records, err
}

// requeueIgnoredLocked puts the records that follow a seal before those that are waiting.
func (w *Writer) requeueIgnoredLocked() {
	c := w.queue.chain.Load()
	var again []Record
	w.stored = slices.DeleteFunc(w.stored, func(b *storedBatch) bool {
		if c.fateOf(b.segment, b.offset) != ignored {
			return false
		}
		again = append(again, b.records...)
		return true
	})
	if again != nil {
		w.waiting = append(again, w.waiting...)
	}
}

// watchStored runs while callers wait for stored batches. It keeps them from depending on the
// Reader, which may be rebuilding the view, and enforces their deadlines.
func (w *Writer) watchStored() {
	l := w.log
	for {
		w.mu.Lock()
		w.watching = slices.ContainsFunc(w.stored, (*storedBatch).isAwaited)
		if !w.watching {
			w.mu.Unlock()
			return
		}
		newest := w.stored[len(w.stored)-1]
		w.mu.Unlock()
		syncutil.Sleep(l.cluster.Context, confirmDelay)
		if c := w.queue.chain.Load(); c.fateOf(newest.segment, newest.offset) == undecided {
			ctx, cancel := l.cluster.QueryContext()
			// The Reader reports a broker that cannot be read.
			_ = w.queue.findSeal(ctx, c, newest.segment.unsealed.Load(), newest.offset+1)
			cancel()
		}
		w.expireStored()
		w.settle()
	}
}

func (w *Writer) expireStored() {
	now := time.Duration(math.MinInt64)
	if w.log.cluster.Context.Err() != nil {
		now = math.MaxInt64
	} else if elapsed := w.log.opts.Elapsed; elapsed != nil {
		now = elapsed()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.stored {
		b.expired = b.records[len(b.records)-1].Deadline <= now
	}
}
