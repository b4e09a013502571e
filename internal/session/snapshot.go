package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Snapshot summarizes the connected sessions at one point in time.
type Snapshot struct {
	Connected     int   // connected sessions
	Persistent    int   // connected sessions that outlive their connection
	Consumers     int   // connected sessions of bridges, webhooks and the embedding program
	Subscriptions int   // subscriptions of the connected sessions
	Groups        int   // shared subscription groups, including those without a connected member
	Sending       int   // outgoing QoS 1 and 2 messages that are not fully acknowledged
	Receiving     int   // incoming QoS 1 and 2 messages that are not fully acknowledged
	Behind        int   // sessions, and groups with a connected member, that are catching up
	MaxLag        int64 // the largest lag of those sessions and groups, in offsets
}

// Snapshot summarizes the connected sessions. It briefly locks each active one, so it should not be
// called often.
func (m *Manager) Snapshot() Snapshot {
	active, s := m.active.appendTo(nil)
	next := map[store.Queue]int64{}
	for _, c := range active {
		c.addToSnapshot(&s, m, next)
	}
	s.Groups = m.groups.VisitConnected(func(l cursor.List) { s.addBehind(l, m, next) })
	return s
}

func (c *Client) addToSnapshot(s *Snapshot, m *Manager, next map[store.Queue]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return
	}
	counts := c.countLocked()
	s.addCounts(&counts, 1)
	s.addBehind(c.out.cursors.List, m, next)
}

// countLocked returns the client's part of the figures that depend only on its own state.
func (c *Client) countLocked() Snapshot {
	s := Snapshot{Connected: 1, Subscriptions: c.subs.countFiltersLocked(), Sending: c.out.window.Len(), Receiving: c.in.countReceiving()}
	if c.expiry != 0 {
		s.Persistent = 1
	}
	if c.consumer() != nil {
		s.Consumers = 1
	}
	return s
}

// addCounts adds a result of countLocked to s if sign is 1, and subtracts it if sign is -1.
func (s *Snapshot) addCounts(counts *Snapshot, sign int) {
	s.Connected += sign * counts.Connected
	s.Persistent += sign * counts.Persistent
	s.Consumers += sign * counts.Consumers
	s.Subscriptions += sign * counts.Subscriptions
	s.Sending += sign * counts.Sending
	s.Receiving += sign * counts.Receiving
}

// addBehind adds the lag of one session or group to s. next caches the ends of the queues.
func (s *Snapshot) addBehind(ps cursor.List, m *Manager, next map[store.Queue]int64) {
	behind, lag := ps.Lag(func(q store.Queue) int64 {
		end, known := next[q]
		if !known {
			end = m.opts.Store.Next(q)
			next[q] = end
		}
		return end
	})
	if behind {
		s.Behind++
		s.MaxLag = max(s.MaxLag, lag)
	}
}
