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

var errUnread = errors.New("the log is being read")

// readPatience is how long a node that starts waits for a log while a broker is away.
const readPatience = 10 * time.Second

// Reader reads one queue to its end and on, from where the view has it. One goroutine uses it, except what mu guards.
type Reader struct {
	log   *Log
	q     *Queue
	began chan struct{} // closed when the queue was read to its end
	left  atomic.Int64  // messages to read until then, as of when the reader asked for the end

	mu     sync.Mutex
	unread error // why the queue is not read to its end; nil: it is
	deaf   error // why the last try to read failed; nil: it did not

	pull       queuelog.Puller
	checkpoint queuelog.Checkpoint
	end        int64         // RocketMQ's offset at which the queue ended when it was compared
	asked      time.Time     // when that was
	round      time.Duration // how long reading to the end took the last time; 0: it was not reached yet
	compared   bool          // checkpoint was compared with the queue
	reading    bool          // the view was told that the queue is at its end
	generation uint64        // of the connection over which checkpoint was compared
	down       bool          // it was logged that the broker does not answer
}

// wait returns when the queue was read to its end, or its broker is given up for now.
func (r *Reader) wait(ctx context.Context) {
	t := time.NewTimer(readPatience)
	defer t.Stop()
	for {
		select {
		case <-r.began:
			return
		case <-ctx.Done():
			return
		case <-r.log.opts.Failed:
			return
		case <-t.C:
			if r.away() != nil { // else it is much that is to be read
				return
			}
			t.Reset(time.Second)
		}
	}
}

// away says why the queue's broker does not answer; nil: it does.
func (r *Reader) away() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(r.unread, errUnread) {
		return nil
	}
	return r.unread
}

// Unread says why the queue is not read to its end; nil: it is.
func (r *Reader) Unread() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unread
}

// Answers reports whether the queue's broker does now: else it is logged, and nobody should wait for what stands there.
func (r *Reader) Answers() bool { return !r.IsDeaf() && r.away() == nil }

// IsDeaf reports whether the last try to read failed.
func (r *Reader) IsDeaf() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.deaf != nil
}

func (r *Reader) setUnread(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unread = err
}

func (r *Reader) setDeaf(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deaf = err
}

// follow reads until the store closes.
func (r *Reader) follow() {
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
		r.setDeaf(err)
		if !r.down && r.log.outages.noteOutage(r.q.Queue, false) {
			r.log.cluster.Log.Warn("a log of the nodes cannot be read from a broker", "log", r.log.opts.Name, "topic", r.q.Name.Topic, "broker", r.q.Name.Broker, "err", err, "hint", r.log.opts.Waits+" until it answers")
		}
		r.down = true
		if !r.reading {
			r.setUnread(err)
		}
		cluster.Pause(ctx, cluster.AwayPause)
	}
}

// viewError is one of the view, which nothing but a new start helps against.
type viewError struct{ err error }

func (e *viewError) Error() string { return e.err.Error() }

// step takes one answer.
func (r *Reader) step(ctx context.Context) error {
	if !r.compared {
		if err := r.compare(ctx); err != nil {
			return err
		}
	}
	r.left.Store(r.end - r.checkpoint.Offset)
	if !r.reading && r.checkpoint.Offset >= r.end {
		if r.isLate() {
			return r.compare(ctx)
		}
		if err := r.log.view.Begin(r.q.Number); err != nil {
			return &viewError{err}
		}
		if r.followView() {
			return nil
		}
		r.reading = true
		r.setUnread(nil)
		select {
		case <-r.began:
		default:
			close(r.began)
		}
	}
	hold := cluster.PullHold
	if !r.reading {
		hold = 0
	}
	res, err := r.pull.Pull(ctx, hold)
	if err != nil {
		return err
	}
	outcome, next := res.Outcome(r.pull.Next)
	if res.Generation != r.generation || outcome == remoting.Truncated {
		r.compared = false // it may be another log
		return nil
	}
	switch {
	case outcome == remoting.Messages:
		return r.readAnswer(&res)
	case outcome == remoting.Missing && r.pull.Next < res.MinOffset:
		if err := r.rebuild(next, true); err != nil {
			return err
		}
		return r.seek(res.MaxOffset)
	case outcome == remoting.Missing:
		r.pull.Jump(next)
		r.checkpoint = queuelog.Checkpoint{Offset: next}
		return r.readOn(nil)
	case !r.reading:
		r.end = r.checkpoint.Offset // there is nothing, whatever the broker said of the end
	case outcome == remoting.Unclear:
		cluster.Pause(ctx, cluster.AwayPause)
	}
	return nil
}

// isLate reports whether much may have been written since the reader asked for the end. Then it first reads on to the new end, because a node that
// begins far behind makes its clients wait. When a round took no less time than the one before, reading begins all the same.
func (r *Reader) isLate() bool {
	took := time.Since(r.asked)
	if took < time.Second || r.round != 0 && took >= r.round {
		r.round = 0
		return false
	}
	r.round = took
	return true
}

// compare asks whether the queue is still the one that was read, and where it ends: when reading begins, and after a new connection. A log that was
// truncated is read again from its beginning.
func (r *Reader) compare(ctx context.Context) error {
	known := r.loadCheckpoint()
	c, err := r.log.opts.Logs.CompareCheckpoint(ctx, r.q.Log, &r.checkpoint)
	if err != nil {
		return err
	}
	r.end, r.asked, r.generation = c.End, time.Now(), c.Generation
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
	case !known: // what the view has is written again, as far as the queue does not have it
		if err := r.rebuild(c.First, false); err != nil {
			return err
		}
	}
	if err := r.seek(c.End); err != nil {
		return err
	}
	r.pull.Jump(r.checkpoint.Offset)
	r.compared = true
	r.setDeaf(nil) // now: the next answer may take as long as nothing is written
	return nil
}

// loadCheckpoint sets r.checkpoint to where the view has read to. It reports whether the checkpoint names the last message that was read:
// without it nobody can tell whether the queue is still the same.
func (r *Reader) loadCheckpoint() (known bool) {
	next, note := r.log.view.Next(r.q.Number)
	r.checkpoint = queuelog.Checkpoint{}
	if err := json.Unmarshal(note, &r.checkpoint); err != nil || r.checkpoint.Offset != next || r.checkpoint.Time == 0 {
		r.checkpoint = queuelog.Checkpoint{Offset: next}
	}
	return r.checkpoint.Time != 0 || next == 0
}

// rebuild has the queue, which begins at RocketMQ's offset from, be read again; see View.
func (r *Reader) rebuild(from int64, gap bool) error {
	r.restartAt(from)
	if err := r.log.view.Rebuild(r.q.Number, from, gap); err != nil {
		return &viewError{err}
	}
	return nil
}

// seek tells the view where the queue ends.
func (r *Reader) seek(end int64) error {
	r.end = max(r.end, end)
	if err := r.log.view.Seek(r.q.Number, end); err != nil {
		return &viewError{err}
	}
	r.followView()
	return nil
}

// followView reports whether the view wants to go on somewhere else, and moves there.
func (r *Reader) followView() (moved bool) {
	next, _ := r.log.view.Next(r.q.Number)
	if next == r.checkpoint.Offset {
		return false
	}
	r.end = max(r.end, r.checkpoint.Offset)
	r.restartAt(next)
	return true
}

func (r *Reader) restartAt(offset int64) {
	r.reading = false
	r.setUnread(errUnread)
	r.checkpoint = queuelog.Checkpoint{Offset: offset}
	r.pull.Jump(offset)
}

// readAnswer hands the records of an answer to the view.
func (r *Reader) readAnswer(res *remoting.PullResult) error {
	q := r.q
	var entries []view.Entry
	n, next := int64(0), r.checkpoint
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		n++
		if m.QueueOffset < next.Offset {
			return nil
		}
		next = queuelog.CheckpointAfter(m)
		whole := m.CheckCRC() == nil && eachRecord(m.Body, func(record []byte) {
			entries = append(entries, view.Entry{Offset: m.QueueOffset, Time: m.StoreTimestamp, Data: record})
		})
		if !whole {
			entries = append(entries, view.Entry{Offset: m.QueueOffset, Time: m.StoreTimestamp}) // the view counts it as unreadable
			r.log.cluster.Log.Error("a message of a log of the nodes is damaged: what it says is lost", "log", r.log.opts.Name,
				"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "offset", m.QueueOffset)
		}
		return nil
	})
	if err != nil {
		return err
	}
	if next.Offset == r.checkpoint.Offset { // an answer without a message
		next = queuelog.Checkpoint{Offset: max(res.NextOffset, next.Offset)}
	}
	res.NextOffset = next.Offset
	r.checkpoint = next
	r.pull.Advance(res, n)
	return r.readOn(entries)
}

// readOn gives the view what was read up to r.checkpoint.
func (r *Reader) readOn(entries []view.Entry) error {
	note, err := json.Marshal(r.checkpoint)
	if err != nil {
		return err
	}
	if err := r.log.view.Read(r.q.Number, entries, r.checkpoint.Offset, note); err != nil {
		return &viewError{err}
	}
	r.followView()
	return nil
}
