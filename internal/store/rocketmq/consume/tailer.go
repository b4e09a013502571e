package consume

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// tailer passes the new messages of one queue to the sink. It keeps one long poll in flight, or
// several pulls while it is behind. It keeps its offset while the broker is unavailable.
type tailer struct {
	source *Source
	q      *logical.Log
	order  *ordering
	input  *mergeInput // this queue's input in the ordering
	across *failoverOrder
	recent tailCache
	delay  delay
	next   *atomic.Int64 // see Source.Next

	// Store time at which to start if the queue's end offset could not be fetched, in Unix
	// milliseconds.
	since int64
	// Whether the goroutine has started; guarded by topicTail.mu.
	started bool
	begun   chan struct{} // closed once the start offset is known
	// Closed once the start offset is known or the broker has failed to respond.
	tried     chan struct{}
	triedOnce sync.Once // closes tried
	// End of the queue when the tailer was created; Offset is -1 if unknown.
	end logical.Checkpoint
	// Lowest logical offset at which a new subscription may start.
	floor atomic.Int64
	// Logical offset below which the sink has finished with every message that still exists.
	finished atomic.Int64
	// Last seen broker offset of the queue's first message; -1 if unknown.
	oldest atomic.Int64
	saved  atomic.Pointer[logical.Checkpoint] // the last checkpoint that was saved

	// The remaining fields are used only by the tailer's goroutine.
	puller logical.Puller
	// The point just after the last message read; never beyond Offsets.LastRead.
	checkpoint logical.Checkpoint
	decoder    *codec.Decoder
	duplicates logical.Duplicates
	indexed    []index.Record // index records of the response being processed
	physical   []int64        // physical offsets of the messages being delivered
	// End offsets of other queues that were fetched after those messages; see failoverOrder.
	ends map[*cluster.Queue]int64
}

func (s *Source) newTailer(q *logical.Log, since int64, order *ordering, across *failoverOrder) *tailer {
	f := &tailer{
		source: s, q: q, order: order, input: order.join(q.Queue), next: s.tail.nextOf(q.Queue), since: since,
		end: logical.Checkpoint{Offset: -1}, begun: make(chan struct{}), tried: make(chan struct{}), decoder: s.GetDecoder(),
	}
	f.across, f.ends = across, map[*cluster.Queue]int64{}
	across.join(f.input)
	f.recent.total, f.recent.limit, f.recent.pressure = &s.tail.recent, s.opts.MaxRecentBytes, s.opts.Pressure
	f.puller = s.logs.NewPuller(q, 0)
	f.puller.Overdue = f.input.overdue
	f.duplicates = logical.Duplicates{L: s.logs, Q: q}
	f.oldest.Store(-1)
	return f
}

// hasBegun reports whether the tailer has determined its start offset.
func (f *tailer) hasBegun() bool {
	select {
	case <-f.begun:
		return true
	default:
		return false
	}
}

// fetchEnd sets f.end to the current end of the queue, as reported by its broker.
func (f *tailer) fetchEnd(ctx context.Context) error {
	end, err := f.source.logs.ReadEnd(ctx, f.q)
	if err != nil {
		return err
	}
	cp, err := f.anchorAt(ctx, end)
	if err != nil {
		return err
	}
	f.end = cp
	f.raiseFloor(f.q.Offsets.Logical(end))
	return nil
}

// raiseFloor records that the queue has reached the given logical offset, so that later
// subscriptions do not start below it.
func (f *tailer) raiseFloor(end int64) {
	for was := f.floor.Load(); end > was && !f.floor.CompareAndSwap(was, end); was = f.floor.Load() {
	}
}

// noteUnavailable records that the queue's broker does not respond.
func (f *tailer) noteUnavailable(err error) {
	f.source.tail.noteUnavailable(f.source, f.q.Queue, err)
	f.triedOnce.Do(func() { close(f.tried) })
}

// beginBefore starts the tailer at the given store time, in Unix milliseconds, or at f.since if
// that is earlier.
func (f *tailer) beginBefore(ctx context.Context, since int64) {
	f.since = min(f.since, since)
	if err := f.beginSince(ctx); err != nil { // The tailer's goroutine retries after an error.
		f.noteUnavailable(err)
	}
}

// beginSince starts the tailer at the first message stored at or after f.since, less a margin for
// clock skew.
func (f *tailer) beginSince(ctx context.Context) error {
	if err := f.source.logs.EnsureCurrent(ctx, f.q); err != nil {
		return err
	}
	at, err := f.source.logs.FindByTime(ctx, f.q, f.since-store.ClockSkew)
	if err != nil {
		return err
	}
	cp, err := f.anchorAt(ctx, at)
	if err != nil {
		return err
	}
	f.beginAt(cp)
	return nil
}

// anchorAt returns the checkpoint at a broker offset and records it as read, so that this node will
// detect a later truncation below it.
func (f *tailer) anchorAt(ctx context.Context, offset int64) (logical.Checkpoint, error) {
	f.puller.Epoch = f.q.Offsets.Epoch()
	cp, err := f.source.logs.CheckpointAt(ctx, f.q, offset)
	if err == nil && !f.raise(&cp) {
		err = logical.ErrOffsetsChanged
	}
	return cp, err
}

// beginAt starts the tailer at a checkpoint returned by anchorAt. If the queue has since been
// truncated below the checkpoint, it starts at the truncation point.
func (f *tailer) beginAt(at logical.Checkpoint) {
	f.checkpoint = at
	f.restart()
	f.next.Store(max(f.next.Load(), f.q.Offsets.Logical(f.checkpoint.Offset)))
	close(f.begun)
	f.triedOnce.Do(func() { close(f.tried) })
}

// run tails the queue until ctx is done.
func (f *tailer) run(ctx context.Context) {
	for ctx.Err() == nil {
		var err error
		began := time.Now()
		switch {
		case !f.source.registry.Belongs(f.q.Name.Topic):
			f.pause(ctx)
		case !f.hasBegun():
			err = f.beginSince(ctx)
		default:
			err = f.source.verifyIndex(f.q)
			if err == nil {
				err = f.pollOnce(ctx)
			}
		}
		f.delay.noteAttempt(began, f.checkpoint.Offset, err)
		if err != nil && ctx.Err() == nil {
			f.noteUnavailable(err)
			f.restart()
			syncutil.Sleep(ctx, cluster.RetryDelay)
		}
	}

	f.puller.Discard() // returns the pulls in flight to the budget for read-ahead
	f.recent.tidy(time.Time{})
	f.saveCheckpoint()
}

// pause waits a moment for the topic to belong to MQTT again.
func (f *tailer) pause(ctx context.Context) {
	f.triedOnce.Do(func() { close(f.tried) })
	f.delay.noteEnd(time.Now(), f.checkpoint.Offset) // The unread messages are not late.
	f.puller.Discard()
	syncutil.Sleep(ctx, cluster.RetryDelay)
}

// restart resumes pulling after the last message read. If the queue was truncated below that
// message, it resumes at the truncation point.
func (f *tailer) restart() {
	if last := f.q.Offsets.LastRead(); last != nil && f.checkpoint.Offset > last.Offset {
		f.checkpoint = *last
	}
	f.puller.Epoch = f.q.Offsets.Epoch()
	f.puller.Jump(f.checkpoint.Offset)

	f.order.forgetPhysicalOffsets()
	f.notePending(nil, nil)
}

// raise records that this node has read up to the given checkpoint. It returns false if the queue
// was truncated in the meantime.
func (f *tailer) raise(at *logical.Checkpoint) bool {
	return f.q.Offsets.Raise(at, f.puller.Epoch)
}

// pollOnce waits for one pull response and processes it.
func (f *tailer) pollOnce(ctx context.Context) error {
	res, err := f.puller.Poll(ctx, nil)
	if errors.Is(err, logical.ErrOffsetsChanged) || !f.source.registry.Belongs(f.q.Name.Topic) {
		f.restart()
		return nil
	}
	if err != nil {
		return err
	}
	f.source.tail.noteRecovered(f.source, f.q.Queue)
	f.oldest.Store(res.MinOffset)
	f.delay.noteEnd(time.Now(), res.MaxOffset)
	f.adopt()
	switch outcome, next := res.Outcome(f.puller.Next); outcome {
	case remoting.Messages:
		return f.handleMessages(ctx, &res)
	case remoting.Truncated: // The queue was truncated even though the connection stayed up.
		return f.compare(ctx)
	case remoting.Missing:
		f.skipTo(next)
	case remoting.Unclear:
		syncutil.Sleep(ctx, cluster.RetryDelay/10)
	}
	return nil
}

// adopt applies the truncations that other nodes have recorded in the registry. It skips a
// truncation whose note was read on a newer connection than the last pull response, and leaves it
// for compare to detect.
func (f *tailer) adopt() {
	f.source.logs.AdoptKnown(f.q)
}

// compare checks whether and where the queue was truncated, and resumes reading accordingly.
func (f *tailer) compare(ctx context.Context) error {
	err := f.source.logs.Compare(ctx, f.q)
	if err == nil {
		f.restart()
	}
	return err
}

// skipTo skips the messages below a broker offset, because they no longer exist.
func (f *tailer) skipTo(offset int64) {
	if gone := offset - f.checkpoint.Offset; gone > 0 {
		f.source.stats.Expired.Add(gone)
		f.source.cluster.Log.Warn("RocketMQ deleted messages before this node read them",
			"topic", f.q.Name.Topic, "broker", f.q.Name.Broker, "queue", f.q.Name.ID, "offsets", gone,
			"hint", "raise fileReservedTime on the brokers, or find out why this node fell behind")
		f.checkpoint = logical.Checkpoint{Offset: offset}
		f.raise(&logical.Checkpoint{Offset: offset})
	}
	f.restart()
}

// handleMessages indexes the messages in a pull response and passes them to the sink.
func (f *tailer) handleMessages(ctx context.Context, res *remoting.PullResult) error {
	recs := make([]store.Record, 0, min(max(res.NextOffset-f.checkpoint.Offset, 1), cluster.MaxPullMessages))
	f.physical, f.indexed = f.physical[:0], f.indexed[:0]
	from, n := f.checkpoint.Offset, int64(0)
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
			Offset: f.q.Offsets.Logical(m.QueueOffset), Topic: rec.Topic, Addresses: rec.Addresses,
			Sum: messageSum(m.PhysicalOffset, m.StoreTimestamp),
		})
		if ok {
			recs = append(recs, rec)
			f.physical = append(f.physical, m.PhysicalOffset)
		}
		return err
	})
	if err != nil {
		return err
	}
	if end == from { // The response contains no usable message, so skip its range.
		f.skipTo(res.NextOffset)
		return nil
	}
	next := logical.CheckpointAfter(&last)
	first, to := f.q.Offsets.Logical(from), f.q.Offsets.Logical(end-1)+1
	// This check must come after the last offset translation, to detect a concurrent truncation.
	if !f.raise(&next) {
		f.restart()
		return nil
	}
	f.checkpoint = next
	res.NextOffset = end
	f.duplicates.Share()
	f.source.index.Load().TryAdd(f.q.Key, index.Range{From: first, To: to}, f.indexed)
	f.deliverInOrder(ctx, recs, first, to, int64(len(res.Body)+cap(recs)*int(unsafe.Sizeof(store.Record{}))))
	f.puller.Advance(res, n)
	return nil
}

// deliverInOrder is like deliver, but first waits for older messages in the topic's other queues;
// see ordering and failoverOrder. The physical offsets of recs must be in f.physical.
func (f *tailer) deliverInOrder(ctx context.Context, recs []store.Record, from, to, bytes int64) {
	clear(f.ends)
	for physical := f.physical; len(recs) > 0; {
		f.notePending(recs, physical)
		n := len(recs)
		if f.order.otherWriters.Load() {
			n = f.order.await(ctx, f.input, physical)
		}
		if f.mayHaveFailedOver(&recs[0]) {
			n = f.across.await(ctx, f, recs[:n])
		}
		if n == len(recs) {
			break
		}
		next := recs[n].Offset
		// The size of the whole response is accounted for with the last part.
		f.deliver(recs[:n], from, next, 0)
		from, recs, physical = next, recs[n:], physical[n:]
	}
	f.deliver(recs, from, to, bytes)
	f.notePending(nil, nil)
}

// notePending shows the topic's other tailers which records this one has read but not delivered.
func (f *tailer) notePending(recs []store.Record, physical []int64) {
	f.order.read(f.input, f.checkpoint.Offset, physical)
	f.across.advance(f, recs)
	if len(recs) == 0 {
		f.noteFinished()
	}
}

// readRecord converts m into a record for the sink. ok is false if m must not be delivered.
func (f *tailer) readRecord(ctx context.Context, m *message.Message) (rec store.Record, ok bool, err error) {
	f.source.stats.Read.Add(1)
	st, err := f.decoder.Decode(m)
	f.duplicates.Observe(&st, m.QueueOffset, m.StoreTimestamp)
	if err != nil {
		f.source.stats.Unreadable.Add(1)
		f.source.logUndeliverable(f.q.Queue, m.QueueOffset, err)
		return rec, false, nil
	}
	if !st.FromNode {
		f.source.stats.Foreign.Add(1)
		f.q.NoteOtherWriters()
	} else if f.q.IsMisplaced(st.Record.Topic) {
		f.across.misplacedAt.Store(f.source.now())
	}
	if strings.HasSuffix(st.Record.Topic, "/") && !f.source.trailingSlashes.Load() {
		f.source.trailingSlashes.Store(true)
	}
	duplicate, err := f.duplicates.IsDuplicate(ctx, &st, m.QueueOffset)
	if err != nil {
		return rec, false, err
	}
	if duplicate {
		f.source.stats.Duplicates.Add(1)
		return rec, false, nil
	}
	st.Record.Position = store.Position{Queue: f.q.Key, Offset: f.q.Offsets.Logical(m.QueueOffset)}
	st.Record.Order = orderOf(f.q.Queue, m)
	return st.Record, true, nil
}

// deliver adds the records for the logical offsets [from, to) to the cache, and then passes them to
// the sink.
func (f *tailer) deliver(recs []store.Record, from, to, bytes int64) {
	f.recent.add(from, to, recs, bytes, time.Now())
	f.next.Store(to)
	if sink := f.source.tail.sink.Load(); sink != nil && len(recs) > 0 {
		(*sink)(recs)
	}
}

// saveCheckpoint saves the tailer's progress. It is called once per second and when the tailer
// stops.
func (f *tailer) saveCheckpoint() {
	last := f.q.Offsets.LastRead()
	if last != nil && f.saved.Swap(last) != last {
		f.source.logs.SaveCheckpoint(f.q, *last)
	}
}
