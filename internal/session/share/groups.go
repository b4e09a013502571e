// Package share is shared subscriptions: clients that subscribe to "$share/workers/jobs/#" are the members of one group, and each message goes to one of them.
//
// Example: w1 and w2 are members of a group. Message 41 goes to w1, 42 to w2. w1 takes no more, so 43 goes to w2. When neither has room, the group's cursor stays at 44, and the group
// reads the store from there when one of them acknowledges something. When w1 leaves without an acknowledgement for 41, the group hands that to w2.
//
// A group knows its members by the interface Member; package session implements it. Where several processes share the store, part.go says which messages are this one's.
package share

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options of Groups. All are demanded.
type Options struct {
	Store    Store
	Router   *router.Router
	Log      *throttle.Logger
	Counters Counters
	// Task returns a function that has run called soon, by one goroutine at a time. There run may wait for the store. It is called again at once when it reports that there is more to do.
	Task func(run func() (again bool)) (schedule func())
}

// Store is what groups need of a store.
type Store interface {
	store.Log
	store.Shares
	Change(c *store.Change, done store.Completion, token uint64)
}

// Counters are told what groups do.
type Counters struct {
	Lagging *atomic.Int64 // times that a group left the tail
	Full    *atomic.Int64 // messages of QoS 0 that no member had room for
	Lost    *atomic.Int64 // offsets that a group found no longer kept
	Ended   *atomic.Int64 // QoS 2 deliveries whose session has ended [MQTT-4.8.2-5]
}

// Groups are the groups of this process. A group begins with its first member and ends with its last, connected or stored.
type Groups struct {
	opts      Options
	clustered bool // other processes may have members too; then a group is here while this one has, and Group.stored is not used

	mu      sync.Mutex // before Group.mu; session.Manager.mu has the order of all
	byName  map[string]*Group
	emptied chan struct{} // not nil: to be closed when there are none
}

// Load brings the stored groups back; nobody is connected yet.
func Load(o Options) (*Groups, error) {
	gs := &Groups{opts: o, clustered: o.Store.Clustered(), byName: map[string]*Group{}}
	if gs.clustered {
		return gs, nil
	}
	all, err := o.Store.Groups()
	if err != nil {
		return nil, err
	}
	for i := range all {
		from := &all[i]
		_, filter, _, err := topic.ParseShare(from.Filter)
		if err != nil {
			return nil, err
		}
		g := gs.newGroup(from.Filter, filter, nil)
		g.restore(from)
		gs.byName[g.name] = g
		o.Router.Add(&g.sub)
	}
	return gs, nil
}

// find returns the group with this name; nil: there is none.
func (gs *Groups) find(name string) *Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return gs.byName[name]
}

// list returns all groups, in no order.
func (gs *Groups) list() []*Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	all := make([]*Group, 0, len(gs.byName))
	for _, g := range gs.byName {
		all = append(all, g)
	}
	return all
}

// Join makes m a connected member of the group with this name, in place of what it was there. The group begins where the subscription does, if it is new: through.Start, and since as in
// store.Subscription.
func (gs *Groups) Join(m Member, name string, through *router.Subscription, since int64) *Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[name]
	if g == nil {
		g = gs.newGroup(name, through.Filter, through.Start)
		g.since = since
		gs.byName[name] = g
		gs.opts.Router.Add(&g.sub)
	}
	g.join(m, through)
	m.Joined(g)
	g.scheduleLook()
	return g
}

func (g *Group) join(m Member, through *router.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	queues := g.opts.Store.Queues(through.Filter)
	if len(g.members) == 0 { // QoS 0 is for those who are there when it happens
		for _, q := range queues {
			g.passQoS0Locked(q, g.opts.Store.Next(q))
		}
	}
	g.members = slices.DeleteFunc(g.members, func(o member) bool { return o.Member == m })
	g.members = append(g.members, member{m, through})
	g.dirty = true
	if g.groups.clustered {
		return
	}
	if m.IsKept() {
		if len(g.stored) == 0 {
			g.founded = through.Start
		}
		g.stored[m.ID()] = struct{}{}
	}
	for _, q := range queues {
		g.cursorLocked(q)
	}
}

// Leave ends a membership for good; what is under way is completed [MQTT-3.10.4-3]. It returns the group; nil: there is none.
func (gs *Groups) Leave(m Member, name string) *Group {
	g := gs.find(name)
	if g != nil {
		g.Leave(m, true)
		gs.EndUnused([]*Group{g})
	}
	return g
}

// Leave ends a connected membership; if not for good, m stays a stored member. Groups.EndUnused has to follow.
func (g *Group) Leave(m Member, forGood bool) {
	g.mu.Lock()
	g.members = slices.DeleteFunc(g.members, func(o member) bool { return o.Member == m })
	if len(g.members) == 0 { // nobody watches any more: what comes is read when somebody joins
		g.cursors.Freeze(g.opts.Router.Done)
	}
	if forGood {
		delete(g.stored, m.ID())
	}
	g.dirty = true
	g.mu.Unlock()
	g.Resume() // the group may have waited for this member alone: the others may not read what is next
}

// EndUnused ends those of some groups that have no member left.
func (gs *Groups) EndUnused(some []*Group) {
	if gs.clustered { // in this process, once the others know
		for _, g := range some {
			g.scheduleLook()
		}
		return
	}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for _, g := range some {
		g.mu.Lock()
		if len(g.members) == 0 && len(g.stored) == 0 && !g.ended {
			g.ended = true
			delete(gs.byName, g.name)
			gs.opts.Router.Remove(&g.sub)
		}
		g.mu.Unlock()
	}
}

// GiveBack is Group.GiveBack for a group that the member had left before; false: it has ended.
func (gs *Groups) GiveBack(name string, messages []store.Position) bool {
	g := gs.find(name)
	if g != nil {
		g.GiveBack(messages)
	}
	return g != nil
}

// Adopt makes those messages m's own that came through a group which m has left, if the group has ended with that: a delivery that has begun is
// completed [MQTT-3.10.4-3], over a crash too. It reports whether there were any.
func (gs *Groups) Adopt(m Member, name string) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[name]
	if g == nil {
		return len(m.Adopt(name)) > 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !gs.clustered || len(g.members) > 0 {
		return false
	}
	g.dirty = true
	adopted := m.Adopt(name)
	for _, at := range adopted {
		delete(g.outstanding, at)
	}
	return len(adopted) > 0
}

// Forget ends the memberships of a session that was removed; QoS 2 deliveries begun with it are lost [MQTT-4.8.2-5].
func (gs *Groups) Forget(old *store.Session) {
	for i := range old.Inflight {
		if in := &old.Inflight[i]; in.Group != "" {
			gs.opts.Counters.Ended.Add(1)
			gs.Acked(in.Group, in.At)
		}
	}
	var groups []*Group
	for i := range old.Subscriptions {
		if g := gs.find(old.Subscriptions[i].Filter); g != nil {
			groups = append(groups, g)
		}
	}
	for _, g := range groups {
		g.mu.Lock()
		delete(g.stored, old.Client)
		g.mu.Unlock()
	}
	gs.EndUnused(groups)
}

// Acked ends a delivery that came through the group with this name.
func (gs *Groups) Acked(name string, at store.Position) {
	if g := gs.find(name); g != nil {
		g.Acked(at)
	}
}

// Save writes where the groups stand.
func (gs *Groups) Save() {
	for _, g := range gs.list() {
		if gs.clustered {
			g.saveReport()
		} else if ch := g.takeProgress(); ch != nil {
			gs.opts.Store.Change(ch, nil, 0)
		}
	}
}
