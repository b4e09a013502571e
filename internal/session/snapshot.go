package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Snapshot says how the connected sessions stand at one moment.
type Snapshot struct {
	Connected     int   // sessions with a connection
	Subscriptions int   // of those
	Groups        int   // shared subscriptions, those without a connected member included
	Sending       int   // messages of QoS 1 and 2 sent, or about to be, that the receiver has not acknowledged to the end
	Receiving     int   // messages of QoS 1 and 2 received that we have not acknowledged to the end
	Behind        int   // sessions, and groups with a member, that read the store instead of being handed what comes
	Furthest      int64 // offsets that the last of those is behind the end
}

// Snapshot looks at every connected session, each under its lock for a moment; it is for whoever asks now and then.
func (m *Manager) Snapshot() Snapshot {
	var s Snapshot
	next := map[store.Queue]int64{}
	for _, c := range m.connected() {
		c.addToSnapshot(&s, m, next)
	}
	s.Groups = m.groups.VisitConnected(func(l cursor.List) { s.addBehind(l, m, next) })
	return s
}

func (m *Manager) connected() []*Client {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make([]*Client, 0, len(m.clients))
	for _, c := range m.clients {
		if c.isLive() {
			all = append(all, c)
		}
	}
	return all
}

func (c *Client) addToSnapshot(s *Snapshot, m *Manager, next map[store.Queue]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return
	}
	s.Connected++
	s.Subscriptions += c.subs.countFiltersLocked()
	s.Sending += c.out.window.Len()
	s.Receiving += c.in.qos1.Len() + c.in.received.Len()
	s.addBehind(c.out.cursors, m, next)
}

// addBehind takes the places of one session or group into account. next has the ends of the queues that were asked for.
func (s *Snapshot) addBehind(ps cursor.List, m *Manager, next map[store.Queue]int64) {
	if ps.Live() {
		return
	}
	s.Behind++
	for _, p := range ps {
		if p.Live {
			continue
		}
		end, known := next[p.Queue]
		if !known {
			end = m.opts.Store.Next(p.Queue)
			next[p.Queue] = end
		}
		s.Furthest = max(s.Furthest, end-p.Next)
	}
}
