package retain

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// queue is one queue of the retained message log. Its write backlog is bounded by Messages.budget
// and by the size of a renewal batch.
type queue struct {
	*systemlog.Queue
	pending pendingSet // retained messages from this node whose records have not been written yet
	rounds  rounds
}

// warnUnwritable logs that a broker does not accept records.
func (l *Messages) warnUnwritable(q *cluster.Queue, err error) {
	l.log.Warn("failed to write retained messages to a broker", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err,
		"hint", "until it responds, retained publishes to some topics are rejected")
}

// checkWritable returns an error if writes to this queue have been failing for at least the given
// timeout. New retained messages whose records belong in this queue should then be rejected.
func (q *queue) checkWritable(now, timeout time.Duration) error {
	if _, err := q.Current().MasterAddr(); err != nil && !q.Current().Broker.MayWrite() {
		return fmt.Errorf("cannot store retained messages: %w", err)
	}
	since, err := q.Writer.Failure()
	if err == nil || now-since < timeout {
		return nil
	}
	return fmt.Errorf("%w: cannot store retained messages: %w", store.ErrUnavailable, err)
}

// pendingRecord is the record of a retained message that is being published. The message is
// appended first, then this record, and then the publisher is acknowledged.
type pendingRecord struct {
	l    *Messages
	q    *queue
	rec  []byte
	size int64       // bytes acquired from Messages.budget
	gen  *generation // registration in queue.pending

	annotation []byte
	validUntil time.Time // see systemlog.Record
	isAcked    bool      // whether a publisher gets an acknowledgment
}

// Admit prepares to retain m, and returns the Recorder that will write its record. It may block on
// the byte budget. If it returns an error, nothing has been written.
func (l *Messages) Admit(m *store.Message) (produce.Recorder, error) {
	isAcked := m.QoS > 0 && !m.Will
	g, m := l.producer, m.RetainedValue()
	q := l.queues[l.view.QueueOf(m.Topic)]
	if err := q.checkWritable(g.Elapsed(), l.opts.QueueFailover); err != nil {
		return nil, err
	}
	r := &pendingRecord{l: l, q: q, size: int64(retained.SizeOf(m)), isAcked: isAcked}
	limit := min(l.opts.MaxMessageBytes+codec.MaxProperties+produce.ResendOverhead, q.Current().Broker.MaxMessageBytes())
	if r.size > int64(limit) {
		return nil, fmt.Errorf("publish to %.200q with RETAIN: %d bytes with topic and properties, the limit is %d: %w",
			m.Topic, r.size, limit, store.ErrTooLarge)
	}
	r.annotation = retained.AnnotationOf(m)
	r.size += int64(len(r.annotation))
	if err := l.budget.Acquire(r.size); err != nil {
		return nil, err
	}
	l.published.Store(true)
	r.gen = q.pending.begin()
	r.rec = retained.AppendRecord(make([]byte, 0, r.size), m, l.view.PublishTime())

	// The age counts from before the first append, because a pause can delay its response. The
	// extra time lets a message outlast even the longest QueueFailover, which equals MaxRecordAge.
	r.validUntil = g.SystemTime().Add(retained.MaxRecordAge + min(l.opts.QueueFailover, retained.MaxRecordAge)/2)
	return r, nil
}

// Backdate implements produce.Recorder.
func (r *pendingRecord) Backdate(m *store.Message, published int64) {
	r.rec = retained.AppendRecord(r.rec[:0], m.RetainedValue(), published)
}

// Write implements produce.Recorder. It appends the record of a message that RocketMQ stored at the
// given position, and then calls done. A message that is not durable is retained too, because
// subscribers have received it. After any other error, no record is written. Write does not block.
//
// maybeStored means that the message was sent more than once, so that an original may precede this
// position. The record then gets the position of the original.
func (r *pendingRecord) Write(at store.Position, err error, maybeStored bool, done func(error)) {
	if !produce.IsStored(err) {
		r.release()
		done(err)
		return
	}
	if notify := done; err != nil {
		done = func(recordErr error) { notify(cmp.Or(recordErr, err)) }
	}
	due := r.l.producer.Deadline()
	if !maybeStored {
		r.record(at, due, done)
		return
	}
	r.l.findOriginal(ackedResend{at: at, deadline: due, done: func(at store.Position, err error) {
		if err != nil {
			r.recorded(err, done)
			return
		}
		r.record(at, due, done)
	}})
}

// record appends the record for a message that is stored at the given position.
func (r *pendingRecord) record(at store.Position, due time.Duration, done func(error)) {
	retained.SetPosition(r.rec, at)
	rec := systemlog.Record{Data: r.rec, Annotation: r.annotation, Deadline: due, ValidUntil: r.validUntil, NeedsSendOK: r.isAcked}
	rec.Done = func(err error) {
		if !produce.IsStored(err) && !errors.Is(err, store.ErrTooLarge) {
			err = fmt.Errorf("%w: failed to record the message as retained: %w", store.ErrUnavailable, err)
		}
		r.recorded(err, done)
	}
	r.q.Writer.Append(rec)
}

// recorded completes r with the result of writing its record.
func (r *pendingRecord) recorded(err error, done func(error)) {
	if !produce.IsStored(err) {
		r.l.opts.Stats.NotRetained.Add(1)
	} else {
		r.q.NoteWritten(1 + r.size/recordWeightBytes)
	}
	r.release()
	done(err)
}

// Forget implements produce.Recorder.
func (r *pendingRecord) Forget() { r.release() }

// release unregisters r and returns its bytes to the budget.
func (r *pendingRecord) release() {
	r.q.pending.end(r.gen)
	r.l.budget.Release(r.size)
}
