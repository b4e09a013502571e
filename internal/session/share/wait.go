package share

import (
	"slices"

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
	for at := range g.outstanding {
		s.Unacknowledged(at)
	}
	takers := g.dispatcher.findWaitLocked(&s)
	if !s.Found() {
		return s.Wait, false
	}
	if s.Cause == 0 {
		s.Cause, s.Client, s.Err = g.findCauseLocked(s.At, takers)
	}
	s.Group = name
	_, s.Lag = g.dispatcher.slowestCursorsLocked().Lag(g.opts.Store.Next)
	return s.Wait, true
}

// findCauseLocked returns what a message is waiting for. takers are the members that it may go to.
func (g *Group) findCauseLocked(at store.Position, takers []member) (_ waiting.Cause, client string, _ error) {
	for _, m := range g.members {
		if s := m.Inspect(g.name, at); s.Holds {
			return s.Cause, m.ID(), s.Err
		}
	}
	switch {
	case slices.ContainsFunc(g.declined.list, func(m *declinedMessage) bool { return m.rec.Position == at }):
		return waiting.EligibleMember, "", nil
	case g.part.suspended:
		return waiting.Assignment, "", nil
	case g.readErr != nil && g.readErrAt == at || !g.dispatcher.isAvailableLocked(at):
		return waiting.Store, "", g.readErr
	}
	for _, m := range takers {
		if s := m.Inspect(g.name, at); s.Cause != waiting.CatchUp {
			return s.Cause, m.ID(), s.Err
		}
	}
	return waiting.CatchUp, "", nil
}

func (d *roundRobin) findWaitLocked(s *waiting.Search) (takers []member) {
	s.Unread(d.cursors)
	return d.g.members
}

func (d *byTopic) findWaitLocked(s *waiting.Search) (takers []member) {
	slowest := d.flights[s.At].lane
	for u, l := range d.each {
		returned := slices.ContainsFunc(l.redo, func(r redelivery) bool { return r.at == s.At })
		if (s.Topic == "" || u == store.TopicUnitOf(s.Topic)) && s.Unread(l.cursors) || returned {
			slowest = l
		}
	}
	for at, client := range d.held {
		if d.flights[at].lane == slowest && (at == s.At || d.flights[s.At].lane == nil) {
			s.Cause, s.Client = waiting.OfflineMember, client
			return nil
		}
	}
	if slowest == nil || slowest.owner == nil {
		return d.g.members
	}
	if !s.InFlight && slowest.inflight > 0 && !slowest.isOpen() { // it is about to move
		s.Cause, s.Client = waiting.Acknowledgment, slowest.owner.ID()
	}
	return []member{slowest.owner.member}
}
