package share

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Group is a shared subscription group. It dispatches each message round-robin to one connected
// member that has room. If no member has room, the message waits in the store.
//
// When a member leaves, its unacknowledged QoS 1 messages go to another member immediately. A QoS 2
// delivery that has started stays with the member's session [MQTT-4.8.2-4].
type Group struct {
	groups     *Groups
	opts       *Options
	name       string // "$share/name/filter"
	schedule   func() // schedules runTask
	sub        router.Subscription
	query      store.Query // the query for catch-up reads
	wantsOrder bool        // Options.Ordered lists the group

	waiting atomic.Bool // a message is pending and no member had room
	resumed atomic.Bool // the lanes that are stuck should try again
	rewind  atomic.Pointer[rewindRequest]

	mu      sync.Mutex // held during calls to members
	ended   bool
	members []member            // the connected members
	stored  map[string]struct{} // the client IDs of members with a persistent session
	// the start positions of the first persistent member; see store.Group.Founded
	founded  []store.Position
	since    int64 // store.Group.Since
	turn     int
	cursors  cursor.List
	lastRead store.Queue // the queue that was read last
	tries    int         // see cursor.List.Join
	// unacknowledged messages that departed members gave back; dispatched first, in order
	returned    []store.Position
	outstanding map[store.Position]struct{} // unacknowledged messages, including those in returned
	// QoS 2 deliveries that were started by another node or before a restart
	qos2Started map[store.Position]struct{}
	// QoS 0 messages below these offsets were already handled, or were published before any member
	// joined on this node
	pastQoS0 map[store.Queue]int64
	dirty    bool
	retrying bool // the retry timer is running
	pause    cursor.Pause
	part     part
	declined declined
	relay    relay
	order    *byTopic           // replaces cursors if the group is ordered, and is nil otherwise
	byTopic  *store.UnitCursors // the stored cursors of a group that is or was ordered
}

type member struct {
	Member
	through *router.Subscription
}

func (gs *Groups) newGroup(name, filter string, start []store.Position) *Group {
	g := &Group{groups: gs, opts: &gs.opts, name: name, stored: map[string]struct{}{}, outstanding: map[store.Position]struct{}{}}
	g.schedule = gs.opts.Task(g.runTask)
	g.declined.lineup.Store(rand.Uint64() >> 1)
	shareName, _, _, _ := topic.ParseShare(name) // SUBSCRIBE has validated it
	g.wantsOrder = slices.Contains(gs.opts.Ordered, shareName)
	g.sub.Target = g
	g.sub.Filter = filter
	g.query = store.Query{Filters: []string{filter}, Match: matches(filter), Ready: g.storeIsReady}
	if g.groups.clustered { // the cursors are set when the node acquires units; see part
		g.founded = start
		return g
	}
	g.part.units = store.AllUnits
	g.sub.Start = start
	g.cursors.AddLive(start)
	return g
}

// Name returns the group's name, "$share/name/filter".
func (g *Group) Name() string { return g.name }

// Deliver implements router.Target.
func (g *Group) Deliver(rec *store.Record, subs []*router.Subscription) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.part.units == 0 || !subs[0].Wants(rec.Position) {
		return
	}
	if g.order != nil {
		g.order.deliverInOrderLocked(rec)
		return
	}
	if rec.QoS == 0 {
		g.dispatchQoS0Locked(rec)
		return
	}
	p := g.cursorLocked(rec.Queue)
	if !p.Live || rec.Offset < p.Next {
		return
	}
	// the unit's previous holder may have read further than this node has
	if _, begun := g.qos2Started[rec.Position]; begun || !g.isMineLocked(rec) {
		p.Next = rec.Offset + 1
		return
	}
	if !g.dispatchOrWaitLocked(rec) {
		p.Live, p.Next = false, rec.Offset
		g.cursors.FallBack(g.opts.Store.Spread(rec.Queue), g.opts.Router.Done)
		g.opts.Lagging.Add(1)
		return
	}
	p.Next = rec.Offset + 1
	g.dirty = true
}

// dispatchQoS0Locked dispatches a QoS 0 message, or drops it if no member has room. It ignores a
// message that it has already seen, because a store that keeps QoS 0 messages can supply them
// through both live delivery and catch-up.
func (g *Group) dispatchQoS0Locked(rec *store.Record) {
	if rec.Offset >= 0 && rec.Offset < g.pastQoS0[rec.Queue] || !g.isMineLocked(rec) {
		return
	}
	g.skipQoS0Locked(rec.Queue, rec.Offset+1)
	if !g.dispatchLocked(rec) && len(g.members) > 0 {
		g.opts.Dropped.Drop(g.name, rec, drop.Full)
	}
}

// skipQoS0Locked marks the QoS 0 messages below the given offset as handled.
func (g *Group) skipQoS0Locked(q store.Queue, next int64) {
	if g.pastQoS0 == nil {
		g.pastQoS0 = map[store.Queue]int64{}
	}
	g.pastQoS0[q] = max(g.pastQoS0[q], next)
}

// cursorLocked returns the group's cursor for q. A newly discovered queue is read from the time
// when the group was created.
func (g *Group) cursorLocked(q store.Queue) *cursor.Cursor {
	p := g.cursors.Find(q)
	if p == nil {
		p = g.cursors.At(q)
		p.Live, p.Since = false, g.since
		g.schedule()
	}
	return p
}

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
	o := g.order
	if o != nil {
		o.wakeLanesLocked()
	}
	g.mu.Unlock()
	g.answerOffers()
	if o != nil {
		return o.runInOrder()
	}
	if !g.dispatchReturned() {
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
	all := g.cursors.Together(p, g.opts.Store.Spread)
	if all == nil {
		g.mu.Unlock()
		return true
	}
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
		g.noteMissed(pg.From[0], pg.Missed)
	}
	return g.dispatchPage(pg)
}

func (g *Group) noteMissed(from store.Position, offsets int64) {
	g.opts.Dropped.DropUnread(g.name, from, offsets, drop.Deleted)
	g.opts.Log.Warn("messages expired from the log before the shared subscription read them", "group", g.name,
		"offsets", offsets, "hint", cursor.MissedHint)
}

// storeIsReady is the store.Query.Ready callback.
func (g *Group) storeIsReady() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.cursors.SetPending(g.cursors, false)
	if g.order != nil {
		g.order.indexing = nil
	}
	g.schedule()
}

// findRoomLocked returns how many more messages the members can accept in total. It returns 0 if
// they have no room, or if the group is briefly waiting for more acknowledgments (cursor.Pause). In
// both cases the group is scheduled again later.
func (g *Group) findRoomLocked() int {
	g.waiting.Store(true) // set first, because a member may gain room during the loop
	free, window := 0, 0
	for _, m := range g.members {
		takes, size := m.Room()
		free += takes
		window += size
	}
	if free == 0 || !g.pause.Ready(free, window, g.endPause) {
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

// dispatchPage dispatches as much of a page as the members have room for, and switches to live
// delivery at the end of the log.
func (g *Group) dispatchPage(pg *cursor.Page) (again bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.dirty = true
	g.cursors.Begin(pg)
	for i := range pg.Records {
		rec := &pg.Records[i]
		p := g.cursors.At(rec.Queue)
		p.Next = rec.Offset + 1
		if _, begun := g.qos2Started[rec.Position]; begun || !g.sub.Wants(rec.Position) || !g.isMineLocked(rec) {
			continue
		}
		if rec.QoS == 0 {
			g.dispatchQoS0Locked(rec)
			continue
		}
		if !g.dispatchOrWaitLocked(rec) {
			p.Next = rec.Offset
			return false
		}
	}
	for _, at := range pg.Next {
		g.cursors.At(at.Queue).Next = at.Offset
	}
	g.cursors.Join(pg, g.opts.Store.Next, &g.tries)
	return !g.cursors.Live()
}

// dispatchReturned dispatches the messages that members have returned, and reports whether newer
// messages may follow. A message in an unavailable queue waits, and delays only that queue.
func (g *Group) dispatchReturned() bool {
	for {
		g.mu.Lock()
		i := slices.IndexFunc(g.returned, g.isAvailableLocked)
		if i < 0 || len(g.members) == 0 {
			g.mu.Unlock()
			return i < 0
		}
		at := g.returned[i]
		g.mu.Unlock()
		rec, err := g.opts.Store.Get(at)
		if err != nil && !errors.Is(err, store.ErrExpired) {
			if !g.noteReadFailure(at, err) {
				return false
			}
		} else if !g.dispatchReturnedOne(&rec, at, err) {
			return false
		}
	}
}

func (g *Group) dispatchReturnedOne(rec *store.Record, at store.Position, err error) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.Index(g.returned, at)
	if i < 0 { // the node gave it up during the read
		return true
	}
	delete(g.outstanding, at)
	switch {
	case err != nil:
		g.opts.Dropped.DropUnread(g.name, at, 1, drop.Deleted)
	case !g.dispatchOrWaitLocked(rec):
		g.outstanding[at] = struct{}{}
		return false
	}
	g.returned = removeNearFront(g.returned, i)
	g.dirty = true
	return true
}

// noteReadFailure handles a failed read from the store. The queue is retried later and does not
// block the others. It reports whether the task should run again immediately.
func (g *Group) noteReadFailure(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrClosed) {
		return false
	}
	if !errors.Is(err, store.ErrUnavailable) {
		g.opts.Log.Error("failed to read for a shared subscription; will retry", "group", g.name, "offset", from.Offset, "err", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.order != nil {
		g.order.markDownLocked(from.Queue)
		return true
	}
	g.cursorLocked(from.Queue).Unavailable = true
	if !g.retrying && !g.ended {
		g.retrying = true
		time.AfterFunc(cursor.RetryAfter, g.retryUnavailable)
	}
	return true
}

// retryUnavailable reads the unavailable queues again.
func (g *Group) retryUnavailable() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.retrying = false
	g.cursors.Retry(g.opts.Store.Spread, g.opts.Router.Done)
	g.schedule()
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
	if o := g.order; o != nil {
		if f, found := g.order.endFlightLocked(p); found && f.qos1 == nil && len(o.finished) < maxFinished {
			o.finished = append(o.finished, p)
		}
	}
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
	if g.order != nil {
		messages = g.order.requeueInOrderLocked(messages)
	}
	for _, at := range messages {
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
	ch := &store.Change{Kind: store.GroupProgress, Cursor: g.cursors.Positions(g.opts.Router.Done)}
	ch.Subscription.Filter, ch.Subscription.Start = g.name, g.founded
	for p := range g.outstanding {
		ch.Outstanding = append(ch.Outstanding, p)
	}
	g.addLaneProgressLocked(ch)
	return ch
}

// restore initializes the group from its stored state.
func (g *Group) restore(from *store.Group) {
	g.founded, g.since, g.byTopic = from.Founded, from.Since, from.ByTopic
	for _, id := range from.Members {
		g.stored[id] = struct{}{}
	}
	for _, at := range from.Cursor {
		g.cursors = append(g.cursors, cursor.Cursor{Queue: at.Queue, Next: at.Offset})
	}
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
	slices.SortFunc(g.returned, func(a, b store.Position) int { return cmp.Compare(a.Offset, b.Offset) })
	g.applyConfiguredOrder()
}

func matches(filter string) func(string) bool {
	return func(name string) bool { return topic.Match(filter, name) }
}
