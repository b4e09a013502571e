package nodelog

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

var errCatchingUp = errors.New("the log is still being read")

// startupTimeout is how long a starting node waits for a queue whose broker is unavailable.
const startupTimeout = 10 * time.Second

// Reader catches up with one queue, starting at the view's offset, and then tails it. Except for
// the fields guarded by mu, it is used by a single goroutine.
type Reader struct {
	log       *Log
	q         *Queue
	ready     chan struct{} // closed when the reader first catches up
	remaining atomic.Int64  // messages left to read up to the last known end

	mu         sync.Mutex
	catchUpErr error // why the reader has not caught up; nil once it has
	readErr    error // error of the last read attempt; nil if it succeeded

	pull       queuelog.Puller
	checkpoint queuelog.Checkpoint
	// end of the queue as a broker offset, as of the last call to compare
	end          int64
	endFetchedAt time.Time     // when end was fetched
	round        time.Duration // duration of the previous catch-up round; 0 if there was none
	compared     bool          // whether checkpoint has been compared with the queue
	caughtUp     bool          // whether View.Begin has been called since reading last restarted
	generation   uint64        // connection generation as of the last call to compare
	down         bool          // whether the current outage has been recorded
}

// wait blocks until the reader has caught up, or until its broker has been unavailable for
// startupTimeout.
func (r *Reader) wait(ctx context.Context) {
	t := time.NewTimer(startupTimeout)
	defer t.Stop()
	for {
		select {
		case <-r.ready:
			return
		case <-ctx.Done():
			return
		case <-r.log.opts.Failed:
			return
		case <-t.C:
			// Keep waiting if the broker responds and the backlog is merely large.
			if r.outageErr() != nil {
				return
			}
			t.Reset(time.Second)
		}
	}
}

// outageErr returns the broker error that keeps the reader from catching up, or nil if there is
// none.
func (r *Reader) outageErr() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.catchUpErr, errCatchingUp) {
		return nil
	}
	return r.catchUpErr
}

// CatchUpErr returns the reason why the reader has not caught up with the queue, or nil if it has.
func (r *Reader) CatchUpErr() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.catchUpErr
}

// IsReachable reports whether the queue's broker is responding. If it is not, the outage has been
// logged, and callers should not wait for records in this queue.
func (r *Reader) IsReachable() bool { return !r.IsFailing() && r.outageErr() == nil }

// IsFailing reports whether the last read attempt failed.
func (r *Reader) IsFailing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readErr != nil
}

func (r *Reader) setCatchUpErr(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.catchUpErr = err
}

func (r *Reader) setReadErr(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readErr = err
}

// run reads the queue until the store closes.
func (r *Reader) run() {
	ctx := r.log.cluster.Context
	r.pull = queuelog.Puller{L: r.log.opts.Logs, Q: r.q.Log}
	for ctx.Err() == nil {
		err := r.step(ctx)
		if failed := new(viewError); errors.As(err, &failed) {
			r.log.opts.Fail(failed.err)
			return
		}
		if err == nil {
			if r.down {
				r.down = false
				r.log.outages.end(r.q.Queue, false)
			}
			continue
		}
		r.compared = false
		if ctx.Err() != nil {
			return
		}
		r.setReadErr(err)
		if !r.down && r.log.outages.noteOutage(r.q.Queue, false) {
			r.log.cluster.Log.Warn("failed to read a system log from a broker", "log", r.log.opts.Name,
				"topic", r.q.Name.Topic, "broker", r.q.Name.Broker, "err", err, "hint", r.log.opts.Impact+" until it responds")
		}
		r.down = true
		if !r.caughtUp {
			r.setCatchUpErr(err)
		}
		cluster.Pause(ctx, cluster.RetryDelay)
	}
}

// viewError wraps an error of the view, from which only a restart recovers.
type viewError struct{ err error }

func (e *viewError) Error() string { return e.err.Error() }

// step processes one pull response.
func (r *Reader) step(ctx context.Context) error {
	if !r.compared {
		if err := r.compare(ctx); err != nil {
			return err
		}
	}
	r.remaining.Store(r.end - r.checkpoint.Offset)
	if !r.caughtUp && r.checkpoint.Offset >= r.end {
		if r.needsAnotherRound() {
			return r.compare(ctx)
		}
		if err := r.log.view.Begin(r.q.Number); err != nil {
			return &viewError{err}
		}
		if r.syncWithView() {
			return nil
		}
		r.caughtUp = true
		r.setCatchUpErr(nil)
		select {
		case <-r.ready:
		default:
			close(r.ready)
		}
	}
	hold := cluster.LongPollTimeout
	if !r.caughtUp {
		hold = 0
	}
	res, err := r.pull.Pull(ctx, hold)
	if err != nil {
		return err
	}
	outcome, next := res.Outcome(r.pull.Next)
	if res.Generation != r.generation || outcome == remoting.Truncated {
		r.compared = false // The broker may now be serving a different log.
		return nil
	}
	switch {
	case outcome == remoting.Messages:
		return r.handleMessages(&res)
	case outcome == remoting.Missing && r.pull.Next < res.MinOffset:
		if err := r.rebuild(next, true); err != nil {
			return err
		}
		return r.seek(res.MaxOffset)
	case outcome == remoting.Missing:
		r.pull.Jump(next)
		r.checkpoint = queuelog.Checkpoint{Offset: next}
		return r.apply(nil)
	case !r.caughtUp:
		// There are no more messages, despite the end offset that the broker reported.
		r.end = r.checkpoint.Offset
	case outcome == remoting.Unclear:
		cluster.Pause(ctx, cluster.RetryDelay)
	}
	return nil
}

// needsAnotherRound reports whether catching up took so long that many new records may have been
// written in the meantime. In that case the reader catches up again, because clients would have to
// wait if the node started serving while far behind. It returns false once a round is no faster
// than the previous one.
func (r *Reader) needsAnotherRound() bool {
	took := time.Since(r.endFetchedAt)
	if took < time.Second || r.round != 0 && took >= r.round {
		r.round = 0
		return false
	}
	r.round = took
	return true
}

// compare checks that the queue still contains what was read from it, and fetches its end offset.
// It runs when reading starts and after every reconnect. A truncated queue is read again from its
// beginning.
func (r *Reader) compare(ctx context.Context) error {
	known := r.loadCheckpoint()
	c, err := r.log.opts.Logs.CompareCheckpoint(ctx, r.q.Log, &r.checkpoint)
	if err != nil {
		return err
	}
	r.end, r.endFetchedAt, r.generation = c.End, time.Now(), c.Generation
	switch {
	case c.Truncated >= 0:
		r.log.opts.Truncated(r.q.Queue, r.checkpoint.Offset-c.Truncated)
		if err := r.rebuild(c.First, false); err != nil {
			return err
		}
	case r.checkpoint.Offset < c.First:
		if err := r.rebuild(c.First, true); err != nil {
			return err
		}
	// The checkpoint cannot be verified if it identifies no message, or if its message has been
	// deleted and later messages exist. Read the queue again from its beginning. Any records that
	// are in the view but not in the queue are then rewritten.
	case !known, r.checkpoint.Offset == c.First && 0 < c.First && c.First < c.End:
		if err := r.rebuild(c.First, false); err != nil {
			return err
		}
	}
	if err := r.seek(c.End); err != nil {
		return err
	}
	r.pull.Jump(r.checkpoint.Offset)
	r.compared = true
	// Clear the error now, because the next response arrives only when something is written.
	r.setReadErr(nil)
	return nil
}

// loadCheckpoint sets r.checkpoint to the view's progress. It reports whether the checkpoint
// identifies the last message read, without which a truncation cannot be detected.
func (r *Reader) loadCheckpoint() (known bool) {
	next, note := r.log.view.Next(r.q.Number)
	r.checkpoint = queuelog.Checkpoint{}
	if err := json.Unmarshal(note, &r.checkpoint); err != nil || r.checkpoint.Offset != next || r.checkpoint.Time == 0 {
		r.checkpoint = queuelog.Checkpoint{Offset: next}
	}
	return r.checkpoint.Time != 0 || next == 0
}

// rebuild restarts reading at the given broker offset, which is the beginning of the queue; see
// View.Rebuild.
func (r *Reader) rebuild(from int64, gap bool) error {
	r.restartAt(from)
	if err := r.log.view.Rebuild(r.q.Number, from, gap); err != nil {
		return &viewError{err}
	}
	return nil
}

// seek passes the queue's end offset to the view.
func (r *Reader) seek(end int64) error {
	r.end = max(r.end, end)
	if err := r.log.view.Seek(r.q.Number, end); err != nil {
		return &viewError{err}
	}
	r.syncWithView()
	return nil
}

// syncWithView moves the reader to the offset at which the view wants to continue, and reports
// whether that changed its position.
func (r *Reader) syncWithView() (moved bool) {
	next, _ := r.log.view.Next(r.q.Number)
	if next == r.checkpoint.Offset {
		return false
	}
	r.end = max(r.end, r.checkpoint.Offset)
	r.restartAt(next)
	return true
}

func (r *Reader) restartAt(offset int64) {
	r.caughtUp = false
	r.setCatchUpErr(errCatchingUp)
	r.checkpoint = queuelog.Checkpoint{Offset: offset}
	r.pull.Jump(offset)
}

// handleMessages passes the records in a pull response to the view.
func (r *Reader) handleMessages(res *remoting.PullResult) error {
	q := r.q
	var entries []view.Entry
	n, next := int64(0), r.checkpoint
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		n++
		if m.QueueOffset < next.Offset {
			return nil
		}
		next = queuelog.CheckpointAfter(m)
		first := len(entries)
		valid := m.CheckCRC() == nil && eachRecord(m.Body, func(record []byte) {
			entries = append(entries, view.Entry{Offset: m.QueueOffset, Time: m.StoreTimestamp, Data: record})
		})
		annotate(entries[first:], m.Properties)
		if !valid {
			// The view counts an entry without data as unreadable.
			entries = append(entries, view.Entry{Offset: m.QueueOffset, Time: m.StoreTimestamp})
			r.log.cluster.Log.Error("skipping a corrupt message in a system log; its records are lost", "log", r.log.opts.Name,
				"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "offset", m.QueueOffset)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if next.Offset == r.checkpoint.Offset { // The response contained no usable message.
		next = queuelog.Checkpoint{Offset: max(res.NextOffset, next.Offset)}
	}
	res.NextOffset = next.Offset
	r.checkpoint = next
	r.pull.Advance(res, n)
	return r.apply(entries)
}

// apply passes the entries that were read up to r.checkpoint to the view.
func (r *Reader) apply(entries []view.Entry) error {
	note, err := json.Marshal(r.checkpoint)
	if err != nil {
		return err
	}
	if err := r.log.view.Read(r.q.Number, entries, r.checkpoint.Offset, note); err != nil {
		return &viewError{err}
	}
	r.syncWithView()
	return nil
}
