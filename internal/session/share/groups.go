// Package share implements shared subscriptions. The clients that subscribe to
// "$share/workers/jobs/#" are the members of one group, and each message goes to one of them.
//
// For example, w1 and w2 are members of a group. Message 41 goes to w1, and 42 to w2. w1 is now
// full, so 43 also goes to w2. When neither has room, the group's cursor stays at 44, and the group
// catches up from there after the next acknowledgment. If w1 disconnects without acknowledging 41,
// the group sends that message to w2.
//
// A group uses its members through the Member interface, which package session implements. In a
// cluster, each node dispatches a part of the group's messages; see part.go.
//
// A Group keeps the members, the lock, the unacknowledged messages and the reports to other nodes.
// Its dispatcher owns the cursors, and chooses the member for each message. An ordinary group, as
// in the example, uses roundRobin. An ordered group uses byTopic, which gives all messages of a
// topic to one member at a time. mode.go chooses between the two.
package share

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configure Groups. All fields are required.
type Options struct {
	Store   Store
	Router  *router.Router
	Log     *throttle.Logger
	Lagging *atomic.Int64 // times that a group fell back from live delivery to catch-up
	Dropped *drop.Ledger
	Now     func() time.Time // the clock by which messages expire
	Ordered []string         // the share names of the ordered groups; may be empty
	// Prefetcher is nil if the store's reads take no round trips.
	Prefetcher store.Prefetcher
	// StoredReaders loads the members of a group that have a stored session, unless skip returns
	// true. readerOf returns the client ID of one that may read a topic, or "" if there is none.
	StoredReaders func(group string, skip func(client string) bool) (readerOf func(name string) string, err error)
	// IsPurged reports whether a session is under a ban with purge. No group waits for such a
	// member. It must not block.
	IsPurged func(client, user string) bool
	// Task wraps run in a background task, and returns a function that schedules the task. Calls to
	// run must not overlap, and may block on the store. If run returns true, the task must be
	// scheduled again immediately.
	Task func(run func() (again bool)) (schedule func())
}

// Store is the part of store.Store that groups need.
type Store interface {
	store.Log
	store.Shares
	Change(c *store.Change, done store.Completion, token uint64)
	Load(client string) (*store.Session, error)
}

// Groups holds the groups of this node. A group is created by its first member, and deleted when it
// has neither connected nor offline members.
type Groups struct {
	opts Options
	// clustered is true if other nodes may have members too. A group then exists on this node only
	// while it has connected members here, and Group.stored is unused.
	clustered bool

	mu      sync.Mutex // taken before Group.mu; see session.Manager.mu for the full lock order
	byName  map[string]*Group
	emptied chan struct{} // if not nil, closed when the last group is gone
}

// Load restores the stored groups. They have no connected members yet.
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

// find returns the group with the given name, or nil if there is none.
func (gs *Groups) find(name string) *Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	return gs.byName[name]
}

// list returns all groups, in no particular order.
func (gs *Groups) list() []*Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	all := make([]*Group, 0, len(gs.byName))
	for _, g := range gs.byName {
		all = append(all, g)
	}
	return all
}

// Join makes m a connected member of the named group, replacing its previous membership if it has
// one. through is the member's subscription. A new group starts at that subscription's Start
// positions. In queues that have no such position, it starts at the time given by since. See
// store.Subscription.
func (gs *Groups) Join(m Member, name string, through *router.Subscription, since int64) *Group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[name]
	if g == nil {
		g = gs.newGroup(name, through.Filter, through.Start)
		g.since = since
		var from progress
		from.cursors.AddLive(g.sub.Start)
		g.start(from)
		gs.byName[name] = g
		gs.opts.Router.AddNew(&g.sub)
		if last := gs.opts.Router.LastEarly(); last > 0 { // later ones must not overtake its record
			g.mu.Lock()
			g.early.NoteUnsent(last)
			g.mu.Unlock()
		}
	}
	g.join(m, through)
	m.Joined(g)
	g.scheduleSync()
	return g
}

func (g *Group) join(m Member, through *router.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	// The session log rejects the deliveries to members from before the node was declared dead, but
	// would accept those to this member.
	g.checkEpochLocked()
	queues := g.opts.Store.Queues(through.Filter)
	// skip QoS 0 messages that were published while no member was connected
	if len(g.members) == 0 {
		for _, q := range queues {
			g.skipQoS0Locked(q, g.opts.Store.Next(q))
		}
	}
	g.members = slices.DeleteFunc(g.members, func(o member) bool { return o.Member == m })
	g.members = append(g.members, member{m, through})
	g.declined.lineup.Add(1)
	g.dirty = true
	if g.groups.clustered {
		g.dispatcher.joinedLocked(nil) // the cursors are set when the node acquires units
		return
	}
	if m.IsPersistent() {
		if len(g.stored) == 0 {
			g.founded = through.Start
		}
		g.stored[m.ID()] = struct{}{}
	}
	g.dispatcher.joinedLocked(queues)
}

// Leave permanently removes m from the named group. Deliveries that are in flight are still
// completed [MQTT-3.10.4-3]. It returns the group, or nil if there is none.
func (gs *Groups) Leave(m Member, name string) *Group {
	g := gs.find(name)
	if g != nil {
		g.Leave(m, true)
		gs.EndUnused([]*Group{g})
	}
	return g
}

// Leave removes m from the connected members. The client remains an offline member unless the
// permanently flag is set. Groups.EndUnused must be called afterwards.
func (g *Group) Leave(m Member, permanently bool) {
	g.mu.Lock()
	g.members = slices.DeleteFunc(g.members, func(o member) bool { return o.Member == m })
	if len(g.members) == 0 { // the filter is no longer watched, so the next member has to catch up
		g.dispatcher.freezeLocked()
		g.Reconsider()
	}
	g.dispatcher.leftLocked()
	if permanently {
		delete(g.stored, m.ID())
	}
	g.dirty = true
	g.mu.Unlock()
	g.Resume() // the group may be waiting on a message that only this member could read
}

// EndUnused deletes those of the given groups that have no members left.
func (gs *Groups) EndUnused(some []*Group) {
	if gs.clustered { // the task deletes the group once the other nodes have been notified
		for _, g := range some {
			g.scheduleSync()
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

// Requeue calls Group.Requeue for a group that the member has already left. It returns false if the
// group no longer exists.
func (gs *Groups) Requeue(name string, messages []store.Position) bool {
	g := gs.find(name)
	if g != nil {
		g.Requeue(messages)
	}
	return g != nil
}

// Adopt is called after m has left the named group. If m was the last member, Adopt transfers the
// group's unacknowledged messages to the member's session, so that their delivery is completed even
// after a crash [MQTT-3.10.4-3]. It reports whether there were any such messages.
func (gs *Groups) Adopt(m Member, name string) bool {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.byName[name]
	if g == nil {
		return len(m.Adopt(name)) > 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return gs.clustered && len(g.members) == 0 && g.dispatcher.adoptLocked(m)
}

// Detach notes that a client has disconnected with a QoS 2 delivery that it has not answered, and
// that its session keeps the delivery.
func (gs *Groups) Detach(name, client string, at store.Position) {
	if g := gs.find(name); g != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.dispatcher.detachLocked(at, client)
	}
}

// Forget removes a deleted session from its groups. The QoS 2 deliveries that it had started are
// lost [MQTT-4.8.2-5].
func (gs *Groups) Forget(old *store.Session) {
	for i := range old.Inflight {
		if in := &old.Inflight[i]; in.Group != "" {
			if !in.Released { // otherwise the member has the message
				gs.opts.Dropped.DropUnread(in.Group, in.At, 1, drop.SharedGone)
			}
			gs.Acked(in.Group, in.At)
		}
	}
	var groups []*Group
	for sub := range old.Filters() {
		if g := gs.find(sub.Filter); g != nil {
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

// Acked completes a delivery that came through the named group.
func (gs *Groups) Acked(name string, at store.Position) {
	if g := gs.find(name); g != nil {
		g.Acked(at)
	}
}

// Save stores the progress of all groups, and has them review their declined and held messages.
func (gs *Groups) Save() {
	for _, g := range gs.list() {
		g.mu.Lock()
		g.reviewSoonLocked()
		g.dispatcher.tickLocked()
		g.mu.Unlock()
		if gs.clustered {
			g.saveReport()
		} else if ch := g.takeProgress(); ch != nil {
			gs.opts.Store.Change(ch, nil, 0)
		}
	}
}
