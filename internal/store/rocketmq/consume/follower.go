package consume

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// follower hands new messages of one queue to the sink. It has one long poll under way, or several pulls when it is
// behind. It keeps its place while the broker is away.
type follower struct {
	c      *Consumer
	q      *queuelog.Log
	order  *ordering
	lane   *lane // of the queue in order
	recent ring
	next   *atomic.Int64 // see Consumer.Next

	since   int64                               // if the queue's end was not known at first: it begins with messages that were stored from then on, Unix milliseconds
	started bool                                // its goroutine runs; guarded by following.mu
	begun   chan struct{}                       // closed when next is set
	tried   chan struct{}                       // closed when next is set, or the broker did not answer
	try     sync.Once                           // closes tried
	end     queuelog.Checkpoint                 // the queue's end when the follower was made; its Offset is -1 if that is not known
	passed  atomic.Int64                        // a logical offset: subscriptions that come later do not get messages below it
	oldest  atomic.Int64                        // RocketMQ's offset of the queue's first message, lately; -1: not known yet
	saved   atomic.Pointer[queuelog.Checkpoint] // the last checkpoint that was saved

	// Only its goroutine uses the rest.
	puller  queuelog.Puller
	mark    queuelog.Checkpoint // behind the last message read; never above Offsets.LastRead
	decoder *codec.Decoder
	doubles queuelog.Duplicates
	indexed []index.Record // of the answer that it is handling
	places  []int64        // physical offsets of the messages that it is handing over
}

func (c *Consumer) newFollower(q *queuelog.Log, since int64, order *ordering) *follower {
	f := &follower{c: c, q: q, order: order, lane: order.join(q.Queue), next: c.tail.nextOf(q.Queue), since: since, end: queuelog.Checkpoint{Offset: -1}, begun: make(chan struct{}), tried: make(chan struct{}), decoder: codec.NewDecoder()}
	f.recent.total, f.recent.most = &c.tail.recent, c.opts.MaxRecentBytes
	f.puller = c.logs.NewPuller(q, 0)
	f.puller.Overdue = f.lane.overdue
	f.doubles = queuelog.Duplicates{L: c.logs, Q: q}
	f.oldest.Store(-1)
	return f
}

// hasBegun reports whether next is set.
func (f *follower) hasBegun() bool {
	select {
	case <-f.begun:
		return true
	default:
		return false
	}
}

// askEnd sets f.end to the end of the queue as its broker tells it now.
func (f *follower) askEnd(ctx context.Context) error {
	end, err := f.c.logs.ReadEnd(ctx, f.q)
	if err != nil {
		return err
	}
	mk, err := f.reach(ctx, end)
	if err != nil {
		return err
	}
	f.end = mk
	f.notePassed(f.q.Offsets.Logical(end))
	return nil
}

// notePassed notes that the queue ended at the logical offset end.
func (f *follower) notePassed(end int64) {
	for was := f.passed.Load(); end > was && !f.passed.CompareAndSwap(was, end); was = f.passed.Load() {
	}
}

// noteAway notes that the queue's broker does not answer.
func (f *follower) noteAway(err error) {
	f.c.tail.noteAway(f.c, f.q.Queue, err)
	f.try.Do(func() { close(f.tried) })
}

// beginBefore begins with messages that were stored from since on, Unix milliseconds, if that is before f.since.
func (f *follower) beginBefore(ctx context.Context, since int64) {
	f.since = min(f.since, since)
	if err := f.beginSince(ctx); err != nil { // its goroutine tries again
		f.noteAway(err)
	}
}

// beginSince begins with messages that were stored from f.since on.
func (f *follower) beginSince(ctx context.Context) error {
	if err := f.c.logs.EnsureCurrent(ctx, f.q); err != nil {
		return err
	}
	at, err := f.c.logs.FindByTime(ctx, f.q, f.since-store.ClockSkew)
	if err != nil {
		return err
	}
	mk, err := f.reach(ctx, at)
	if err != nil {
		return err
	}
	f.beginAt(mk)
	return nil
}

// reach returns the checkpoint at RocketMQ's offset. From now on this node finds out if the queue is truncated below
// it.
func (f *follower) reach(ctx context.Context, offset int64) (queuelog.Checkpoint, error) {
	f.puller.Epoch = f.q.Offsets.Epoch()
	mk, err := f.c.logs.CheckpointAt(ctx, f.q, offset)
	if err == nil && !f.raise(&mk) {
		err = queuelog.ErrMoved
	}
	return mk, err
}

// beginAt begins at a checkpoint of reach. If the queue was truncated below it since, it begins with the new messages.
func (f *follower) beginAt(at queuelog.Checkpoint) {
	f.mark = at
	f.restart()
	f.next.Store(max(f.next.Load(), f.q.Offsets.Logical(f.mark.Offset)))
	close(f.begun)
	f.try.Do(func() { close(f.tried) })
}

// follow reads the queue until ctx ends.
func (f *follower) follow(ctx context.Context) {
	for ctx.Err() == nil {
		var err error
		if !f.hasBegun() {
			err = f.beginSince(ctx)
		} else if err = f.c.verifyIndex(f.q); err == nil {
			err = f.takeAnswer(ctx)
		}
		if err != nil && ctx.Err() == nil {
			f.noteAway(err)
			f.restart()
			cluster.Pause(ctx, cluster.AwayPause)
		}
	}
	f.recent.tidy(time.Time{})
	f.saveCheckpoint()
}

// restart pulls again from behind the last message read. If the queue was truncated below that, it pulls the new
// messages.
func (f *follower) restart() {
	if last := f.q.Offsets.LastRead(); last != nil && f.mark.Offset > last.Offset {
		f.mark = *last
	}
	f.puller.Epoch = f.q.Offsets.Epoch()
	f.puller.Jump(f.mark.Offset)
	f.order.read(f.lane, f.mark.Offset, nil)
}

// raise notes that this node has read up to at. It returns false if the queue was truncated meanwhile.
func (f *follower) raise(at *queuelog.Checkpoint) bool {
	return f.q.Offsets.Raise(at, f.puller.Epoch)
}

// takeAnswer waits for one answer and handles it.
func (f *follower) takeAnswer(ctx context.Context) error {
	res, err := f.puller.Pull(ctx, cluster.PullHold)
	if errors.Is(err, queuelog.ErrMoved) {
		f.restart()
		return nil
	}
	if err != nil {
		return err
	}
	f.c.tail.noteBack(f.c, f.q.Queue)
	f.oldest.Store(res.MinOffset)
	f.adopt()
	switch outcome, next := res.Outcome(f.puller.Next); outcome {
	case remoting.Messages:
		return f.takeMessages(ctx, &res)
	case remoting.Truncated: // the connection has stayed nevertheless
		return f.compare(ctx)
	case remoting.Missing:
		f.skipTo(next)
	case remoting.Unclear:
		cluster.Pause(ctx, cluster.AwayPause/10)
	}
	return nil
}

// adopt applies truncations that other nodes have noted. A note may be about a later connection than that of the last
// answer; then compare finds out.
func (f *follower) adopt() {
	f.c.logs.AdoptKnown(f.q)
}

// compare looks whether and where the queue was truncated.
func (f *follower) compare(ctx context.Context) error {
	err := f.c.logs.Compare(ctx, f.q)
	if err == nil {
		f.restart()
	}
	return err
}

// skipTo skips messages that are gone.
func (f *follower) skipTo(offset int64) {
	if gone := offset - f.mark.Offset; gone > 0 {
		f.c.stats.Expired.Add(gone)
		f.c.cluster.Log.Warn("messages were gone from RocketMQ before they were read",
			"topic", f.q.Name.Topic, "broker", f.q.Name.Broker, "queue", f.q.Name.ID, "offsets", gone,
			"hint", "raise fileReservedTime of the brokers, or see why this node was away")
		f.mark = queuelog.Checkpoint{Offset: offset}
		f.raise(&queuelog.Checkpoint{Offset: offset})
	}
	f.restart()
}

// takeMessages hands the messages of an answer to the sink.
func (f *follower) takeMessages(ctx context.Context, res *remoting.PullResult) error {
	recs := make([]store.Record, 0, 32)
	f.places, f.indexed = f.places[:0], f.indexed[:0]
	from, n := f.mark.Offset, int64(0)
	end := from
	var last message.Message
	err := cluster.EachMessage(res.Body, func(m *message.Message) error {
		n++
		if m.QueueOffset < end {
			return nil
		}
		last, end = *m, m.QueueOffset+1
		rec, ok, err := f.readRecord(ctx, m)
		f.indexed = append(f.indexed, index.Record{
			Offset: f.q.Offsets.Logical(m.QueueOffset), Topic: rec.Topic, Sum: messageSum(m.PhysicalOffset, m.StoreTimestamp),
		})
		if ok {
			recs = append(recs, rec)
			f.places = append(f.places, m.PhysicalOffset)
		}
		return err
	})
	if err != nil {
		return err
	}
	if end == from { // an answer without a message: nobody knows what is here
		f.skipTo(res.NextOffset)
		return nil
	}
	next := queuelog.CheckpointAfter(&last)
	first, behind := f.q.Offsets.Logical(from), f.q.Offsets.Logical(end-1)+1
	if !f.raise(&next) { // this comes after the last use of the queue's offsets
		f.restart()
		return nil
	}
	f.mark = next
	res.NextOffset = end
	f.doubles.Share()
	f.c.index.Load().TryAdd(f.q.Key, index.Range{From: first, To: behind}, f.indexed)
	f.handOverInOrder(ctx, recs, first, behind, int64(len(res.Body)))
	f.puller.Advance(res, n)
	return nil
}

// handOverInOrder is handOver for messages whose physical offsets are in f.places; see ordering.
func (f *follower) handOverInOrder(ctx context.Context, recs []store.Record, from, to, bytes int64) {
	places := f.places
	f.order.read(f.lane, f.mark.Offset, places)
	for f.order.spread.Load() && len(recs) > 0 {
		n := f.order.await(ctx, f.lane, places)
		if n == len(recs) {
			break
		}
		next := recs[n].Offset
		f.handOver(recs[:n], from, next, 0) // the last part counts the bytes
		from, recs, places = next, recs[n:], places[n:]
		f.order.read(f.lane, f.mark.Offset, places)
	}
	f.handOver(recs, from, to, bytes)
	f.order.read(f.lane, f.mark.Offset, nil)
}

// readRecord returns the record of m for the sink; ok is false if m is not to be delivered.
func (f *follower) readRecord(ctx context.Context, m *message.Message) (rec store.Record, ok bool, err error) {
	f.c.stats.Read.Add(1)
	st, err := f.decoder.Decode(m)
	f.doubles.Observe(&st, m.QueueOffset, m.StoreTimestamp)
	if err != nil {
		f.c.stats.Unreadable.Add(1)
		f.c.cluster.Log.Warn("a message of RocketMQ cannot be delivered to MQTT clients", "topic", f.q.Name.Topic, "broker", f.q.Name.Broker,
			"queue", f.q.Name.ID, "offset", m.QueueOffset, "err", err)
		return rec, false, nil
	}
	if !st.Ours {
		f.c.stats.Foreign.Add(1)
		f.q.NoteOtherWriters()
	}
	if strings.HasSuffix(st.Record.Topic, "/") && !f.c.trailingSlashes.Load() {
		f.c.trailingSlashes.Store(true)
	}
	second, err := f.doubles.IsSecond(ctx, &st, m.QueueOffset)
	if err != nil {
		return rec, false, err
	}
	if second {
		f.c.stats.Duplicates.Add(1)
		return rec, false, nil
	}
	st.Record.Position = store.Position{Queue: f.q.Key, Offset: f.q.Offsets.Logical(m.QueueOffset)}
	st.Record.Order = orderOf(f.q.Queue, m)
	return st.Record, true, nil
}

// handOver gives the records of [from, to) to the ring and then to the sink.
func (f *follower) handOver(recs []store.Record, from, to, bytes int64) {
	f.recent.add(from, to, recs, bytes, time.Now())
	f.next.Store(to)
	if sink := f.c.tail.sink.Load(); sink != nil && len(recs) > 0 {
		(*sink)(recs)
	}
}

// saveCheckpoint saves where the follower is. It is called once a second, and at the end.
func (f *follower) saveCheckpoint() {
	last := f.q.Offsets.LastRead()
	if last != nil && f.saved.Swap(last) != last {
		f.c.logs.SaveCheckpoint(f.q, *last)
	}
}
