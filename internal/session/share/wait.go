package share

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Wait returns the oldest waiting message of a group, or false if it has none. A group without a
// connected member is like an offline session, so its messages do not count.
func (gs *Groups) Wait(name string, q *waiting.Query) (waiting.Wait, bool) {
	s, g := waiting.Search{Query: q}, gs.find(name)
	if g == nil {
		return s.Wait, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.members) == 0 {
		return s.Wait, false
	}
	g.findWaitLocked(&s)
	s.Group, s.Publisher = name, g.publishers.Leader(time.Now())
	_, s.Lag = g.dispatcher.slowestCursorsLocked().Lag(g.opts.Store.Next)
	return s.Wait, s.Found()
}

// findWaitLocked does not use Group.outstanding, which also has deliveries that sessions have taken
// with them.
func (g *Group) findWaitLocked(s *waiting.Search) {
	g.dispatcher.findWaitLocked(s)
	returned := false
	for _, at := range g.returned {
		returned = s.Unacknowledged(at) || returned
	}
	if returned {
		g.explainUnsentLocked(s, g.members...)
	}
	for _, m := range g.declined.list {
		if s.Unacknowledged(m.rec.Position) {
			s.Cause = waiting.EligibleMember
		}
	}
	for _, m := range g.members {
		if state := m.Inspect(g.name, s); state.HasOldest {
			s.Cause, s.Client, s.Err = state.Cause, m.ID(), state.Err
		}
	}
}

// explainUnsentLocked sets the cause for a message that has yet to go to one of the given members.
func (g *Group) explainUnsentLocked(s *waiting.Search, takers ...member) {
	switch {
	case g.part.suspended:
		s.Cause = waiting.Assignment
	case (g.readErr != nil && g.readErrAt == s.At) || !g.dispatcher.isAvailableLocked(s.At):
		s.Cause, s.Err = waiting.Store, g.readErr
	default:
		s.Cause = waiting.CatchUp
		for _, m := range takers {
			if state := m.Inspect(g.name, nil); state.Cause != waiting.CatchUp {
				s.Cause, s.Client, s.Err = state.Cause, m.ID(), state.Err
				return
			}
		}
	}
}

func (d *roundRobin) findWaitLocked(s *waiting.Search) {
	if s.Unread(d.cursors) {
		d.g.explainUnsentLocked(s, d.g.members...)
	}
}

func (d *byTopic) findWaitLocked(s *waiting.Search) {
	// Each match is older than the previous one, so the last match is the oldest message.
	var slowest *lane
	for u, l := range d.each {
		// All lanes read the same queues, but only the cursors of its own lane delay a topic.
		hasTopic := s.Topic == "" || u == store.TopicUnitOf(s.Topic)
		if hasTopic && s.Unread(l.cursors) {
			slowest = l
		}
		for _, r := range l.redo {
			if s.Unacknowledged(r.at) {
				slowest = l
			}
		}
	}
	if slowest != nil {
		d.explainLaneLocked(s, slowest)
	}
}

// explainLaneLocked sets the cause for a message that l has yet to send.
func (d *byTopic) explainLaneLocked(s *waiting.Search, l *lane) {
	switch {
	case l.held > 0:
		s.Cause = waiting.OfflineMember
		// max makes the result independent of the map's order, and prefers a known client to "".
		for at, client := range d.held {
			if d.flights[at].lane == l {
				s.Client = max(s.Client, client)
			}
		}
	case l.isOpen():
		d.g.explainUnsentLocked(s, l.owner.member)
	case l.inflight == 0: // the node is releasing the lane
		s.Cause = waiting.Assignment
	default: // the lane moves once its messages are acknowledged
		s.Cause = waiting.Acknowledgment
		if l.owner != nil {
			s.Client = l.owner.ID()
		}
	}
}
