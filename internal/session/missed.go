package session

import (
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
	cursors cursor.List
}

// Missed returns the missed messages of a stored session. It may block on the network. The caller
// must call Close.
func (m *Manager) Missed(s *store.Session) (*Missed, error) {
	p := &Missed{store: m.opts.Store, Stored: m.Stored(s)}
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
		p.cursors.Resume(sub.Start, sub.since, p.store.Queues(sub.Filter))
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
	_, err := p.store.Watch(filter)
	if err == nil {
		p.watched = append(p.watched, filter)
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

// Start returns the position at which the session resumes reading its i-th queue. It may block on
// the network.
func (p *Missed) Start(i int) (store.Position, error) { return cursor.Locate(p.store, p.cursors[i]) }
