package share

import (
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// State describes a shared subscription group on this node.
type State struct {
	Name    string   // "$share/name/filter"
	Members []string // the client IDs of the members that are connected to this node
	Pending int      // messages that were dispatched and are not acknowledged yet
	Behind  bool     // the group is catching up from the log
	Lag     int64    // distance from the end of the log, in offsets
	Ordered bool
	// Unacknowledged divides Pending among Members, by client ID.
	Unacknowledged map[string]int
}

// States returns the state of every group, in no particular order.
func (gs *Groups) States() []State {
	groups := gs.list()
	all := make([]State, 0, len(groups))
	for _, g := range groups {
		all = append(all, g.state())
	}
	return all
}

// Names returns the name of every group, in no particular order.
func (gs *Groups) Names() []string {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return slices.Collect(maps.Keys(gs.byName))
}

// Members returns the client IDs of a group's members that are connected to this node.
func (gs *Groups) Members(name string) (ids []string) {
	if g := gs.find(name); g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, m := range g.members {
			ids = append(ids, m.ID())
		}
	}
	return ids
}

func (g *Group) state() State {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := State{Name: g.name, Pending: len(g.outstanding), Ordered: g.dispatcher.isOrdered(), Unacknowledged: map[string]int{}}
	for _, m := range g.members {
		s.Members = append(s.Members, m.ID())
		s.Unacknowledged[m.ID()] = m.Inspect(g.name, nil).Unacknowledged
	}
	s.Behind, s.Lag = g.dispatcher.slowestCursorsLocked().Lag(g.opts.Store.Next)
	return s
}

// VisitConnected calls visit with the cursors of each group that has a connected member, while
// holding the group's lock. It returns the total number of groups, including those that it did not
// visit.
func (gs *Groups) VisitConnected(visit func(cursor.List)) (count int) {
	groups := gs.list()
	for _, g := range groups {
		g.mu.Lock()
		if len(g.members) > 0 {
			visit(g.dispatcher.slowestCursorsLocked())
		}
		g.mu.Unlock()
	}
	return len(groups)
}

// AppendReaders appends the progress of each group to the given slice. See store.Events.Readers.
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
	for _, c := range g.dispatcher.slowestCursorsLocked() {
		r := store.Reader{Group: g.name, Pending: pending}
		if !c.Live {
			r.Filters = []string{g.sub.Filter}
			r.From = store.Position{Queue: c.Queue, Offset: c.Next}
		} else {
			r.From = (store.Position{Queue: c.Queue, Offset: g.opts.Store.Next(c.Queue)})
			if len(pending) == 0 {
				continue
			}
		}
		all = append(all, r)
	}
	return all
}
