package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Missed describes the messages that a stored session will read from the log when its client
// returns, so that operators can see them without resuming the session. The caller reads an
// imported backlog itself (store.Session.Imported), but Missed keeps its queue watched.
type Missed struct {
	*Stored
	store   store.Log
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
	p := &Missed{store: log, Stored: s}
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
	if len(p.subs.index.filters()) == 0 {
		p.cursors = nil // QoS 0 subscriptions have no backlog
	}
	return p, nil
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
	scan := &store.Scan{Log: p.store, Query: p.Query(), From: from, To: store.ReadableEnd}
	if j := slices.IndexFunc(p.ends, func(end store.Position) bool { return end.Queue == from.Queue }); j >= 0 {
		scan.To = p.ends[j].Offset
	}
	return scan, nil
}

// count returns the number of missed messages that satisfy ok. It skips the rest of a queue that
// cannot be read, and then returns an error with the count.
func (p *Missed) count(ctx context.Context, ok func(*store.Record) bool) (n int64, failure error) {
	for i := range p.cursors {
		scan, err := p.Scan(i)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}

		for rec, err := range scan.Records(ctx) {
			if err != nil {
				failure = cmp.Or(failure, err)
			} else if _, _, unsent := p.Unsent(rec); unsent && ok(rec) {
				n++
			}
		}
	}
	return n, failure
}
