package share

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Group is a shared subscription group. Its dispatcher gives each message to one connected member.
// If no suitable member has room, the message waits in the store.
//
// When a member leaves, its unacknowledged QoS 1 messages go to another member immediately. A QoS 2
// delivery that has started stays with the member's session [MQTT-4.8.2-4].
type Group struct {
	groups     *Groups
	opts       *Options
	name       string // "$share/name/filter"
	schedule   func() // schedules runTask
	sub        router.Subscription
	wantsOrder bool // Options.Ordered lists the group

	waiting atomic.Bool // a message is pending and no member had room
	resumed atomic.Bool // the lanes that are stuck should try again
	rewind  atomic.Pointer[rewindRequest]

	mu         sync.Mutex // held during calls to members
	dispatcher dispatcher // replaced when the mode changes; see mode.go
	ended      bool
	members    []member            // the connected members
	stored     map[string]struct{} // the client IDs of members with a persistent session
	// the start positions of the first persistent member; see store.Group.Founded
	founded []store.Position
	since   int64 // store.Group.Since
	// unacknowledged messages that departed members gave back; dispatched first, in order
	returned    []store.Position
	outstanding map[store.Position]struct{} // unacknowledged messages, including those in returned
	// QoS 2 deliveries that were started by another node or before a restart
	qos2Started map[store.Position]struct{}
	// QoS 0 messages below these offsets were already handled, or were published before any member
	// joined on this node
	pastQoS0 map[store.Queue]int64
	early    cursor.Early
	dirty    bool
	part     part
	declined declined
	exchange offerExchange

	lookahead store.Lookahead // for getListed
	// for Groups.Wait: the last failed read, and the publishers of the latest messages
	readErr    error
	readErrAt  store.Position
	publishers fair.Majority
}

type member struct {
	Member
	through *router.Subscription
}

// newGroup returns a group without a dispatcher. The caller must call start or restore.
func (gs *Groups) newGroup(name, filter string, start []store.Position) *Group {
	g := &Group{groups: gs, opts: &gs.opts, name: name, stored: map[string]struct{}{}, outstanding: map[store.Position]struct{}{}}
	g.schedule = gs.opts.Task(g.runTask)
	g.declined.lineup.Store(rand.Uint64() >> 1)
	shareName, _, _, _ := topic.ParseShare(name) // SUBSCRIBE has validated it
	g.wantsOrder = slices.Contains(gs.opts.Ordered, shareName)
	g.sub.Target = g
	g.sub.Filter = filter
	if g.groups.clustered { // the cursors are set when the node acquires units; see part
		g.founded = start
		return g
	}
	g.part.units = store.AllUnits
	g.sub.Start = start
	return g
}

// Name returns the group's name, "$share/name/filter".
func (g *Group) Name() string { return g.name }

// Deliver implements router.Target.
func (g *Group) Deliver(rec *store.Record, subs []*router.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.part.units == 0 || !subs[0].Precedes(rec):
	case rec.IsEarly():
		g.dispatchEarlyLocked(rec)
	default:
		if rec.MayWait() {
			g.publishers.Add(rec.Publisher.Client, 1)
		}
		g.dispatcher.deliverLocked(rec)
	}
}

// get reads one of the group's messages again, with the topic under which it was dispatched.
func (g *Group) get(at store.Position) (store.Record, error) {
	rec, err := g.opts.Store.Get(at)
	return *rec.For(g.sub.Filter, nil), err
}

// getListed is like Group.get for a message in a list that g.mu guards. It also lets the store read
// the messages that follow in the list.
func getListed[T any](g *Group, at store.Position, list *[]T, positionOf func(T) store.Position) (store.Record, error) {
	rec, err := g.get(at)
	if err != nil || g.opts.Prefetcher == nil {
		return rec, err
	}

	g.mu.Lock()
	rest := (*list)[slices.IndexFunc(*list, func(e T) bool { return positionOf(e) == at })+1:]
	batch := slices.Clone(rest[:g.lookahead.After(&rec, len(rest))])
	g.mu.Unlock()
	for _, next := range batch {
		g.opts.Prefetcher.Prefetch(positionOf(next))
	}
	return rec, nil
}

// itself is the positionOf of getListed for a list of positions.
func itself(at store.Position) store.Position { return at }

// Resume schedules the group if it is waiting. A member calls it when it has room again.
func (g *Group) Resume() {
	if g.waiting.Swap(false) {
		g.resumed.Store(true)
		g.schedule()
	}
}

// runTask is the group's background task. It dispatches returned messages first, and then catches
// up from the log. It reports whether it should run again immediately.
func (g *Group) runTask() (again bool) {
	g.applyRewind()
	if !g.syncShare() {
		return false
	}
	g.reviewDeclined()
	g.mu.Lock()
	d := g.dispatcher
	d.wakeLocked()
	g.mu.Unlock()
	g.answerOffers()
	return d.catchUp()
}

// Acked completes the delivery of the message at p.
func (g *Group) Acked(p store.Position) {
	g.mu.Lock()
	g.finishLocked(p)
	g.mu.Unlock()
}

func (g *Group) finishLocked(p store.Position) {
	delete(g.outstanding, p)
	g.dirty = true
	g.dispatcher.ackLocked(p)
}

// Requeue takes back the unacknowledged messages of a departing member, so that they are dispatched
// again.
func (g *Group) Requeue(messages []store.Position) {
	if len(messages) == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requeueLocked(messages)
}

func (g *Group) requeueLocked(messages []store.Position) {
	for _, at := range g.dispatcher.requeueLocked(messages) {
		if _, mine := g.outstanding[at]; !mine && g.groups.clustered { // see checkEpochLocked
			continue
		}
		g.returned = append(g.returned, at)
		// already present, unless the group was deleted and recreated
		g.outstanding[at] = struct{}{}
	}
	g.dirty = true
	g.schedule()
}

// takeProgress returns a GroupProgress change, or nil if nothing has changed or the group has no
// persistent members.
func (g *Group) takeProgress() *store.Change {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.takeProgressLocked()
}

func (g *Group) takeProgressLocked() *store.Change {
	if !g.dirty || len(g.stored) == 0 || g.ended {
		return nil
	}
	g.dirty = false
	ch := &store.Change{Kind: store.GroupProgress}
	ch.Subscription.Filter, ch.Subscription.Start = g.name, g.founded
	for p := range g.outstanding {
		ch.Outstanding = append(ch.Outstanding, p)
	}
	g.dispatcher.fillChangeLocked(ch)
	ch.SentEarly = g.early.Positions(ch.Cursor)
	return ch
}

// restore initializes the group from its stored state.
func (g *Group) restore(from *store.Group) {
	g.founded, g.since = from.Founded, from.Since
	for _, id := range from.Members {
		g.stored[id] = struct{}{}
	}
	g.early.Resume(from.SentEarly)
	g.qos2Started = map[store.Position]struct{}{}
	for _, p := range from.QoS2Started {
		g.qos2Started[p] = struct{}{}
	}
	for _, p := range from.Outstanding {
		g.outstanding[p] = struct{}{}
		if _, begun := g.qos2Started[p]; !begun || g.wantsOrder { // it will hold its lane
			g.returned = append(g.returned, p)
		}
	}
	sortByOffset(g.returned)
	g.start(progress{cursors: cursorsAt(from.Cursor), topicCursors: from.ByTopic})
}
