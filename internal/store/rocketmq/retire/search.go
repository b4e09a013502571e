package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

const (
	readBytes    = 16 << 10 // small, because the first pending message settles the question
	stallTimeout = 10 * time.Second
	// maxStarts limits the cached lookups of an offset by time. At the limit, all are dropped.
	maxStarts = 1 << 16
)

var errEnough = errors.New("found enough waiters")

// search reads the message queues of a retiring broker on behalf of their recipients. After its
// first error it finds nothing, and finish returns that error.
type search struct {
	*Retirer
	ctx     context.Context
	events  *store.Events
	now     int64 // Unix milliseconds
	holds   map[store.Queue]*heldQueue
	byTopic map[string][]*heldQueue // omits the empty queues
	watched map[string]bool         // by topic
	starts  map[startKey]int64

	// hasBodies is true if imported messages on other brokers may refer to contents on this one.
	hasBodies  bool
	queuesQoS0 bool
	waiters    []Waiter
	err        error
}

type startKey struct {
	queue  store.Queue
	second int64
}

func (r *Retirer) newSearch(ctx context.Context, held []heldQueue) *search {
	s := &search{
		Retirer: r, ctx: ctx, events: r.events.Load(), now: r.Clock().UnixMilli(), queuesQoS0: r.QueuesQoS0(),
		holds: map[store.Queue]*heldQueue{}, byTopic: map[string][]*heldQueue{}, watched: map[string]bool{}, starts: map[startKey]int64{},
	}
	for _, q := range held {
		s.holds[q.Key] = &q
		if q.end > 0 {
			s.byTopic[q.Name.Topic] = append(s.byTopic[q.Name.Topic], &q)
		}
	}
	return s
}

func (s *search) fail(err error) { s.err = cmp.Or(s.err, err, s.ctx.Err()) }

// add adds w if it has something on the broker.
func (s *search) add(w Waiter) {
	s.fail(nil)
	if s.err != nil || w.Has == "" {
		return
	}
	// Answers must fit into a RocketMQ message, and a client ID can have 65,535 bytes.
	w.Name = fmt.Sprintf("%.1024s", w.Name)
	if !slices.Contains(s.waiters, w) {
		s.waiters = append(s.waiters, w)
	}
	if len(s.waiters) == MaxWaiters {
		s.fail(errEnough)
	}
}

func (s *search) finish() ([]Waiter, error) {
	for name := range s.watched {
		s.Source.Unwatch(name)
	}
	if errors.Is(s.err, errEnough) {
		return s.waiters, nil
	}
	return s.waiters, s.err
}

// queuesOf returns the queues that a subscription reads. A session looks for p2p messages in every
// queue in which it has a position.
func (s *search) queuesOf(filter string, cursor []store.Position) (queues []*heldQueue) {
	for _, name := range s.Registry.TopicsOf(filter) {
		queues = append(queues, s.byTopic[name]...)
	}
	for _, at := range cursor {
		if filter == store.P2P && s.holds[at.Queue] != nil && !slices.Contains(queues, s.holds[at.Queue]) {
			queues = append(queues, s.holds[at.Queue])
		}
	}
	return queues
}

// startOf returns the highest of a reader's positions in q. Without any, the reader starts at the
// given time, in Unix milliseconds.
func (s *search) startOf(q *heldQueue, since int64, positions ...[]store.Position) int64 {
	from := int64(-1)
	for _, list := range positions {
		if i := slices.IndexFunc(list, func(at store.Position) bool { return at.Queue == q.Key }); i >= 0 {
			from = max(from, list[i].Offset)
		}
	}
	if from >= 0 || s.err != nil {
		return from
	}
	key := startKey{q.Key, (since - store.ClockSkew) / 1000}
	from, known := s.starts[key]
	if !known {
		var err error
		from, err = s.Source.At(q.Key, key.second*1000)
		s.fail(err)
		if len(s.starts) == maxStarts {
			clear(s.starts)
		}
		s.starts[key] = from
	}
	return from
}

// hasMessage reports whether q has a wanted message at or after an offset. wants may be nil. An
// incomplete scan fails the search, so that the broker is never retired on a guess.
func (s *search) hasMessage(q *heldQueue, from int64, query *store.Query, wants func(*store.Record) bool) bool {
	if from >= q.end || s.err != nil || len(query.Filters) == 0 {
		return false
	}
	s.watch(q.Name.Topic)
	if s.err != nil {
		return false
	}

	scan := store.Scan{
		Log: s.Source, Query: query, From: store.Position{Queue: q.Key, Offset: from}, To: q.end,
		PageBytes: readBytes, StallTimeout: stallTimeout,
	}
	for rec, err := range scan.Records(s.ctx) {
		switch {
		case errors.Is(err, store.ErrStalled):
			s.fail(fmt.Errorf("this node has not read %s to its end", q.Name))
		case err != nil:
			s.fail(err)
		case rec.MayWait() && (rec.Expires == 0 || rec.Expires >= s.now) && (wants == nil || wants(rec)):
			return true
		}
	}
	return false
}

// watch has a topic tailed, without which its reads cannot use the topic index.
func (s *search) watch(name string) {
	if s.watched[name] {
		return
	}
	_, err := s.Source.Watch(name)
	s.fail(err)
	if err == nil {
		s.watched[name] = true
	}
}

// needsMessage reports whether the message at a position could not be resent without the broker.
func (s *search) needsMessage(at store.Position) bool {
	if s.err != nil || (s.holds[at.Queue] == nil && !s.hasBodies) {
		return false
	}
	if _, isRetained := s.Retained.GetRetained(at); isRetained {
		return false
	}
	rec, err := s.Source.Get(at)
	if errors.Is(err, store.ErrExpired) || (s.holds[at.Queue] == nil && s.Cluster.IsGone(at.Queue, err)) {
		return false
	}
	s.fail(err)
	return s.holds[at.Queue] != nil || (store.IsReservedTopic(rec.Topic) && s.holds[carrier.ContentAt(&rec).Queue] != nil)
}

// holdsAttempt reports whether the broker has stored the message of an intent. Without the broker,
// the client's resend would be stored a second time.
func (s *search) holdsAttempt(r store.Intent) bool {
	if s.err != nil || s.holds[r.At.Queue] == nil {
		return false
	}
	_, found, err := s.Logs.FindKey(s.ctx, r.At, r.Since, r.Key)
	s.fail(err)
	return found
}
