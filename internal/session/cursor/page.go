package cursor

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Other producers and failovers distribute the messages of one topic over several queues
// (store.Log.Spread). To preserve their order during catch-up, those queues are read together and
// merged, oldest message first.

// Page is the result of reading one queue, or several queues together.
type Page struct {
	Records []store.Record   // in delivery order
	From    []store.Position // where the read started in each queue
	Next    []store.Position // where to continue, in the same order as From
	Missed  int64            // the number of offsets that were skipped because they had expired
	Ended   bool             // there were no records at or after Next
}

const (
	pageRounds = 64 // maximum rounds of reads for a page that merges several queues
	// failed attempts to go live together, after which each queue goes live on its own
	joinTries = 32
	// retries of an unavailable queue, after which the queues that share its topics stop waiting
	maxAwaited = 5

	// PageBytes is the approximate maximum size of one read from the store.
	PageBytes = 256 << 10
)

// RetryAfter is the delay before an unavailable queue is read again.
const RetryAfter = time.Second

// PageSize returns how many bytes to read when there is room for the given number of messages. Any
// surplus would have to be read again.
func PageSize(messages int) int {
	const message = 512 // bytes; most messages are smaller
	return min(messages*message, PageBytes)
}

// Locate returns the position of c, looking it up by time if necessary. It may block on the store.
func Locate(log store.Log, c Cursor) (store.Position, error) {
	at := store.Position{Queue: c.Queue, Offset: c.Next}
	if c.Since == 0 {
		return at, nil
	}
	var err error
	at.Offset, err = log.At(c.Queue, c.Since-store.ClockSkew)
	return at, err
}

// AnyUnavailable reports whether a queue that may have messages is missing from ends, the result of
// a watch. A queue whose broker no longer has the topic does not count, because that may never
// change. AnyUnavailable may block on the store.
func AnyUnavailable(log store.Log, queues []store.Queue, ends []store.Position) bool {
	return slices.ContainsFunc(queues, func(q store.Queue) bool { return !Has(ends, q) && !isGone(log, q) })
}

func isGone(log store.Log, q store.Queue) bool {
	first, err := log.At(q, 1)
	if err != nil {
		return false
	}
	_, err = log.Get(store.Position{Queue: q, Offset: first})
	return errors.Is(err, store.ErrExpired)
}

// ReadPage reads the records that match q, starting at the given cursors, up to roughly the given
// number of bytes. The page is nil if the read revealed that the queue has to be read together with
// others (store.Log.Spread), in which case the caller has to read again. On error, the returned
// position identifies the queue that failed.
func ReadPage(log store.Log, from []Cursor, q *store.Query, bytes int) (p *Page, at store.Position, err error) {
	p = new(Page)
	for _, c := range from {
		at, err = Locate(log, c)
		if err != nil {
			return nil, at, err
		}
		p.From = append(p.From, at)
	}
	if len(from) > 1 {
		return readTogether(log, p, q, bytes)
	}
	alone := log.Spread(at.Queue) == nil
	recs, next, missed, err := log.Read(at, q, bytes)
	if err != nil {
		return nil, at, err
	}
	if alone && log.Spread(at.Queue) != nil {
		return nil, at, nil
	}
	p.Records, p.Missed = recs, missed
	p.Next = []store.Position{{Queue: at.Queue, Offset: next}}
	return p, at, nil
}

// head is the read state of one of several queues that are being merged.
type head struct {
	at    store.Position // where the next read starts
	recs  []store.Record // records that were read but are not in the page yet
	round int            // the round of the last read
	ended bool           // the last read found the end of the queue

	missed int64
	err    error
}

func readTogether(log store.Log, p *Page, q *store.Query, bytes int) (*Page, store.Position, error) {
	heads := make([]head, len(p.From))
	for i := range heads {
		heads[i].at = p.From[i]
	}
	for round := 1; bytes > 0; {
		if i := oldest(heads); i >= 0 && noOlderUnread(heads, heads[i].round) {
			h := &heads[i]
			p.Records = append(p.Records, h.recs[0])
			bytes -= len(h.recs[0].Payload) + len(h.recs[0].Topic)
			h.recs = h.recs[1:]
			continue
		} else if i < 0 && noOlderUnread(heads, 0) {
			p.Ended = true
			break
		}
		if round > pageRounds {
			break
		}
		at, err := readHeads(log, heads, round, q, bytes/len(heads)+1)
		// The progress up to a gap in the index is kept. If the gap cannot be filled, only a read
		// that begins there gets the error, and any other would be repeated without a pause.
		if errors.Is(err, store.ErrPending) && !slices.Equal(nextPositions(heads), p.From) {
			break
		}
		if err != nil {
			return nil, at, err
		}
		round++
	}
	for i := range heads {
		p.Missed += heads[i].missed
	}
	p.Next = nextPositions(heads)
	return p, store.Position{}, nil
}

// nextPositions returns where each queue continues after the records that are in the page.
func nextPositions(heads []head) (next []store.Position) {
	for _, h := range heads {
		if len(h.recs) > 0 {
			h.at.Offset = h.recs[0].Offset
		}
		next = append(next, h.at)
	}
	return next
}

// readHeads concurrently reads the queues that have no buffered records.
func readHeads(log store.Log, heads []head, round int, q *store.Query, bytes int) (store.Position, error) {
	var reading sync.WaitGroup
	for i := range heads {
		if h := &heads[i]; len(h.recs) == 0 {
			reading.Go(func() {
				recs, next, missed, err := log.Read(h.at, q, bytes)
				h.ended = len(recs) == 0 && next == h.at.Offset
				h.recs, h.round, h.err = recs, round, err
				h.missed += missed
				if err == nil {
					h.at.Offset = next
				}
			})
		}
	}
	reading.Wait()
	// A queue that waits for the index must not hide the failure of another one, because the caller
	// pauses only after a failure.
	var failed head
	for _, h := range heads {
		if h.err != nil && (failed.err == nil || errors.Is(failed.err, store.ErrPending)) {
			failed = h
		}
	}
	return failed.at, failed.err
}

// oldest returns the index of the head with the oldest buffered record, or -1 if there is none.
func oldest(heads []head) int {
	first := -1
	for i := range heads {
		if len(heads[i].recs) > 0 && (first < 0 || heads[i].recs[0].Order.Before(&heads[first].recs[0].Order)) {
			first = i
		}
	}
	return first
}

// noOlderUnread reports whether no unread record can be older than the records read in the given
// round. That holds if every queue without buffered records was found to be at its end in a later
// round.
func noOlderUnread(heads []head, round int) bool {
	return !slices.ContainsFunc(heads, func(h head) bool { return len(h.recs) == 0 && (!h.ended || h.round <= round) })
}

// MissedHint explains Page.Missed in a log line.
const MissedHint = "offsets count the messages of all topics in the log, so the number of messages that this subscriber lost is unknown"
