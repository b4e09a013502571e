package systemlog

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
)

const (
	tag = "MQTT_SYS" // RocketMQ tag of the messages of all system logs
	// Limit on the total size of the records in one message, in bytes. A single record may exceed
	// it.
	maxBody = 512 << 10
)

// Writer writes records to one queue in order. One message is in flight at a time, while the
// records for the next message accumulate. A failed message is resent after a backoff, so its
// records may be stored twice. The Writer does not bound its backlog; callers of Append must do
// that.
type Writer struct {
	log   *Log
	queue *Queue
	// q is the segment of the message in flight. Only send changes it, with mu held.
	q *segment

	latest atomic.Pointer[request]

	mu           sync.Mutex
	waiting      []Record // records for the next messages
	inFlight     bool     // whether a message is in flight or waiting to be resent
	bodyLimit    int      // maxBody, or less once a message was too large
	closed       bool
	idle         chan struct{} // if not nil, closed when there is nothing left to write
	written      int64         // see Written
	writeErr     error         // error of the last write attempt; nil if it succeeded
	failingSince time.Duration // when writes began to fail, on the clock of Options.Elapsed

	stored   []*storedBatch // see confirm.go
	settling bool           // whether a goroutine is completing stored batches
	watching bool           // whether watchStored is running
}

// Record is a record to be written to a Log.
type Record struct {
	Data     []byte        // owned by the Writer after Append
	Deadline time.Duration // when to stop retrying, on the clock of Options.Elapsed
	// ValidUntil, unless zero, is the produce.Producer.SystemTime after which the record is neither
	// sent nor resent. A pause of this process extends Deadline, but not ValidUntil.
	ValidUntil time.Time
	// if not nil, called once with the result, on any goroutine; must not block
	Done func(error)
	// Annotation becomes view.Entry.Annotation. It must be smaller than maxAnnotations.
	Annotation []byte
	// NeedsSendOK lets Done report store.ErrNotDurable. Other records succeed with any status.
	NeedsSendOK bool

	notDurable error // according to the status with which the record was stored
}

func (r *Record) finish(err error) {
	if r.Done != nil {
		r.Done(cmp.Or(err, r.notDurable))
	}
}

// Append queues a record for writing. It does not block.
func (w *Writer) Append(r Record) {
	if len(r.Data) > w.queue.Current().Broker.MaxMessageBytes() {
		w.refuseTooLarge(r)
		return
	}
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		r.finish(store.ErrClosed)
		return
	}
	w.waiting = append(w.waiting, r)
	batch := w.takeBatchLocked()
	w.mu.Unlock()
	if batch != nil {
		w.send(batch, cluster.MinBackoff)
	}
}

// takeBatchLocked removes and returns the records for the message to send now, or nil if there is
// nothing to send.
func (w *Writer) takeBatchLocked() []Record {
	if w.inFlight {
		return nil
	}
	w.requeueIgnoredLocked()
	if len(w.waiting) == 0 {
		return nil
	}
	n, size, annotations := 0, 0, 0
	for ; n < len(w.waiting); n++ {
		r := &w.waiting[n]
		annotations += len(r.Annotation)
		isAnnotationsFull := annotations > 0 && annotations+n*binary.MaxVarintLen16 > maxAnnotations
		if n > 0 && (size+len(r.Data) > w.bodyLimit || isAnnotationsFull) {
			break
		}
		size += len(r.Data) + binary.MaxVarintLen32
	}
	batch := slices.Clone(w.waiting[:n])
	clear(w.waiting[:n])
	w.waiting = w.waiting[n:]
	if len(w.waiting) == 0 {
		w.waiting = nil
	}
	w.inFlight = true
	return batch
}

// endBatchLocked completes the in-flight message and returns the records for the next one, or nil
// if there are none.
func (w *Writer) endBatchLocked() []Record {
	w.inFlight = false
	next := w.takeBatchLocked()
	if next != nil {
		return next
	}
	// A failure must not outlive the attempts that could end it, because callers refuse new records
	// while it lasts.
	w.clearFailureLocked()
	if w.idle != nil {
		close(w.idle)
		w.idle = nil
	}
	return nil
}

func (w *Writer) clearFailureLocked() {
	if w.writeErr != nil {
		w.writeErr = nil
		w.log.outages.end(w.q.Queue, true)
	}
}

// send sends a batch of records as one message. If that fails, it retries after the given delay.
func (w *Writer) send(batch []Record, wait time.Duration) {
	w.queue.Reader.endPause()
	if last := w.queue.chain.Load().last(); last != w.q {
		w.mu.Lock()
		w.clearFailureLocked()
		w.q = last
		w.mu.Unlock()
	}
	props, err := codec.SystemProperties(w.log.opts.IDs, tag)
	if err == nil {
		props, err = appendAnnotations(props, batch)
	}
	if err == nil {
		props, err = w.queue.appendStart(props)
	}
	if err != nil {
		w.handleFailure(batch, wait, err)
		return
	}
	size := 0
	for i := range batch {
		size += len(batch[i].Data) + binary.MaxVarintLen32
	}
	body := make([]byte, 0, size)
	for i := range batch {
		body = appendRecord(body, batch[i].Data)
	}

	// This check comes last, because it cannot see a pause that begins after it.
	if w.dropOutdated(batch, wait) {
		return
	}

	key, _ := message.Property(props, codec.PropUniqKey)
	r := newRequest(batch, key)
	w.latest.Store(r)
	w.log.cluster.Write(w.q.Broker, &remoting.SendRequest{
		Topic: w.q.Name.Topic, QueueID: w.q.Name.ID, BrokerName: w.q.Name.Broker, Properties: string(props), Body: body,
		Born: w.log.cluster.SystemTime(), // the other nodes compare their clocks with it
	}, func(res remoting.SendResult, err error) {
		r.noteAnswer(res.Status, err)
		if r.take() == nil {
			return
		}
		if err == nil {
			w.checkStatus(batch, res.Status)
			w.handleSuccess(batch, res.QueueOffset)
		} else if outcome, _ := cluster.OutcomeOf(err); outcome == remoting.TooLarge {
			w.handleTooLarge(batch, len(body))
		} else {
			w.handleFailure(batch, wait, err)
		}
	})
}

// checkStatus passes the status of a stored batch to the records that depend on it.
func (w *Writer) checkStatus(batch []Record, status remoting.SendStatus) {
	statusError := sync.OnceValue(func() error { return w.log.cluster.StatusError(w.q.Name, status) })
	for i := range batch {
		if batch[i].NeedsSendOK {
			batch[i].notDurable = statusError()
		}
	}
}

// handleTooLarge repeats a batch in smaller messages, or refuses its only record. The broker is
// healthy, so this is not a failure of the Writer.
func (w *Writer) handleTooLarge(batch []Record, size int) {
	w.mu.Lock()
	if len(batch) > 1 {
		w.bodyLimit, w.waiting = min(w.bodyLimit, size)/2, slices.Concat(batch, w.waiting)
	}
	next := w.endBatchLocked()
	w.mu.Unlock()
	if next != nil {
		w.send(next, cluster.MinBackoff)
	}
	if len(batch) == 1 {
		w.refuseTooLarge(batch[0])
	}
}

func (w *Writer) refuseTooLarge(r Record) {
	r.finish(fmt.Errorf("a record of %d bytes exceeds maxMessageSize on broker %s: %w",
		len(r.Data), w.queue.Current().Name.Broker, store.ErrTooLarge))
	if tooLarge := w.log.opts.TooLarge; tooLarge != nil {
		w.log.cluster.Tasks.Go(func() { tooLarge(w.queue.Number, r.Data) })
	}
}

// handleSuccess handles a batch that was stored at the given broker offset.
func (w *Writer) handleSuccess(batch []Record, offset int64) {
	w.mu.Lock()
	w.clearFailureLocked()
	w.stored = append(w.stored, &storedBatch{records: batch, segment: w.q, offset: offset})
	next := w.endBatchLocked()
	w.mu.Unlock()
	if next != nil {
		w.send(next, cluster.MinBackoff)
	}
	w.settle()
}

// handleFailure resends the records of a failed message after the given delay, except for those
// that have expired or can never be written.
func (w *Writer) handleFailure(batch []Record, wait time.Duration, err error) {
	l := w.log
	l.cluster.RestoreIfMissing(w.q.Queue, err)
	now := time.Duration(0)
	if l.opts.Elapsed != nil {
		now = l.opts.Elapsed()
	}
	wrapped := w.noteFailure(now, err)
	closing := l.cluster.Context.Err() != nil
	retry, failed := batch, []Record(nil)
	switch {
	case closing:
		retry, failed = nil, batch
	case l.opts.Elapsed != nil:
		retry, failed = w.partition(batch, now, err)
	}
	for i := range failed {
		failed[i].finish(wrapped)
	}
	longer := min(2*wait, cluster.MaxBackoff)
	if len(retry) > 0 {
		l.opts.Producer.RunLater(w.limitPause(wait, retry), func() { w.send(retry, longer) })
		return
	}
	w.mu.Lock()
	next := w.endBatchLocked()
	w.mu.Unlock()
	switch {
	case next == nil:
	case closing: // The store is closing, so each remaining message gets one last attempt.
		w.send(next, wait)
	default:
		l.opts.Producer.RunLater(w.limitPause(wait, next), func() { w.send(next, longer) })
	}
}

// limitPause shortens the pause before the next attempt, so that it ends at the first deadline in
// batch. MinBackoff remains, because each of thousands of records may have a deadline of its own.
func (w *Writer) limitPause(pause time.Duration, batch []Record) time.Duration {
	if w.log.opts.Elapsed == nil {
		return pause
	}
	now := w.log.opts.Elapsed()
	for i := range batch {
		pause = min(pause, batch[i].Deadline-now)
	}
	return max(pause, cluster.MinBackoff)
}

// noteFailure records that the broker did not accept a message, and returns the error with context.
// The first failure of an outage is reported to Options.Unwritable.
func (w *Writer) noteFailure(now time.Duration, err error) error {
	wrapped := fmt.Errorf("topic %s on broker %s: %w", w.q.Name.Topic, w.q.Name.Broker, err)
	w.mu.Lock()
	first := w.writeErr == nil
	w.writeErr = wrapped
	if first {
		w.failingSince = now
	}
	w.mu.Unlock()
	if first && w.log.outages.noteOutage(w.q.Queue, true) {
		w.log.opts.Unwritable(w.q.Queue, err)
	}
	return wrapped
}

// partition splits the records of a failed message into those to resend and those that have expired
// or can never be written.
func (w *Writer) partition(batch []Record, now time.Duration, err error) (retry, failed []Record) {
	permanent := produce.IsPermanent(err)
	for _, r := range batch {
		if r.Deadline <= now || (permanent && len(batch) == 1) {
			failed = append(failed, r)
		} else {
			retry = append(retry, r)
		}
	}
	// One of the records caused the rejection, so retry with only the first record.
	if permanent && len(retry) > 1 {
		w.mu.Lock()
		w.waiting = slices.Concat(retry[1:], w.waiting)
		w.mu.Unlock()
		retry = retry[:1]
	}
	return retry, failed
}

// Failure returns the time at which writes began to fail, on the clock of Options.Elapsed, and the
// error of the last write attempt. The error is nil if that attempt succeeded, or if no record is
// left to retry.
func (w *Writer) Failure() (since time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failingSince, w.writeErr
}

// Outage is like the error of Failure, but ignores a broker that is merely busy.
func (w *Writer) Outage() error {
	if _, err := w.Failure(); !cluster.IsBusy(err) {
		return err
	}
	return nil
}

// Written returns the view's offset just after this node's last confirmed message, so it covers
// every record whose Done has reported success. That message may become readable slightly after the
// broker has acknowledged it.
func (w *Writer) Written() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written
}

// hasRecordsFrom reports whether a record of this node is, or may turn out to be, at or after an
// offset of the view.
func (w *Writer) hasRecordsFrom(offset int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inFlight || len(w.stored) > 0 || w.written > offset
}

// Flush closes the Writer, so that later records are rejected. It waits up to d for the broker to
// store the queued records, and reports whether it did. It does not wait for their confirmation.
func (w *Writer) Flush(d time.Duration) bool {
	w.mu.Lock()
	w.closed = true
	var idle chan struct{}
	if w.inFlight {
		idle = make(chan struct{})
		w.idle = idle
	}
	w.mu.Unlock()
	if idle == nil {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-idle:
		return true
	case <-t.C:
		return false
	}
}
