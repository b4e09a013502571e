package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ErrRewindTime means that the time of a rewind is malformed or in the future.
var ErrRewindTime = errors.New("want now, beginning, a duration such as 90m or 2d, or an RFC 3339 time in the past")

// rewindTarget maps the time of a rewind to positions in the log.
type rewindTarget struct {
	log   store.Log
	since int64 // Unix milliseconds, and never 0, which a cursor takes for "no time"
	atEnd bool  // skip all stored messages, whatever the clocks of RocketMQ's brokers show

	offsets  map[store.Queue]int64
	byFilter map[string][]store.Position
	renewed  map[store.Position]bool // the carriers in flight whose messages are older
}

func (m *Manager) newRewindTarget(to string) (*rewindTarget, error) {
	now := m.opts.Now()
	since, ok := m.parseSince(to, now)
	if to == "now" {
		since, ok = now.UnixMilli(), true
	}
	if !ok || since > now.UnixMilli()+store.ClockSkew {
		return nil, ErrRewindTime
	}
	return &rewindTarget{
		log: m.opts.Store, since: max(min(since, now.UnixMilli()), 1), atEnd: since >= now.UnixMilli(),
		offsets: map[store.Queue]int64{}, byFilter: map[string][]store.Position{},
	}, nil
}

// wallTime returns the time that is reported to the operator.
func (t *rewindTarget) wallTime(clock *store.Clock) time.Time {
	if t.since == 1 { // the beginning is the same on every clock
		return time.UnixMilli(1)
	}
	return clock.ToWall(t.since)
}

// discoverQueues makes the store look up the unknown queues in which s has a position. The client's
// node may have a newer route than this one, and a position that locate misses would not move.
func (t *rewindTarget) discoverQueues(s *store.Session) {
	known := map[store.Queue]bool{}
	for _, q := range t.log.Queues("#") {
		known[q] = true
	}

	positions := slices.Clone(s.Cursor)
	for sub := range s.Filters() {
		positions = append(positions, sub.Start...)
	}
	for _, p := range positions {
		if !known[p.Queue] {
			known[p.Queue] = true
			_, _ = t.log.At(p.Queue, t.since) // locate decides whether an unavailable queue matters
		}
	}
}

// locate adds the filters to byFilter. It fails if any of their queues is unavailable, because the
// rewind would be incomplete.
func (t *rewindTarget) locate(ctx context.Context, filters []string) error {
	// With "#", a search ends at the first recent message, however rare the matching ones are.
	query := &store.Query{Filters: []string{"#"}, Match: func(string) bool { return true }}
	for _, filter := range filters {
		if filter[0] == '$' && filter != store.P2P {
			query.Filters = append(query.Filters, filter)
		}
	}
	for _, filter := range filters {
		if !t.isLocated(filter) {
			if err := t.locateFilter(ctx, filter, query); err != nil {
				return err
			}
		}
	}
	return nil
}

// isLocated reports whether byFilter has a position in each known queue of a filter.
func (t *rewindTarget) isLocated(filter string) bool {
	positions, found := t.byFilter[filter]
	return found && !slices.ContainsFunc(t.log.Queues(filter), func(q store.Queue) bool { return !cursor.Has(positions, q) })
}

func (t *rewindTarget) locateFilter(ctx context.Context, filter string, query *store.Query) error {
	// The first watch discovers the queues. They are listed before the second one, because a topic
	// that is created during a watch has no position, although it is available.
	if _, err := t.log.Watch(filter); err != nil {
		return err
	}
	defer t.log.Unwatch(filter)
	queues := t.log.Queues(filter)
	ends, err := t.log.Watch(filter)
	if err != nil {
		return err
	}
	t.log.Unwatch(filter)
	if cursor.AnyUnavailable(t.log, queues, ends) {
		return fmt.Errorf("%w: a queue of %q does not respond", store.ErrUnavailable, filter)
	}
	var positions []store.Position
	for _, end := range ends {
		offset, known := t.offsets[end.Queue]
		if !known {
			offset, err = t.search(ctx, end, query)
			if err != nil {
				return err
			}
			t.offsets[end.Queue] = offset
		}
		positions = append(positions, store.Position{Queue: end.Queue, Offset: offset})
	}
	t.byFilter[filter] = positions
	return nil
}

// search returns the offset of the first message in a queue that is not older than the target.
// Log.At may be early, which would deliver the very commands that the operator wants to skip.
func (t *rewindTarget) search(ctx context.Context, end store.Position, query *store.Query) (int64, error) {
	if t.atEnd {
		return end.Offset, nil
	}
	offset, err := t.log.At(end.Queue, t.since)
	if err != nil {
		return 0, err
	}

	scan := store.Scan{Log: t.log, Query: query, From: store.Position{Queue: end.Queue, Offset: offset}, To: end.Offset}
	for rec, err := range scan.Records(ctx) {
		switch {
		// The end of an idle queue may have been lost, which must not prevent every rewind. Only
		// the messages that are known to be older are skipped.
		case errors.Is(err, store.ErrStalled):
			return scan.From.Offset, nil
		case err != nil:
			return 0, err
		case rec.Order.Time >= t.since:
			return rec.Offset, nil
		}
	}
	return end.Offset, nil
}

// skips reports whether the message at p is older than the target.
func (t *rewindTarget) skips(p store.Position) bool {
	offset, known := t.offsets[p.Queue]
	return (known && p.Offset < offset) || t.renewed[p]
}
