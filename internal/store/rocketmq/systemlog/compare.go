package systemlog

import (
	"context"
	"encoding/json"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// bookmark is the checkpoint that the view stores for the Reader. Its Offset is one of the view.
type bookmark struct {
	logical.Checkpoint
	Seal  string `json:"Seal,omitempty"`  // segment.key
	Start string `json:"Start,omitempty"` // starts.text
}

// compare checks that the queue still contains what was read from it, and fetches its end offset.
// It runs when reading starts and after every reconnect. A truncated queue is read again from its
// beginning.
func (r *Reader) compare(ctx context.Context) error {
	if v, ok := r.log.view.(LookAheadView); ok {
		if err := v.CancelLookAhead(r.q.Number); err != nil {
			return &viewError{err}
		}
	}
	known := r.loadCheckpoint()
	r.jump()
	compareSegment := r.compareCheckpoint
	if r.segment != r.chain.last() {
		compareSegment = r.compareSealed
	}
	end, err := compareSegment(ctx, known)
	if err != nil {
		return err
	}
	r.segment.noteUnsealed(r.pull.Next)
	r.end, r.endFetchedAt = end, time.Now()
	if err := r.seek(end); err != nil {
		return err
	}
	r.compared = true
	// Clear the error now, because the next response arrives only when something is written.
	r.setReadErr(nil)
	r.publishEnd()
	return nil
}

// compareCheckpoint compares the segment that contains the checkpoint, and returns its end.
func (r *Reader) compareCheckpoint(ctx context.Context, known bool) (end int64, err error) {
	s, at := r.segment, r.checkpoint
	at.Offset -= s.base
	if at.Offset == 0 {
		at = logical.Checkpoint{} // The last message read, if any, is the previous segment's seal.
	}
	c, err := r.log.opts.Logs.CompareCheckpoint(ctx, s.Log, &at)
	if err != nil {
		return 0, err
	}
	r.generation = c.Generation
	r.q.starts.noteFirst(s.base + c.First)
	isIncomplete, err := r.recheckStart(ctx)
	if err != nil {
		return 0, err
	}

	switch {
	case c.Truncated >= 0:
		s.unsealed.Store(min(s.unsealed.Load(), c.Truncated))
		if known || s.index == 0 { // Otherwise the offset may be from beyond a seal.
			r.log.opts.Truncated(s.Queue, at.Offset-c.Truncated)
		}
		err = r.startOver(ctx, s, c.First, false)
	case at.Offset < c.First:
		err = r.startOver(ctx, s, c.First, true)
	// The checkpoint cannot be verified if it identifies no message, or if its message has been
	// deleted and later messages exist. Read the queue again from its beginning. Any records that
	// are in the view but not in the queue are then rewritten.
	case !known, isIncomplete, at.Offset == c.First && 0 < c.First && c.First < c.End:
		err = r.startOver(ctx, s, c.First, false)
	}
	return s.base + c.End, err
}

// compareSealed replaces compareCheckpoint if the queue has moved since the checkpoint. The reader
// continues if it can reach the seal, and otherwise starts over in a later segment.
func (r *Reader) compareSealed(ctx context.Context, known bool) (end int64, err error) {
	s, last := r.segment, r.chain.last()
	newest, err := r.log.opts.Logs.CompareCheckpoint(ctx, last.Log, &logical.Checkpoint{})
	if err != nil {
		return 0, err
	}
	end = last.base + newest.End
	isIncomplete, err := r.recheckStart(ctx)
	if err != nil {
		return 0, err
	}

	obsolete := r.chain.isObsolete(s)
	if obsolete && (r.checkpoint.Time == 0 || !s.Broker.Listed.Load()) {
		return end, r.startOver(ctx, last, newest.First, true)
	}
	switch c, intact, err := r.compareSeal(ctx, s); {
	case intact:
		_, err = r.compareCheckpoint(ctx, known && !isIncomplete)
		return end, err
	case obsolete && ctx.Err() == nil, err == nil && c.Truncated < 0:
		return end, r.startOver(ctx, last, newest.First, true)
	case err != nil:
		return 0, err
	default:
		r.log.opts.Truncated(s.Queue, r.chain.sealOf(s).Offset+1-c.Truncated)
		return end, r.startOver(ctx, last, newest.First, false)
	}
}

// compareSeal reports whether the broker of s still has the seal that the chain names.
func (r *Reader) compareSeal(ctx context.Context, s *segment) (c logical.Comparison, intact bool, err error) {
	m := r.chain.sealOf(s)
	c, err = r.log.opts.Logs.CompareCheckpoint(ctx, s.Log, &logical.Checkpoint{Offset: m.Offset + 1, Time: m.Time, Key: m.Key})
	return c, err == nil && c.Truncated < 0 && c.First <= m.Offset, err
}

// startOver rebuilds the view from the first broker offset of s, or from the earlier segments that
// are still needed and lead to it without a gap. A starting point that the view has passed will
// also do, because its proof shows that nothing before it has changed.
func (r *Reader) startOver(ctx context.Context, s *segment, first int64, gap bool) error {
	if from := r.q.starts.current.offset; s.base+first < from && from <= r.checkpoint.Offset {
		return r.rebuild(from, gap)
	}

	for first == 0 && s.index > registry.FirstNeeded(r.chain.moves) {
		previous := r.chain.segments[s.index-1]
		c, intact, err := r.compareSeal(ctx, previous)
		if err != nil {
			return err
		}
		if !intact {
			break
		}
		s, first = previous, c.First
	}
	return r.rebuild(r.chain.offsetOf(s, first), gap)
}

// loadCheckpoint sets r.checkpoint to the view's progress. It reports whether the checkpoint
// identifies the last message read, without which a truncation cannot be detected.
func (r *Reader) loadCheckpoint() (known bool) {
	next, stored := r.log.view.Next(r.q.Number)
	var n bookmark
	if err := json.Unmarshal(stored, &n); err != nil || n.Offset != next || n.Time == 0 || n.Seal != r.chain.at(next).key {
		n.Checkpoint = logical.Checkpoint{Offset: next}
	}
	if r.q.starts.current.offset == 0 {
		r.q.starts.set(parseStart(n.Start))
	}
	r.checkpoint = n.Checkpoint
	return r.checkpoint.Time != 0 || next == 0
}
