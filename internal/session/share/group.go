package share

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Group is one shared subscription: each message goes to one connected member that has room, in turn; with none it waits in the
// store. What a member that leaves had at QoS 1 goes to another at once; QoS 2 that began stays with its session [MQTT-4.8.2-4].
type Group struct {
	groups   *Groups
	opts     *Options
	name     string // "$share/name/filter"
	schedule func() // has run called
	sub      router.Subscription
	query    store.Query // of the pages that it reads

	waiting atomic.Bool // something is owed and no member had room

	mu          sync.Mutex // held while members are called
	ended       bool
	members     []member            // connected
	stored      map[string]struct{} // client ids of members that outlive their connection
	founded     []store.Position    // start of the first of them: store.Group.Founded
	since       int64               // store.Group.Since
	turn        int
	cursors     cursor.List
	lastRead    store.Queue                 // queue that was read last
	tries       int                         // see cursor.List.Join
	returned    []store.Position            // by members that left; to be handed out first, in order
	outstanding map[store.Position]struct{} // handed out and not acknowledged, and what was returned
	exact       map[store.Position]struct{} // QoS 2 deliveries begun in an earlier process
	pastQoS0    map[store.Queue]int64       // what is below, at QoS 0, came before the group had a member here, or was given or dropped
	dirty       bool
	retrying    bool // a timer runs
	pause       cursor.Pause
	part        part
}

type member struct {
	Member
	through *router.Subscription
}

func (gs *Groups) newGroup(name, filter string, start []store.Position) *Group {
	g := &Group{groups: gs, opts: &gs.opts, name: name, stored: map[string]struct{}{}, outstanding: map[store.Position]struct{}{}}
	g.schedule = gs.opts.Task(g.runTask)
	g.sub.Target = g
	g.sub.Filter = filter
	g.query = store.Query{Filters: []string{filter}, Match: matches(filter), Ready: g.storeIsReady}
	if g.groups.clustered { // where it stands is told with its units
		g.founded = start
		return g
	}
	g.part.units = store.AllUnits
	g.sub.Start = start
	g.cursors.Follow(start)
	return g
}

// Name is "$share/name/filter".
func (g *Group) Name() string { return g.name }

// Deliver implements router.Target.
func (g *Group) Deliver(rec *store.Record, subs []*router.Subscription) {
	if !subs[0].Wants(rec.Position) {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.part.units == 0 {
		return
	}
	if rec.QoS == 0 {
		g.handOutQoS0Locked(rec)
		return
	}
	p := g.cursorLocked(rec.Queue)
	if !p.Live || rec.Offset < p.Next {
		return
	}
	if !g.isMineLocked(rec.Position) {
		p.Next = rec.Offset + 1
		return
	}
	if !g.handOutOrWaitLocked(rec) {
		p.Live, p.Next = false, rec.Offset
		g.cursors.FallBack(g.opts.Store.Spread(rec.Queue), g.opts.Router.Done)
		g.opts.Counters.Lagging.Add(1)
		return
	}
	p.Next = rec.Offset + 1
	g.dirty = true
}

// handOutQoS0Locked hands a message of QoS 0 out, or drops it, once: it comes from the tail, and where a store has it, also to a group that reads on.
func (g *Group) handOutQoS0Locked(rec *store.Record) {
	if rec.Offset >= 0 && rec.Offset < g.pastQoS0[rec.Queue] || !g.isMineLocked(rec.Position) {
		return
	}
	g.passQoS0Locked(rec.Queue, rec.Offset+1)
	if !g.handOutLocked(rec) && len(g.members) > 0 {
		g.opts.Counters.Full.Add(1)
	}
}

// passQoS0Locked notes that messages of QoS 0 below next are dealt with.
func (g *Group) passQoS0Locked(q store.Queue, next int64) {
	if g.pastQoS0 == nil {
		g.pastQoS0 = map[store.Queue]int64{}
	}
	g.pastQoS0[q] = max(g.pastQoS0[q], next)
}

// cursorLocked is where the group stands in q. A queue that comes to be known begins when the group did.
func (g *Group) cursorLocked(q store.Queue) *cursor.Cursor {
	p := g.cursors.Find(q)
	if p == nil {
		p = g.cursors.At(q)
		p.Live, p.Since = false, g.since
		g.schedule()
	}
	return p
}

// handOutOrWaitLocked is handOutLocked; when nobody takes rec, the next member that has room schedules the group.
func (g *Group) handOutOrWaitLocked(rec *store.Record) bool {
	if g.handOutLocked(rec) {
		return true
	}
	g.waiting.Store(true)
	if !g.handOutLocked(rec) { // again: room may have come before anybody knew that the group waits
		return false
	}
	g.waiting.Store(false)
	return true
}

// handOutLocked hands rec to the next member that takes it. What no member may read is dealt with: it must not hold up the rest.
func (g *Group) handOutLocked(rec *store.Record) bool {
	denied := 0
	for range g.members {
		g.turn = (g.turn + 1) % len(g.members)
		to := g.members[g.turn]
		switch to.Offer(rec, to.through, g.name) {
		case Pending:
			g.outstanding[rec.Position] = struct{}{}
			return true
		case Sent:
			return true
		case Denied:
			denied++
		case Full:
		}
	}
	return denied > 0 && denied == len(g.members)
}

// Resume has the group go on if it waits for a member that has room, as the caller has now.
func (g *Group) Resume() {
	if g.waiting.Swap(false) {
		g.schedule()
	}
}

// runTask is the group's task: it hands out what was given back, then what no member had room for.
func (g *Group) runTask() (again bool) {
	if !g.followShare() || !g.handOutReturned() {
		return false
	}
	g.mu.Lock()
	p := g.cursors.Behind(g.lastRead)
	if p == nil || p.IsBlocked() || len(g.members) == 0 || g.ended {
		g.mu.Unlock()
		return false
	}
	free := g.findRoomLocked()
	if free == 0 {
		g.mu.Unlock()
		return false
	}
	all := g.cursors.Together(p, g.opts.Store.Spread(p.Queue))
	g.cursors.SetPending(all, true)
	g.lastRead = p.Queue
	g.mu.Unlock()

	pg, at, err := cursor.ReadPage(g.opts.Store, all, &g.query, cursor.PageSize(free))
	if errors.Is(err, store.ErrPending) {
		return true
	}
	g.mu.Lock()
	g.cursors.SetPending(all, false)
	g.mu.Unlock()
	switch {
	case err != nil:
		return g.noteReadFailure(at, err)
	case pg == nil:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.cursors.FallBack(g.opts.Store.Spread(at.Queue), g.opts.Router.Done)
		return true
	case pg.Missed > 0:
		g.opts.Counters.Lost.Add(pg.Missed)
		g.opts.Log.Warn("a shared subscription waited for longer than messages are kept", "group", g.name, "offsets", pg.Missed, "hint", cursor.MissedHint)
	}
	return g.handOutPage(pg)
}

// storeIsReady is store.Query.Ready.
func (g *Group) storeIsReady() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cursors.SetPending(g.cursors, false)
	g.schedule()
}

// findRoomLocked returns how many messages the members take before they acknowledge one. 0: they take none, or a moment is waited for more room; then the group is
// scheduled.
func (g *Group) findRoomLocked() int {
	g.waiting.Store(true) // first: room may come before all members were asked
	free, window := 0, 0
	for _, m := range g.members {
		takes, most := m.Room()
		free += takes
		window += most
	}
	if free == 0 || !g.pause.Over(free, window, g.endPause) {
		return 0
	}
	g.waiting.Store(false)
	return free
}

func (g *Group) endPause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pause.End()
	g.schedule()
}

// handOutPage hands out what was read, as far as members have room, and rejoins the tail when it is reached.
func (g *Group) handOutPage(pg *cursor.Page) (again bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.dirty = true
	for _, from := range pg.From {
		p := g.cursors.At(from.Queue)
		p.Next, p.Since = from.Offset, 0
	}
	for i := range pg.Records {
		rec := &pg.Records[i]
		g.cursors.At(rec.Queue).Next = rec.Offset
		if _, begun := g.exact[rec.Position]; begun || !g.sub.Wants(rec.Position) || !g.isMineLocked(rec.Position) {
			continue
		}
		if rec.QoS == 0 {
			g.handOutQoS0Locked(rec)
			continue
		}
		if !g.handOutOrWaitLocked(rec) {
			return false
		}
	}
	for _, at := range pg.Next {
		g.cursors.At(at.Queue).Next = at.Offset
	}
	g.cursors.Join(pg, g.opts.Store.Next, &g.tries)
	return !g.cursors.Live()
}

// handOutReturned hands out what members gave back; it reports whether all of it was taken.
func (g *Group) handOutReturned() bool {
	for {
		g.mu.Lock()
		if len(g.returned) == 0 || len(g.members) == 0 {
			empty := len(g.returned) == 0
			g.mu.Unlock()
			return empty
		}
		at := g.returned[0]
		g.mu.Unlock()
		rec, err := g.opts.Store.Get(at)
		if err != nil && !errors.Is(err, store.ErrExpired) {
			g.noteReadFailure(at, err)
			return false
		}
		if !g.handOutReturnedOne(&rec, at, err) {
			return false
		}
	}
}

func (g *Group) handOutReturnedOne(rec *store.Record, at store.Position, err error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.outstanding, at)
	switch {
	case err != nil:
		g.opts.Counters.Lost.Add(1)
	case !g.handOutOrWaitLocked(rec):
		g.outstanding[at] = struct{}{}
		return false
	}
	g.returned = g.returned[1:]
	g.dirty = true
	return true
}

// noteReadFailure: what is out of reach is tried again later, and holds up nothing else. It reports whether there is more to do at once.
func (g *Group) noteReadFailure(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrAway) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.cursors.At(from.Queue).Away = true
		if !g.retrying && !g.ended {
			g.retrying = true
			time.AfterFunc(cursor.RetryAfter, g.retryAway)
		}
		return true
	}
	g.opts.Log.Error("reading for a shared subscription failed; it waits for a member to join", "group", g.name, "offset", from.Offset, "err", err)
	return false
}

// retryAway has what was out of reach tried again.
func (g *Group) retryAway() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.retrying = false
	g.cursors.Retry()
	g.schedule()
}

// Acked ends the delivery of the message at p.
func (g *Group) Acked(p store.Position) {
	g.mu.Lock()
	delete(g.outstanding, p)
	g.dirty = true
	g.mu.Unlock()
}

// GiveBack takes messages back that a member which leaves had not acknowledged, to hand them out again.
func (g *Group) GiveBack(messages []store.Position) {
	if len(messages) == 0 {
		return
	}
	g.mu.Lock()
	for _, at := range messages {
		g.returned = append(g.returned, at)
		g.outstanding[at] = struct{}{} // it is, unless the group ended meanwhile and began again
	}
	g.dirty = true
	g.mu.Unlock()
	g.schedule()
}

// takeProgress returns the change that says where the group stands; nil when nothing changed or it is not stored.
func (g *Group) takeProgress() *store.Change {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.dirty || len(g.stored) == 0 || g.ended {
		return nil
	}
	g.dirty = false
	ch := &store.Change{Kind: store.GroupProgress, Cursor: g.cursors.Positions(g.opts.Router.Done)}
	ch.Subscription.Filter, ch.Subscription.Start = g.name, g.founded
	for p := range g.outstanding {
		ch.Outstanding = append(ch.Outstanding, p)
	}
	return ch
}

// restore has the group stand where the store says.
func (g *Group) restore(from *store.Group) {
	g.founded, g.since = from.Founded, from.Since
	for _, id := range from.Members {
		g.stored[id] = struct{}{}
	}
	for _, at := range from.Cursor {
		g.cursors = append(g.cursors, cursor.Cursor{Queue: at.Queue, Next: at.Offset})
	}
	g.exact = map[store.Position]struct{}{}
	for _, p := range from.Exact {
		g.exact[p] = struct{}{}
	}
	for _, p := range from.Outstanding {
		g.outstanding[p] = struct{}{}
		if _, begun := g.exact[p]; !begun {
			g.returned = append(g.returned, p)
		}
	}
	slices.SortFunc(g.returned, func(a, b store.Position) int { return int(a.Offset - b.Offset) })
}

func matches(filter string) func(string) bool {
	return func(name string) bool { return topic.Match(filter, name) }
}
