package cursor

import (
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Whoever else writes to the store may send the messages of one topic to several queues in turns (store.Log.Spread). Their order holds for a session that reads on when it
// reads these queues together, and takes the oldest message first.

// Page is what was read of one queue, or of several together.
type Page struct {
	Records []store.Record   // in the order in which they are to be sent
	From    []store.Position // where the reading began, in each queue
	Next    []store.Position // and where it goes on, in the same order
	Missed  int64            // offsets that have expired
	Ended   bool             // nothing is left behind Next
}

const (
	pageRounds = 64 // times that queues are read for one page of several
	joinTries  = 32 // pages at whose end a message had come meanwhile to one of the queues; after them each queue joins the tail by itself

	// PageBytes is about what is read from the store at a time.
	PageBytes = 256 << 10
)

// RetryAfter is how long a queue that was out of reach is left alone.
const RetryAfter = time.Second

// PageSize is about what is read for so many messages that may be sent: what is more is read again.
func PageSize(messages int) int {
	const message = 512 // bytes, and more than most of them have
	return min(messages*message, PageBytes)
}

// Locate is the position of a cursor. It may wait for the store.
func Locate(log store.Log, c Cursor) (store.Position, error) {
	at := store.Position{Queue: c.Queue, Offset: c.Next}
	if c.Since == 0 {
		return at, nil
	}
	var err error
	at.Offset, err = log.At(c.Queue, c.Since-store.ClockSkew)
	return at, err
}

// ReadPage reads what q wants from some cursors on, about so many bytes. The page is nil when that has to be done again, since it turned out that the messages there are spread. With an
// error, at is where.
func ReadPage(log store.Log, from []Cursor, q *store.Query, bytes int) (p *Page, at store.Position, err error) {
	p = new(Page)
	for _, c := range from {
		if at, err = Locate(log, c); err != nil {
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

// head is one queue of several that are read together.
type head struct {
	at    store.Position // where it is read on
	recs  []store.Record // that were read, and are not in the page
	round int            // in which they were read, or the end was found
	ended bool           // there was nothing at at

	missed int64
	err    error
}

func readTogether(log store.Log, p *Page, q *store.Query, bytes int) (*Page, store.Position, error) {
	heads := make([]head, len(p.From))
	for i := range heads {
		heads[i].at = p.From[i]
	}
	for round := 1; bytes > 0; {
		if i := oldest(heads); i >= 0 && known(heads, heads[i].round) {
			h := &heads[i]
			p.Records = append(p.Records, h.recs[0])
			bytes -= len(h.recs[0].Payload) + len(h.recs[0].Topic)
			h.recs = h.recs[1:]
			continue
		} else if i < 0 && known(heads, 0) {
			p.Ended = true
			break
		}
		if round > pageRounds {
			break
		}
		if at, err := readHeads(log, heads, round, q, bytes/len(heads)+1); err != nil {
			return nil, at, err
		}
		round++
	}
	for i := range heads {
		h := &heads[i]
		p.Missed += h.missed
		if len(h.recs) > 0 {
			h.at.Offset = h.recs[0].Offset
		}
		p.Next = append(p.Next, h.at)
	}
	return p, store.Position{}, nil
}

// readHeads reads the queues of which there is nothing left.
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
	for i := range heads {
		if h := &heads[i]; h.err != nil {
			return h.at, h.err
		}
	}
	return store.Position{}, nil
}

// oldest is the head whose first message is the oldest; -1: there is no message.
func oldest(heads []head) int {
	first := -1
	for i := range heads {
		if len(heads[i].recs) > 0 && (first < 0 || heads[i].recs[0].Order.Before(&heads[first].recs[0].Order)) {
			first = i
		}
	}
	return first
}

// known reports whether no queue can have a message that is older than those read in a round: those of which nothing is left had ended after it.
func known(heads []head, round int) bool {
	return !slices.ContainsFunc(heads, func(h head) bool { return len(h.recs) == 0 && (!h.ended || h.round <= round) })
}

// MissedHint explains Page.Missed in a log line.
const MissedHint = "offsets are positions in a log that all topics share; how many of them were messages for this subscriber is not known"
