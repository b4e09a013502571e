package share

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A group's backlog can hold millions of messages, and is counted every few seconds. The count is
// therefore kept in chunks, each of which covers a range of one queue. An update reads the new
// messages, and reads a chunk again only if a cursor has moved within it, or if one of its messages
// has expired or was deleted.

const (
	// chunkWeight is the cost of reading a chunk again. A message weighs 1, and 1 more per KiB.
	chunkWeight = 1024
	// chunkPairs limits the chunks of a queue to about twice this number, by making them heavier.
	chunkPairs = 512
	// deletionInterval is how often a count checks that the store still has its oldest messages.
	deletionInterval = 30 * time.Second
)

var errNoProgress = errors.New("the store has no progress of the group")

// Lag describes the messages that wait for a group.
type Lag struct {
	// Messages counts the unsent messages that have not expired, and the unacknowledged ones.
	Messages int64
	// Newest is when the latest unsent message was stored, in Unix milliseconds, or 0.
	Newest int64
}

// Backlog is what Groups.Count remembers about one group. The zero value is ready to use.
type Backlog struct {
	since  int64 // the store.Share.Since that the queues refer to
	queues map[store.Queue]*queueBacklog
}

// queueBacklog is the count of one queue.
type queueBacklog struct {
	start   *store.Position // where a unit without a cursor begins, once that has been looked up
	cursors unitOffsets
	skipped map[int64]bool // the messages beyond the cursors that have been sent nonetheless
	chunks  []chunk        // adjacent, and beginning at the lowest cursor
	checked time.Time      // see deletionInterval
}

// unitOffsets holds the cursors of the units by offset, and then those of the units by topic.
type unitOffsets [2 * store.ShareUnits]int64

func (o *unitOffsets) lowest() int64 {
	return max(slices.Min(o[:store.ShareUnits]), slices.Min(o[store.ShareUnits:]))
}

// chunk counts the unsent messages in a range of offsets.
type chunk struct {
	from, to            int64
	weight              int64
	messages            int64
	first               int64 // the offset of the first counted message
	newest, firstExpiry int64 // in Unix milliseconds, or 0
	isStale             bool  // the range has to be read
}

func (c *chunk) extend(next *chunk) {
	if c.messages == 0 {
		c.first = next.first
	}
	c.to, c.weight, c.messages, c.newest = next.to, c.weight+next.weight, c.messages+next.messages, max(c.newest, next.newest)
	c.firstExpiry = min(cmp.Or(c.firstExpiry, next.firstExpiry), cmp.Or(next.firstExpiry, c.firstExpiry))
}

func (c *chunk) invalidate() { *c = chunk{from: c.from, to: c.to, weight: c.weight, isStale: true} }

// Count returns the lag of the named group on all nodes together, whether or not it has connected
// members. After an error the lag is incomplete, and the next call with the same b continues the
// count. Count may block on the network, and makes this node consume the group's topics for a
// while. Calls with the same b must not overlap.
func (gs *Groups) Count(ctx context.Context, name string, b *Backlog) (Lag, error) {
	_, filter, _, err := topic.ParseShare(name)
	if err != nil {
		return Lag{}, err
	}
	log := gs.opts.Store
	ends, watchErr := log.Watch(filter)
	if watchErr == nil {
		defer log.Unwatch(filter)
	}
	whole, err := gs.Progress(name)
	if err != nil || whole == nil {
		return Lag{}, cmp.Or(err, errNoProgress)
	}

	c := counting{log: log, whole: whole, now: gs.opts.Now(), unacknowledged: map[store.Position]bool{}}
	c.query = &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
	for _, at := range whole.Redo {
		c.unacknowledged[at] = true
	}

	b.setQueues(whole, log.Queues(filter))
	lag := Lag{Messages: int64(len(c.unacknowledged))}
	for queue, q := range b.queues {
		failure := cmp.Or(c.move(ctx, queue, q), watchErr)
		if failure == nil {
			// If its end is unknown, only a read shows whether the queue is unavailable or gone.
			failure = c.update(ctx, queue, q, cursor.OffsetIn(ends, queue, store.ReadableEnd))
		}
		err = errors.Join(err, failure)
		q.addTo(&lag)
	}
	return lag, cmp.Or(watchErr, err)
}

// setQueues makes b cover the known queues, and those in which the group has a cursor.
func (b *Backlog) setQueues(whole *store.Share, known []store.Queue) {
	old := b.queues
	if b.since != whole.Since { // the group was rewound or created anew
		old = nil
	}
	b.since, b.queues = whole.Since, map[store.Queue]*queueBacklog{}
	add := func(queue store.Queue) {
		if b.queues[queue] == nil {
			b.queues[queue] = cmp.Or(old[queue], new(queueBacklog))
		}
	}
	for _, queue := range known {
		add(queue)
	}
	for _, unit := range whole.At {
		for _, at := range unit {
			add(at.Queue)
		}
	}
}

func (q *queueBacklog) addTo(lag *Lag) {
	for i := range q.chunks {
		lag.Messages, lag.Newest = lag.Messages+q.chunks[i].messages, max(lag.Newest, q.chunks[i].newest)
	}
}

// counting is the state of one call to Count.
type counting struct {
	log            store.Log
	query          *store.Query
	whole          *store.Share
	unacknowledged map[store.Position]bool
	now            time.Time
}

// cursorsIn returns the group's cursors in a queue.
func (c *counting) cursorsIn(ctx context.Context, queue store.Queue, q *queueBacklog) (all unitOffsets, err error) {
	for u, unit := range c.whole.At {
		all[store.ShareUnits+u] = cursor.OffsetIn(c.whole.Order.ByTopic.Of(u), queue, 0)
		if cursor.Has(unit, queue) {
			all[u] = cursor.OffsetIn(unit, queue, 0)
			continue
		}

		if q.start == nil {
			if ctx.Err() != nil {
				return all, ctx.Err()
			}
			start, err := cursor.Locate(c.log, cursor.Cursor{Queue: queue, Since: c.whole.Since})
			if err != nil {
				return all, err
			}
			q.start = &start
		}
		all[u] = q.start.Offset
	}
	return all, nil
}

// move applies the group's progress to the chunks of a queue.
func (c *counting) move(ctx context.Context, queue store.Queue, q *queueBacklog) error {
	cursors, err := c.cursorsIn(ctx, queue, q)
	if err != nil {
		return err
	}
	lowest := cursors.lowest()
	q.chunks = slices.DeleteFunc(q.chunks, func(ch chunk) bool { return ch.to <= lowest })
	switch {
	case len(q.chunks) == 0:
		q.chunks, q.checked = []chunk{{from: lowest, to: lowest}}, c.now
	case lowest < q.chunks[0].from:
		q.chunks = slices.Insert(q.chunks, 0, chunk{from: lowest, to: q.chunks[0].from, isStale: true})
	}
	for i, now := range cursors {
		q.invalidate(min(q.cursors[i], now), max(q.cursors[i], now))
	}
	q.chunks[0].from = lowest

	// A QoS 2 delivery that has started belongs to a member's session [MQTT-4.8.2-4].
	skipped := map[int64]bool{}
	for _, sent := range [][]store.Position{c.whole.Redo, c.whole.QoS2Started} {
		for _, at := range sent {
			if at.Queue == queue && at.Offset >= lowest {
				skipped[at.Offset] = true
			}
		}
	}
	for _, either := range []map[int64]bool{skipped, q.skipped} {
		for offset := range either {
			if skipped[offset] != q.skipped[offset] {
				q.invalidate(offset, offset+1)
			}
		}
	}
	q.cursors, q.skipped = cursors, skipped
	return nil
}

// invalidate discards the counts of the chunks that overlap a range.
func (q *queueBacklog) invalidate(from, to int64) {
	i, _ := slices.BinarySearchFunc(q.chunks, from+1, func(ch chunk, end int64) int { return cmp.Compare(ch.to, end) })
	for ; from < to && i < len(q.chunks) && q.chunks[i].from < to; i++ {
		q.chunks[i].invalidate()
	}
}

// update reads the new messages of a queue, and then its stale chunks. In that order, messages that
// keep expiring cannot hold up the rest of the count.
func (c *counting) update(ctx context.Context, queue store.Queue, q *queueBacklog, end int64) error {
	checkErr := c.checkDeletions(ctx, queue, q)
	added, err := c.read(ctx, queue, q, q.chunks[len(q.chunks)-1].to, end)

	var chunks []chunk
	for _, ch := range q.chunks {
		ch.isStale = ch.isStale || (ch.firstExpiry != 0 && ch.firstExpiry < c.now.UnixMilli())
		if ch.isStale && err == nil {
			var parts []chunk
			parts, err = c.read(ctx, queue, q, ch.from, ch.to)
			for _, part := range parts {
				ch.from, ch.messages = part.to, max(ch.messages-part.messages, 0)
			}
			chunks = append(chunks, parts...)
			if err == nil {
				continue
			}
		}
		chunks = append(chunks, ch)
	}
	q.chunks = compact(append(chunks, added...))
	return cmp.Or(err, checkErr)
}

// checkDeletions invalidates the chunks whose messages the store has deleted, which it does oldest
// first.
func (c *counting) checkDeletions(ctx context.Context, queue store.Queue, q *queueBacklog) error {
	i := slices.IndexFunc(q.chunks, func(ch chunk) bool { return ch.messages > 0 && !ch.isStale })
	if i < 0 || c.now.Sub(q.checked).Abs() < deletionInterval {
		return nil
	}
	first, kept := q.chunks[i].first, q.chunks[len(q.chunks)-1].to
	scan := store.Scan{Log: c.log, Query: c.query, From: store.Position{Queue: queue, Offset: first}, To: store.ReadableEnd, PageBytes: 1}
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return err
		}
		kept = rec.Offset
		break
	}
	q.invalidate(first, kept)
	q.checked = c.now
	return nil
}

// read counts the unsent messages in a range. It returns at least one chunk, and the last one ends
// where the scan did.
func (c *counting) read(ctx context.Context, queue store.Queue, q *queueBacklog, from, to int64) (all []chunk, err error) {
	scan := store.Scan{Log: c.log, Query: c.query, From: store.Position{Queue: queue, Offset: from}, To: to}
	last := chunk{from: from, to: from}
	for rec, failure := range scan.Records(ctx) {
		if failure != nil {
			err = failure
			break
		}
		if last.weight >= chunkWeight {
			all, last = append(all, last), chunk{from: last.to}
		}

		one := chunk{to: rec.Offset + 1, weight: 1 + int64(len(rec.Payload))>>10}
		isSent := rec.Offset < q.cursors[store.UnitOf(rec.Position)] || q.skipped[rec.Offset] || c.whole.HasDispatched(rec)
		if rec.MayWait() && !isSent && (rec.Expires == 0 || c.now.UnixMilli() <= rec.Expires) {
			one.messages, one.first, one.newest, one.firstExpiry = 1, rec.Offset, rec.Order.Time, rec.Expires
		}
		last.extend(&one)
	}
	last.to = max(last.to, scan.From.Offset)
	return append(all, last), err
}

// compact joins light chunks. There must be at least one.
func compact(chunks []chunk) []chunk {
	var total int64
	for i := range chunks {
		total += chunks[i].weight
	}
	limit, joined := max(chunkWeight, total/chunkPairs), chunks[:1]
	for _, ch := range chunks[1:] {
		switch last := &joined[len(joined)-1]; {
		case ch.from == ch.to:
		case last.isStale == ch.isStale && last.weight+ch.weight <= limit:
			last.extend(&ch)
		default:
			joined = append(joined, ch)
		}
	}
	return joined
}
