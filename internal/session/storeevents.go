package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// readers is the store.Events.Readers callback. It lists the connected clients that are catching
// up, and the shared subscription groups.
func (m *Manager) readers() []store.Reader {
	var all []store.Reader
	for _, c := range m.Clients() {
		all = c.appendReaders(all)
	}
	return m.groups.AppendReaders(all)
}

func (c *Client) appendReaders(all []store.Reader) []store.Reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() || c.out.cursors.Live() {
		return all
	}
	var filters []string
	for _, s := range c.subs.byName {
		if s.share == "" && s.QoS > 0 {
			filters = append(filters, s.Filter)
		}
	}
	for _, p := range c.out.cursors {
		if !p.Live {
			all = append(all, store.Reader{Client: c.id, Filters: filters, From: store.Position{Queue: p.Queue, Offset: p.Next}})
		}
	}
	return all
}

// sendLateRetained is the store.Events.RetainedLate callback. It passes rec to each client with a
// matching subscription.
func (m *Manager) sendLateRetained(rec *store.Record) {
	if !m.opts.Capabilities.Retain {
		return
	}
	notified := map[*Client]bool{}
	m.opts.Router.Match(rec.Topic, func(s *router.Subscription) {
		if c, ok := s.Target.(*Client); ok && !notified[c] {
			notified[c] = true
			c.retained.sendLateRetained(rec)
		}
	})
}
