package share

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// Exists reports whether the named group exists on this node.
func (gs *Groups) Exists(name string) bool { return gs.find(name) != nil }

// AddImported adds the offline members of a group that an import has written to the store. filter
// is the group's filter without "$share/name/". If the group does not exist yet, it also gets the
// cursor and the outstanding messages. A clustered node learns all of this from the store instead.
func (gs *Groups) AddImported(from *store.Group, filter string) {
	if gs.clustered {
		return
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[from.Filter]
	if g == nil {
		g = gs.newGroup(from.Filter, filter, nil)
		g.restore(from)
		gs.byName[g.name] = g
		gs.opts.Router.Add(&g.sub)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.stored) == 0 {
		g.founded = from.Founded
	}
	for _, id := range from.Members {
		g.stored[id] = struct{}{}
	}
	g.dirty = true
}
