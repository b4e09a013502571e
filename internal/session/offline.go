package session

import (
	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// Missed describes the messages that a stored session will read from the log when its client
// returns, so that operators can see them without resuming the session. It follows the rules of
// catch-up, except that it knows neither the client's permissions nor its Maximum Packet Size. It
// omits shared subscriptions, whose messages belong to the group. The caller reads an imported
// backlog itself (carrier.BacklogOf), but Missed keeps its queue watched.
type Missed struct {
	store   store.Log
	session *store.Session
	watched []string
	index   *subIndex
	origin  uint64
	cursors cursor.List
}

// Missed returns the missed messages of a stored session. It may block on the network. The caller
// must call Close.
func (m *Manager) Missed(s *store.Session) (*Missed, error) {
	p := &Missed{store: m.opts.Store, session: s, origin: xxhash.Sum64String(s.Client)}
	subs := map[string]*subscription{}
	for i := range s.Subscriptions {
		sub := subscriptionOf(&s.Subscriptions[i])
		if sub.share != "" {
			continue
		}
		if _, err := p.store.Watch(sub.Filter); err != nil {
			p.Close()
			return nil, err
		}
		if p.watched = append(p.watched, sub.Filter); carrier.IsTopic(sub.Filter) {
			continue
		}
		subs[sub.Filter] = sub
		p.cursors.Resume(sub.Start, sub.since, p.store.Queues(sub.Filter))
	}
	for _, at := range s.Cursor {
		c := p.cursors.At(at.Queue)
		c.Next, c.Since = at.Offset, 0
	}
	if p.index = newSubIndex(s.Client, subs); len(p.index.filters()) == 0 {
		p.cursors = nil // QoS 0 subscriptions have no backlog
	}
	return p, nil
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

// Query returns a new query for the candidates, which Includes has to check.
func (p *Missed) Query() *store.Query {
	return &store.Query{Filters: p.index.filters(), Match: p.index.matches}
}

// Includes reports whether catch-up would deliver a record, provided that it has not expired.
func (p *Missed) Includes(rec *store.Record) bool {
	var room [4]*router.Subscription
	qos := byte(0)
	for _, s := range p.index.match(room[:0], rec.Topic) {
		if s.Wants(rec.Position) && (!s.NoLocal || rec.Origin != p.origin) {
			qos = max(qos, min(s.QoS, rec.QoS))
		}
	}
	return qos == 1 || qos == 2 && !p.HasStartedQoS2(rec.Position)
}

// HasStartedQoS2 reports whether a QoS 2 delivery of the message at a position has already begun.
func (p *Missed) HasStartedQoS2(at store.Position) bool {
	at.Offset--
	return cursor.Below(at, p.session.Sent2)
}
