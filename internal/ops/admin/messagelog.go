package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	logSearchTime    = time.Second
	firstLogSpan     = 256 // the number of offsets that a backward search examines first
	parallelSearches = 8
)

// LoggedPage is one page of the messages in the log.
type LoggedPage struct {
	Messages   []Seen `json:"messages" doc:"The messages, newest first. A standalone broker logs QoS 0 only with queueQos0."`
	Next       string `json:"next,omitempty" doc:"Pass this as before to get older messages. Absent once the start of the log has been reached."`
	Incomplete bool   `json:"incomplete,omitempty" doc:"True if the search ran out of time or part of the log was unavailable. Continuing with next finds the remaining messages, which may be newer than some on this page."`
}

// Logged returns the newest messages in the log whose topics match filter. before is "" or the Next
// of the previous page.
func (a *Admin) Logged(filter, before string, limit int) (*LoggedPage, error) {
	if err := checkFilter(filter); err != nil {
		return nil, err
	}
	if err := store.CheckTopic(a.opts.Store, filter); err != nil {
		return nil, storeError(err)
	}
	ends, err := a.opts.Store.Watch(filter)
	if err != nil {
		return nil, storeError(err)
	}
	defer a.opts.Store.Unwatch(filter)
	// A queue that has been unavailable since it was first watched has no end to search from.
	omitsQueue := cursor.AnyUnavailable(a.opts.Store, a.opts.Store.Queues(filter), ends)
	if before != "" {
		ends, err = a.decodeCursor(filter, before)
		if err != nil {
			return nil, err
		}
	}
	found, older, incomplete := a.searchLog(filter, ends, min(max(limit, 1), maxWatchedMessages))
	p := &LoggedPage{Messages: []Seen{}, Next: encodeCursor(older), Incomplete: incomplete || omitsQueue}
	for _, m := range slices.Backward(found) {
		p.Messages = append(p.Messages, m.seen)
	}
	return p, nil
}

// encodeCursor encodes the positions below which a search continues.
func encodeCursor(ends []store.Position) string {
	var b []byte
	for _, end := range ends {
		if end.Offset > 0 {
			b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(end.Queue)), uint64(end.Offset))
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// decodeCursor reverses encodeCursor. Each queue must belong to filter, and occur only once.
func (a *Admin) decodeCursor(filter, text string) (ends []store.Position, err error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	queues := slices.Clone(a.opts.Store.Queues(filter))
	for err == nil && len(b) > 0 {
		queue, n := binary.Uvarint(b)
		offset, m := binary.Uvarint(b[max(n, 0):])
		i := slices.Index(queues, store.Queue(queue))
		if n <= 0 || m <= 0 || i < 0 {
			break
		}
		ends = append(ends, store.Position{Queue: queues[i], Offset: int64(min(offset, uint64(a.opts.Store.Next(queues[i]))))})
		b, queues = b[n+m:], slices.Delete(queues, i, i+1)
	}
	if err != nil || len(b) > 0 {
		return nil, errBadCursor("before")
	}
	return ends, nil
}

// logged is a message from the log.
type logged struct {
	at   store.Position
	time int64 // for merging queues; never decreases within a queue
	seen Seen
}

// searchLog returns the last messages below the given ends, oldest first, and the positions below
// which the remaining messages are.
func (a *Admin) searchLog(filter string, ends []store.Position, limit int) (found []logged, older []store.Position, incomplete bool) {
	ctx, cancel := context.WithTimeout(context.Background(), logSearchTime)
	defer cancel()
	older = slices.Clone(ends)
	var (
		mu      sync.Mutex
		running sync.WaitGroup
	)
	slots := make(chan struct{}, parallelSearches)
	for i, end := range ends {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			s := a.newLogSearch(filter, end, limit)
			err := s.run(ctx)
			mu.Lock()
			defer mu.Unlock()
			older[i].Offset, incomplete = s.end.Offset, incomplete || err != nil
			found = append(found, s.found...)
			slices.SortStableFunc(found, func(a, b logged) int { return cmp.Compare(a.time, b.time) })
			surplus := max(0, len(found)-limit)
			for _, m := range found[:surplus] {
				leaveForNextPage(older, m.at)
			}
			found = slices.Delete(found, 0, surplus)
		})
	}
	running.Wait()
	return found, older, incomplete
}

// leaveForNextPage moves a cursor so that the next page includes the message at the given position.
func leaveForNextPage(ends []store.Position, at store.Position) {
	for i := range ends {
		if ends[i].Queue == at.Queue {
			ends[i].Offset = max(ends[i].Offset, at.Offset+1)
		}
	}
}

// logSearch reads one queue backward. A store can only read forward, so the search reads ever
// longer spans of offsets, each ending where the previous one began. The topic index makes a span
// without matches cheap, whatever its length.
type logSearch struct {
	log   store.Log
	query *store.Query
	clock *store.Clock
	limit int

	end   store.Position // the offsets from here on have been searched; 0 when all have
	found []logged       // oldest first
}

func (a *Admin) newLogSearch(filter string, end store.Position, limit int) *logSearch {
	q := &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
	// The search begins with the newest message that this node has received. Waiting for a later
	// one, whose broker may be unavailable, would hide all the older ones.
	end.Offset = min(end.Offset, a.opts.Store.Next(end.Queue))
	return &logSearch{log: a.opts.Store, query: q, clock: a.clock(), limit: limit, end: end}
}

// run searches until it has found limit messages or has reached the start of the queue.
func (s *logSearch) run(ctx context.Context) (err error) {
	for span := int64(firstLogSpan); err == nil && s.end.Offset > 0 && len(s.found) < s.limit; {
		from := max(0, s.end.Offset-span)
		err = s.readSpan(ctx, from)
		if errors.Is(err, errSpanTooDense) {
			span, err = max((s.end.Offset-from)/8, 1), nil
		} else {
			span *= 4
		}
	}
	for i := 1; i < len(s.found); i++ {
		s.found[i].time = max(s.found[i].time, s.found[i-1].time)
	}
	return err
}

var errSpanTooDense = errors.New("the span has many more matches than needed")

// readSpan prepends the matches between from and s.end to s.found. After an error it changes
// nothing, so the next page searches the span again.
func (s *logSearch) readSpan(ctx context.Context, from int64) error {
	const maxSpanBytes = 4 << 20
	var found []logged
	bytes := 0
	scan := store.Scan{Log: s.log, Query: s.query, From: store.Position{Queue: s.end.Queue, Offset: from}, To: s.end.Offset}
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return err
		}
		if len(found) > max(firstLogSpan, 2*s.limit) || (len(found) > 1 && bytes > maxSpanBytes) {
			return errSpanTooDense
		}
		found = append(found, logged{rec.Position, rec.Order.Time, seenOf(s.clock, rec, logID(rec.Position), maxShownPayload)})
		bytes += len(rec.Payload)
	}

	s.found, s.end.Offset = append(found, s.found...), from
	if scan.Missed > 0 && s.hasPassedOldest() {
		s.end.Offset = 0
	}
	return nil
}

// hasPassedOldest reports whether the queue is known to have no record below s.end. Missed offsets
// alone do not prove that, because older messages may precede a damaged range.
func (s *logSearch) hasPassedOldest() bool {
	oldest, err := s.log.At(s.end.Queue, 1)
	return err == nil && oldest >= s.end.Offset
}

// loggedRecord returns the message at a position in one of a topic's queues.
func (a *Admin) loggedRecord(name string, at store.Position) (rec store.Record, found bool, err error) {
	if !slices.Contains(a.opts.Store.Queues(name), at.Queue) {
		return rec, false, nil
	}
	rec, err = a.opts.Store.Get(at)
	// The embedded log reports an offset that holds no message as corrupt.
	if err != nil && !errors.Is(err, store.ErrExpired) && !errors.Is(err, store.ErrCorrupt) {
		return rec, false, storeError(err)
	}
	return *rec.For(name, nil), err == nil, nil
}
