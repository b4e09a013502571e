package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// State is where a shared subscription stands in this process.
type State struct {
	Name    string   // "$share/name/filter"
	Members []string // client ids of those that are connected here
	Pending int      // messages that were handed to members and are not acknowledged
	Behind  bool     // it reads from the log
	Lag     int64    // offsets that it is behind the end of the log
}

// States lists the groups, in no order.
func (gs *Groups) States() []State {
	groups := gs.list()
	all := make([]State, 0, len(groups))
	for _, g := range groups {
		all = append(all, g.state())
	}
	return all
}

func (g *Group) state() State {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := State{Name: g.name, Pending: len(g.outstanding)}
	for _, m := range g.members {
		s.Members = append(s.Members, m.ID())
	}
	s.Behind, s.Lag = g.cursors.Lag(g.opts.Store.Next)
	return s
}

// VisitConnected counts the groups, those without a connected member included, and has visit look at the cursors of the others, with their lock held.
func (gs *Groups) VisitConnected(visit func(cursor.List)) (count int) {
	groups := gs.list()
	for _, g := range groups {
		g.mu.Lock()
		if len(g.members) > 0 {
			visit(g.cursors)
		}
		g.mu.Unlock()
	}
	return len(groups)
}

// AppendReaders appends the groups to a list of who reads the store; see store.Events.Readers.
func (gs *Groups) AppendReaders(all []store.Reader) []store.Reader {
	for _, g := range gs.list() {
		all = g.appendReaders(all)
	}
	return all
}

func (g *Group) appendReaders(all []store.Reader) []store.Reader {
	g.mu.Lock()
	defer g.mu.Unlock()
	pending := slices.Collect(maps.Keys(g.outstanding))
	for _, c := range g.cursors {
		r := store.Reader{Pending: pending}
		if !c.Live {
			r.Filters = []string{g.sub.Filter}
			r.From = store.Position{Queue: c.Queue, Offset: c.Next}
		} else if r.From = (store.Position{Queue: c.Queue, Offset: g.opts.Store.Next(c.Queue)}); len(pending) == 0 {
			continue
		}
		all = append(all, r)
	}
	return all
}
