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

// Snapshot summarizes the connected sessions. It briefly locks each one, so it should not be called
// often.
func (m *Manager) Snapshot() Snapshot {
	var s Snapshot
	next := map[store.Queue]int64{}
	for _, c := range m.Clients() {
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
	s.Connected++
	if c.expiry != 0 {
		s.Persistent++
	}
	if c.consumer() != nil {
		s.Consumers++
	}
	s.Subscriptions += c.subs.countFiltersLocked()
	s.Sending += c.out.window.Len()
	s.Receiving += c.in.countReceiving()
	s.addBehind(c.out.cursors.List, m, next)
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
