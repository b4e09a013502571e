package consume

import (
	"context"
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

const (
	// maxExamined limits the number of messages that one Read examines.
	maxExamined  = 4096
	lookupWeight = 16 // cost of one index lookup, in examined messages

	// Wanted messages with at most this many unwanted ones between them are fetched in one pull,
	// because an extra pull costs the node and the broker about as much as ten small messages.
	maxUnwanted = 4

	// maxFetches limits the number of concurrent pulls that one Read uses for scattered messages.
	maxFetches = 16
)

// reading is the state of one Read.
type reading struct {
	source *Source
	q      *logical.Log
	query  *store.Query
	recent *tailCache // nil if the queue is not being tailed
	from   int64

	left     int // bytes that may still be returned
	examined int
	pulled   int // payload bytes of the examined messages
	recs     []store.Record
	missed   int64

	// These fields are set lazily by connect, because most reads need no request.
	ctx        context.Context
	cancel     context.CancelFunc
	epoch      int64
	decoder    *codec.Decoder
	duplicates logical.Duplicates
}

// connect prepares r to pull from the broker.
func (r *reading) connect() error {
	if r.ctx != nil {
		return nil
	}
	r.ctx, r.cancel = r.source.cluster.QueryContext()
	r.decoder = r.source.GetDecoder()
	err := r.source.logs.EnsureMapped(r.ctx, r.q, r.from)
	r.epoch = r.q.Offsets.Epoch()
	return err
}

func (r *reading) close() {
	if r.ctx != nil {
		r.cancel()
		r.source.PutDecoder(r.decoder)
		r.duplicates.Share()
	}
}

// checkOffset checks whether the queue was truncated below r.from.
func (r *reading) checkOffset() error {
	if err := r.connect(); err != nil {
		return err
	}
	end, err := r.source.logs.FindEnd(r.ctx, r.q)
	if err != nil || end >= r.from {
		return err
	}
	return r.source.logs.CheckBeyondEnd(r.ctx, r.q, r.from)
}

func (r *reading) isFull() bool { return r.left <= 0 || r.examined >= maxExamined }

// read reads records up to the given logical offset. It uses the index, which may be nil, to skip
// unwanted messages.
func (r *reading) read(x *index.Index, end int64) (recs []store.Record, next, missed int64, err error) {
	next = r.from
	for next < end && !r.isFull() && err == nil {
		step := x.Find(r.q.Key, next, end, r.query)
		needsBackfill := step.Kind == index.Gap && !r.recent.has(next)
		if needsBackfill {
			// A caller that does not wait can deliver what was found so far. Any other would only
			// call again.
			if next > r.from && r.query.Ready != nil {
				break
			}
			err = x.Await(r.q.Key, next, end, r.query)
			continue
		}

		r.examined += lookupWeight
		next, err = r.readStep(next, &step)
		if next < step.End {
			break
		}
	}
	return r.result(next, err)
}

// result returns the records collected so far, and the offset at which to continue. A read error is
// returned only if the read made no progress.
func (r *reading) result(next int64, err error) ([]store.Record, int64, int64, error) {
	switch {
	case errors.Is(err, logical.ErrBeyondEnd) && next == r.from:
		return nil, r.from, 0, r.source.logs.CheckBeyondEnd(r.ctx, r.q, r.from)
	case r.ctx != nil && r.epoch != r.q.Offsets.Epoch():
		return nil, r.from, 0, logical.ErrOffsetsChanged
	case next > r.from:
		err = nil
	}
	return r.recs, next, r.missed, err
}

// fetch is a group of neighboring ranges that are read together.
type fetch struct {
	index.Range
	ranges []index.Range
	puller *logical.Puller // nil until the fetch has started
}

func groupRanges(ranges []index.Range) (all []fetch) {
	for len(ranges) > 0 {
		n := 1
		for n < len(ranges) && ranges[n].From-ranges[n-1].To <= maxUnwanted {
			n++
		}
		all = append(all, fetch{Range: index.Range{From: ranges[0].From, To: ranges[n-1].To}, ranges: ranges[:n]})
		ranges = ranges[n:]
	}
	return all
}

// readStep reads the ranges returned by one index lookup, starting at the given offset. It returns
// the offset at which to continue.
func (r *reading) readStep(next int64, step *index.Step) (int64, error) {
	fetches := groupRanges(step.Ranges)
	for i := range fetches {
		f := &fetches[i]
		if r.isFull() {
			return next, nil
		}
		r.countSkipped(next, f.From)
		var ok bool
		next, ok = r.readRecent(f.Range)
		if !ok {
			if err := r.startFetches(fetches[i:]); err != nil {
				return f.From, err
			}
			var err error
			next, err = r.pull(f, step.Kind == index.Exact)
			if err != nil {
				return next, err
			}
		}
		if next < f.To {
			return next, nil
		}
	}
	r.countSkipped(next, step.End)
	return step.End, nil
}

func (r *reading) countSkipped(from, to int64) {
	if n := r.q.Offsets.Broker(to) - r.q.Offsets.Broker(from); n > 0 {
		r.source.stats.Skipped.Add(n)
	}
}

// readRecent reads a range from the tailer's cache of recent records. ok is false if the cache does
// not reach back that far.
func (r *reading) readRecent(part index.Range) (next int64, ok bool) {
	return r.recent.each(part, func(rec *store.Record) (more bool) {
		if wanted := r.query.Select(rec); wanted != nil {
			r.take(wanted)
		}
		return r.left > 0
	})
}

func (r *reading) take(rec *store.Record) {
	r.recs = append(r.recs, *rec)
	r.left -= len(rec.Payload) + len(rec.Topic) + rec.Addresses.Size()
}

// startFetches starts the first fetch, plus as many others as the result is likely to have room
// for. That estimate needs a message size, so only one fetch is started until a message has been
// read.
func (r *reading) startFetches(fetches []fetch) error {
	if err := r.connect(); err != nil {
		return err
	}

	n := 1
	if len(r.recs) > 0 {
		n = min(maxFetches, 1+r.left/(1+r.pulled/len(r.recs)))
	}

	for i := range fetches[:min(n, len(fetches))] {
		// The caller pulls the first fetch, even if the tailer has cached it in the meantime.
		if f := &fetches[i]; f.puller == nil && (i == 0 || !r.recent.has(f.From)) {
			p := r.source.logs.NewPuller(r.q, r.q.Offsets.Broker(f.From))
			p.Share, p.Limit = true, r.q.Offsets.Broker(f.To)
			p.Start() // now, so that the round trips overlap
			f.puller = &p
		}
	}
	return nil
}

// pull reads the messages of f from RocketMQ, and returns the offset at which to continue. If exact
// is true, the index listed exactly these messages, so they need no check for duplicates.
func (r *reading) pull(f *fetch, exact bool) (next int64, err error) {
	p, ranges := f.puller, f.ranges
	start := p.Next
	missed, err := p.Each(r.ctx, r.decoder, func(m *logical.Message) (more bool, err error) {
		logicalOffset := r.q.Offsets.Logical(m.Offset)
		for len(ranges) > 1 && ranges[0].To <= logicalOffset {
			ranges = ranges[1:]
		}
		r.examined++
		r.pulled += len(m.Record.Payload)
		if logicalOffset >= ranges[0].From {
			err = r.takeIfWanted(m, logicalOffset, exact)
		}
		return !r.isFull(), err
	})
	r.missed += missed
	switch {
	case p.Next >= r.q.Offsets.Broker(f.To):
		return f.To, err
	case p.Next == start:
		return f.From, err
	}
	return max(f.From, r.q.Offsets.LogicalBefore(p.Next)), err
}

func (r *reading) takeIfWanted(m *logical.Message, logicalOffset int64, exact bool) error {
	if !exact {
		r.duplicates.Observe(&m.Decoded, m.Offset, m.StoredAt)
	}
	if !r.source.checkDeliverable(r.q.Queue, m) {
		return nil
	}
	if !m.FromNode {
		r.q.NoteOtherWriters()
	}
	wanted := r.query.Select(&m.Record)
	if wanted == nil {
		return nil
	}
	if !exact {
		if duplicate, err := r.duplicates.IsDuplicate(r.ctx, &m.Decoded, m.Offset); err != nil || duplicate {
			return err
		}
	}
	rec := *wanted
	rec.Position = store.Position{Queue: r.q.Key, Offset: logicalOffset}
	rec.Order = store.Order{Log: r.q.Broker.LogID, LogOffset: m.PhysicalOffset, Time: m.StoredAt}
	r.take(&rec)
	return nil
}
