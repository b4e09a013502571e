package admin

import (
	"cmp"
	"slices"
)

// Group is a shared subscription group.
type Group struct {
	Name    string   `json:"name" doc:"$share/name/filter"`
	Members []string `json:"members" doc:"The client IDs of up to 100 members that are connected to this node or have a persistent session. Those with the most unacknowledged messages are always included."`
	Count   int      `json:"count" doc:"The number of such members. It omits members without a persistent session on other nodes."`
	Pending int      `json:"pending" doc:"Messages that members on this node have not acknowledged yet."`
	Lag     int64    `json:"lag" doc:"How far this node's part of the group is behind the end of the log, in records."`
	Ordered bool     `json:"ordered,omitempty" doc:"The group is ordered. A cluster node knows this only while it has members."`

	Unacknowledged map[string]int `json:"unacknowledged,omitempty" doc:"The unacknowledged messages of each listed member that is connected to this node, by client ID."`
}

const maxMembers = 100

// Groups returns up to MaxPageSize shared subscription groups, sorted by name.
func (a *Admin) Groups() ([]Group, error) {
	stored, err := a.opts.Store.Groups()
	if err != nil {
		return nil, storeError(err)
	}
	byName := map[string]*Group{}
	for i := range stored {
		byName[stored[i].Filter] = &Group{Name: stored[i].Filter, Members: stored[i].Members}
	}
	for _, here := range a.opts.Sessions.GroupStates() {
		g := byName[here.Name]
		if g == nil {
			g = &Group{Name: here.Name}
			byName[here.Name] = g
		}
		g.Members = append(g.Members, here.Members...)
		g.Pending, g.Lag, g.Ordered = here.Pending, here.Lag, here.Ordered
		g.Unacknowledged = make(map[string]int, len(here.Members))
		for _, id := range here.Members {
			g.Unacknowledged[id] = here.Unacknowledged[id]
		}
	}
	all := make([]Group, 0, len(byName))
	for _, g := range byName {
		g.limitMembers()
		all = append(all, *g)
	}
	slices.SortFunc(all, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return all[:min(len(all), MaxPageSize)], nil
}

// MembersByLoad returns Members, beginning with those that have the most unacknowledged messages.
func (g *Group) MembersByLoad() []string {
	load := func(id string) int {
		if n, connected := g.Unacknowledged[id]; connected {
			return n
		}
		return -1
	}
	return slices.SortedFunc(slices.Values(g.Members), func(a, b string) int { return cmp.Or(load(b)-load(a), cmp.Compare(a, b)) })
}

// limitMembers removes duplicates, and keeps the members that are most likely to hold the group up.
func (g *Group) limitMembers() {
	all := slices.Compact(g.MembersByLoad())
	g.Count, g.Members = len(all), append([]string{}, all[:min(len(all), maxMembers)]...)
	slices.Sort(g.Members)
	for _, id := range all[len(g.Members):] {
		delete(g.Unacknowledged, id)
	}
}
