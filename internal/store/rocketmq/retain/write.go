package retain

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
)

// queue is one queue of the log of retained messages. What has to be written is bounded by Messages.room, and by how much is written again at once.
type queue struct {
	*nodelog.Queue
	begun underway // messages of this node that are to be retained
}

// warnUnwritable has the log tell that a broker takes no records.
func (l *Messages) warnUnwritable(q *cluster.Queue, err error) {
	l.log.Warn("retained messages cannot be written down at a broker", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err,
		"hint", "until it answers, those of some topics are refused to their publishers")
}

// refuses says why nothing should be published that is to be written here; nil: it may.
func (q *queue) refuses(now, patience time.Duration) error {
	since, err := q.Writer.Silence()
	if err == nil || now-since < patience {
		return nil
	}
	return fmt.Errorf("%w: retained messages cannot be written down: %w", store.ErrAway, err)
}

// retaining is a message that becomes a retained one, on its way: its own append, then that of its record, then its publisher is told.
type retaining struct {
	l    *Messages
	q    *queue
	rec  []byte
	size int64    // bytes taken of Messages.room
	part *stretch // of queue.begun
}

// Admit begins to retain m, and returns what is to write its record. When m is refused, nothing was written. Admit waits for room.
func (l *Messages) Admit(m *store.Message) (produce.Recorder, error) {
	g := l.producer
	q := l.queues[l.view.QueueOf(m.Topic)]
	if err := q.refuses(g.Elapsed(), l.opts.QueueFailover); err != nil {
		return nil, err
	}
	r := &retaining{l: l, q: q, size: int64(retained.SizeOf(m))}
	if most := int64(l.opts.MaxMessageBytes) + codec.MaxProperties + produce.ResendRoom; r.size > most {
		return nil, fmt.Errorf("publish to %.200q with RETAIN: %d bytes with topic and properties, the limit is %d: %w", m.Topic, r.size, most, store.ErrTooLarge)
	}
	if err := l.room.Take(r.size); err != nil {
		return nil, err
	}
	l.some.Store(true)
	r.part = q.begun.beginStretch()
	r.rec = retained.AppendRecord(make([]byte, 0, r.size), m, l.now())
	return r, nil
}

// Write appends the record of the message, which RocketMQ has at the position at, and tells done. With err RocketMQ does not have it, and no record is written. Write does not
// block. unsure: the message was sent more than once, and an earlier copy may stand before this one. Then the record names the first copy.
func (r *retaining) Write(at store.Position, err error, unsure bool, done func(error)) {
	if err != nil {
		r.release()
		done(err)
		return
	}
	due := r.l.producer.Deadline()
	if !unsure {
		r.record(at, due, done)
		return
	}
	r.l.findFirstCopy(lastCopy{at: at, due: due, done: func(at store.Position, err error) {
		if err != nil {
			r.recorded(err, done)
			return
		}
		r.record(at, due, done)
	}})
}

// record appends the record of the message that counts at at.
func (r *retaining) record(at store.Position, due time.Duration, done func(error)) {
	retained.Place(r.rec, at)
	r.q.Writer.Append(nodelog.Record{Data: r.rec, Due: due, Done: func(err error) {
		if err != nil {
			err = fmt.Errorf("%w: that it is retained could not be written down: %w", store.ErrAway, err)
		}
		r.recorded(err, done)
	}})
}

// recorded is told what became of the record.
func (r *retaining) recorded(err error, done func(error)) {
	if err != nil {
		r.l.opts.Stats.NotRetained.Add(1)
	}
	r.release()
	done(err)
}

// Forget implements produce.Recorder.
func (r *retaining) Forget() { r.release() }

// release gives back the room that the record had.
func (r *retaining) release() {
	r.q.begun.end(r.part)
	r.l.room.Give(r.size)
}
