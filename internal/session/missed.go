package session

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// Missed describes the messages that a stored session will read from the log when its client
// returns, so that operators can see them without resuming the session. A sequence of
// messages may continue after an error. store.ErrExpired stands for messages that were deleted.
type Missed struct {
	*Stored
	store   store.Log
	query   *store.Query
	watched []string
	ends    []store.Position // of the watched queues
	cursors cursor.List
}

// Missed returns the missed messages of a stored session. It may block on the network. The caller
// must call Close.
func (m *Manager) Missed(s *store.Session) (*Missed, error) {
	return newMissed(m.opts.Store, m.Stored(s))
}

func newMissed(log store.Log, s *Stored) (*Missed, error) {
	p := &Missed{store: log, Stored: s, query: s.ReadableQuery()}
	if imported, ok := s.Imported(); ok {
		if err := p.watch(imported.Topic); err != nil {
			return nil, err
		}
	}
	for _, sub := range p.subs.all {
		if sub.share != "" {
			continue
		}
		if err := p.watch(sub.Filter); err != nil {
			p.Close()
			return nil, err
		}
		resumeBacklogOf(sub, p.subs.ended, p.store, &p.cursors)
	}
	for _, at := range s.Cursor {
		c := p.cursors.At(at.Queue)
		c.Next, c.Since = at.Offset, 0
	}
	if len(p.subs.index.filters(p.subs.queuing)) == 0 {
		p.cursors = nil // no subscription has a backlog
	}
	return p, nil
}

// ReadableQuery is like Query, but leaves out the topics that the session may not read. A device
// that subscribes to # and may read only its own topics would otherwise pay for the whole fleet.
func (p *Stored) ReadableQuery() *store.Query {
	q := &store.Query{Match: p.subs.index.matches}
	for _, sub := range p.subs.all {
		switch {
		case sub.p2p():
			q.Filters = append(q.Filters, topic.AddressedTo(p.Client))
		case sub.hasBacklog(p.subs.queuing):
			filters, _ := sub.narrow(p.origin, p.anyOf...)
			q.Filters = append(q.Filters, filters...)
		}
	}
	return q
}

func (p *Missed) watch(filter string) error {
	ends, err := p.store.Watch(filter)
	if err == nil {
		p.watched, p.ends = append(p.watched, filter), append(p.ends, ends...)
	}
	return err
}

// Close releases the queues that p reads.
func (p *Missed) Close() {
	for _, filter := range p.watched {
		p.store.Unwatch(filter)
	}
}

// Queues returns the number of queues that may hold missed messages.
func (p *Missed) Queues() int { return len(p.cursors) }

// Scan returns a scan of the session's i-th queue, from where the session resumes reading to where
// the queue ended when p was created. It may block on the network.
func (p *Missed) Scan(i int) (*store.Scan, error) {
	from, err := cursor.Locate(p.store, p.cursors[i])
	if err != nil {
		return nil, err
	}

	// If the end of the queue is unknown, only a read shows whether it is unavailable or gone.
	return &store.Scan{Log: p.store, Query: p.query, From: from, To: cursor.OffsetIn(p.ends, from.Queue, store.ReadableEnd)}, nil
}

// Unacknowledged returns the messages of the given in-flight entries that the session will get.
func (p *Missed) Unacknowledged(ctx context.Context, entries []store.Inflight) iter.Seq2[*store.Record, error] {
	return func(yield func(*store.Record, error) bool) {
		for _, in := range entries {
			if ctx.Err() != nil {
				yield(nil, ctx.Err())
				return
			}
			if in.Released {
				continue
			}

			rec, err := carrier.Get(p.store, in.At)
			rec = *p.Address(&rec, in.Group)
			if (err != nil || p.MayReceive(rec.Topic, in.Group)) && !yield(&rec, err) {
				return
			}
		}
	}
}

// ImportedBacklog returns the unsent messages of the session's carriers.
func (p *Missed) ImportedBacklog(ctx context.Context) iter.Seq2[*store.Record, error] {
	return func(yield func(*store.Record, error) bool) {
		imported, ok := p.Imported()
		if !ok {
			return
		}
		for wrapped, err := range imported.Scan(p.store).Records(ctx) {
			// Each message of a page may cost a request, so the deadline is checked for each.
			if err := cmp.Or(err, ctx.Err()); err != nil {
				yield(nil, err)
				return
			}
			if carrier.WasSent(wrapped) {
				continue
			}

			rec, err := carrier.Unwrap(p.store, wrapped)
			if (err != nil || p.UnsentImported(&rec)) && !yield(&rec, err) {
				return
			}
		}
	}
}

// candidates returns the messages of all queues that Unsent has to check. After an error, it
// continues with the next queue.
func (p *Missed) candidates(ctx context.Context) iter.Seq2[*store.Record, error] {
	return func(yield func(*store.Record, error) bool) {
		for i := range p.cursors {
			scan, err := p.Scan(i)
			if err == nil {
				for rec, err := range scan.Records(ctx) {
					if !yield(rec, err) {
						return
					}
				}
				if scan.Missed > 0 {
					err = store.ErrExpired
				}
			}
			if err != nil && (!yield(nil, err) || ctx.Err() != nil) {
				return
			}
		}
	}
}

// count returns the number of missed messages that satisfy ok. It skips the rest of a queue that
// cannot be read, and then returns an error with the count.
func (p *Missed) count(ctx context.Context, ok func(*store.Record) bool) (n int64, failure error) {
	for rec, err := range p.candidates(ctx) {
		if err == nil {
			if _, _, unsent := p.Unsent(rec); unsent && ok(rec) {
				n++
			}
		} else if !errors.Is(err, store.ErrExpired) {
			failure = cmp.Or(failure, err)
		}
	}
	return n, failure
}
