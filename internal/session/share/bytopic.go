package share

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// An ordered group divides its messages into units by topic (store.TopicUnitOf). Each unit that
// this node holds is a lane with its own cursors, so a member that stalls delays only its own
// lanes, and their backlog stays in the log. Three rules keep a topic in order:
//
//   - A lane moves to another member or node only while none of its messages is in flight.
//   - A lane sends the messages that were returned to it before any others (bytopic_redo.go).
//   - A lane sends nothing while a QoS 2 delivery waits for its session (bytopic_hold.go).

// byTopic is the dispatcher of an ordered group.
type byTopic struct {
	g *Group

	lanes [store.ShareUnits]*lane // nil for the units that this node does not hold
	// loose accounts for the deliveries outside these lanes: those from before the group became
	// ordered, and those that other nodes have offered.
	loose    lane
	seats    []*seat // in the order in which the members joined
	flights  map[store.Position]flight
	orphaned store.Units // store.ShareOrder.Orphaned of the previous assignment

	reader
	claims
	holds
}

// seat is a connected member of an ordered group.
type seat struct {
	member
	pause cursor.Pause
}

type lane struct {
	cursors  cursor.List
	lastRead store.Queue
	// owner receives the messages, and is replaced by target once none is in flight. target is nil
	// if there is no member, or if the unit is to be released.
	owner, target *seat
	inflight      int
	held          int // how many of the messages in flight are in holds.held
	// qos1 counts the QoS 1 messages in flight, by a hash of their topic.
	qos1 [64]int32

	redo    []redelivery // oldest first
	redoDue bool         // redo may have a message whose queue is available
	stuck   bool         // the last message was refused, and no member has gained room since

	inherited bool             // another node's members were there for its earlier QoS 0 messages
	pastQoS0  []store.Position // a dead node may have sent the QoS 0 messages below these
}

// flight is a message that a member has not acknowledged yet.
type flight struct {
	lane  *lane
	order store.Order
	qos1  *int32 // its counter in lane.qos1, or nil if it may have QoS 2
}

// isOpen reports whether the lane has a member that may receive its next message.
func (l *lane) isOpen() bool { return l.owner != nil && l.owner == l.target && l.held == 0 }

// newByTopic returns a dispatcher with a lane for each unit that the node holds. The caller must
// hold g.mu.
func newByTopic(g *Group, from progress) *byTopic {
	d := &byTopic{g: g, flights: map[store.Position]flight{}}
	d.queues, d.missed, d.recordSize = map[store.Queue]bool{}, map[store.Queue]int64{}, cursor.PageSize(1)
	d.claimed, d.held = map[store.Position]bool{}, map[store.Position]string{}
	filter := g.sub.Filter
	d.query.Filters, d.query.Ready = []string{filter}, d.storeIsReady
	d.query.Match = func(name string) bool { return d.reading.Has(store.TopicUnitOf(name)) && topic.Match(filter, name) }
	for _, at := range from.inFlight {
		d.startFlightLocked(at, flight{lane: &d.loose})
	}
	d.openLanesLocked(g.part.units, from, nil)
	return d
}

func (*byTopic) isOrdered() bool { return true }

// isCurrentLocked reports whether the group still uses d. The task has to check this whenever it
// takes the lock, because any goroutine may find that the node was declared dead.
func (d *byTopic) isCurrentLocked() bool { return d.g.dispatcher == d }

// each iterates over the lanes and their unit numbers.
func (d *byTopic) each(yield func(int, *lane) bool) {
	for u, l := range &d.lanes {
		if l != nil && !yield(u, l) {
			return
		}
	}
}

func (d *byTopic) joinedLocked(queues []store.Queue) {
	d.balanceLocked()
	for _, q := range queues {
		d.addQueueLocked(q)
	}
}

func (d *byTopic) leftLocked() {
	d.balanceLocked()
	d.g.schedule()
}

// balanceLocked spreads the lanes evenly over the members, and moves as few as possible.
func (d *byTopic) balanceLocked() {
	// Start from the owners, and count the lanes that they have yet to release. Otherwise a stalled
	// member would collect more lanes each time that others join and leave.
	load, leaving := d.seatMembersLocked(), map[*seat]int{}
	var kept []*lane
	for u, l := range d.each {
		if _, present := load[l.owner]; !present {
			l.owner = nil
		}
		l.target = nil
		if len(d.seats) > 0 && !d.g.part.share.Give.Has(u) {
			l.target, kept = l.owner, append(kept, l)
			load[l.owner]++
		} else if l.inflight > 0 {
			leaving[l.owner]++
		}
	}
	load[nil] = 4 * store.ShareUnits // so that the lanes without a member are assigned first
	for len(kept) > 0 {
		to := slices.MinFunc(d.seats, func(a, b *seat) int { return load[a] + leaving[a] - load[b] - leaving[b] })
		l := slices.MaxFunc(kept, func(a, b *lane) int { return load[a.target] - load[b.target] })
		if load[l.target] <= load[to]+leaving[to]+1 {
			break
		}
		load[l.target]--
		load[to]++
		l.target = to
	}
	for _, l := range kept {
		if l.inflight == 0 {
			l.owner = l.target
		}
	}
	d.g.resumed.Store(true)
}

// seatMembersLocked updates the seats from the members, and returns a zero count for each seat.
func (d *byTopic) seatMembersLocked() map[*seat]int {
	unseated, seats := make(map[Member]member, len(d.g.members)), make(map[*seat]int, len(d.g.members))
	for _, m := range d.g.members {
		unseated[m.Member] = m
	}
	d.seats = slices.DeleteFunc(d.seats, func(s *seat) bool { return unseated[s.Member].Member == nil })
	for _, s := range d.seats {
		s.member, seats[s] = unseated[s.Member], 0
		delete(unseated, s.Member)
	}
	for _, m := range d.g.members {
		if _, isNew := unseated[m.Member]; isNew {
			s := &seat{member: m}
			d.seats, seats[s] = append(d.seats, s), 0
		}
	}
	return seats
}

func (d *byTopic) deliverLocked(rec *store.Record) {
	l := d.lanes[store.TopicUnitOf(rec.Topic)]
	if rec.Offset < 0 { // it is not in the log, so it cannot wait
		if !d.g.dispatchLocked(rec) && len(d.g.members) > 0 {
			d.g.opts.Dropped.Drop(d.g.name, rec, drop.Full)
		}
		return
	}
	d.g.dirty = true // the cursors of the other lanes pass the message too
	d.addQueueLocked(rec.Queue)
	if l == nil {
		return
	}
	switch c := l.cursors.Find(rec.Queue); {
	case !c.Live || rec.Offset < c.Next:
	case d.advanceLocked(l, rec):
		c.Next = rec.Offset + 1
	default:
		c.Live, c.Next = false, rec.Offset
		l.cursors.FallBack(d.g.opts.Store.Spread(rec.Queue), d.g.opts.Router.Done)
		d.g.opts.Lagging.Add(1)
		d.g.schedule()
	}
}

// advanceLocked handles the message at a lane's cursor. It returns false if it has to wait.
func (d *byTopic) advanceLocked(l *lane, rec *store.Record) bool {
	switch _, begun := d.g.qos2Started[rec.Position]; {
	case !d.g.sub.Wants(rec.Position) || rec.Below(d.g.part.share.At[store.UnitOf(rec.Position)]):
	case !rec.MayWait() && ((!l.inherited && rec.Offset < d.g.pastQoS0[rec.Queue]) || rec.Below(l.pastQoS0)):
	case d.g.early.HasSent(rec):
	case begun:
		d.holdStartedLocked(l, rec.Position)
	default:
		return l.isOpen() && !l.redoDue && d.g.dispatchLocked(rec)
	}
	return true
}

// offerLocked offers rec to the owner of its lane. If the owner declines it, it goes to the
// oldest member that does not, so that the topic stays with one member.
func (d *byTopic) offerLocked(rec *store.Record) Answer {
	result := Full
	l := d.lanes[store.TopicUnitOf(rec.Topic)]
	if l == nil {
		l = &d.loose
	}
	first := l.owner
	if first == nil {
		first = l.target
	}
	if first != nil {
		result = d.offerToLocked(first, l, rec)
		if result != Denied && result != TooLarge {
			return result
		}
	}
	for _, s := range d.seats {
		if s == first {
			continue
		}
		answer := d.offerToLocked(s, l, rec)
		if answer != Denied && answer != TooLarge {
			return answer
		}
		result = max(result, answer)
	}
	return result
}

func (d *byTopic) offerToLocked(s *seat, l *lane, rec *store.Record) Answer {
	qos1 := &l.qos1[xxhash.Sum64String(rec.Topic)%uint64(len(l.qos1))]
	// If the member left, a QoS 2 message would stay with its session, and could arrive there
	// before another member has received the earlier QoS 1 messages.
	holdQoS2 := *qos1 > 0
	answer, qos := s.Offer(rec, s.through, d.g.name, holdQoS2)
	if answer != Pending {
		return answer
	}
	f := flight{lane: l, order: rec.Order}
	if qos == 1 {
		f.qos1 = qos1
		*qos1++
	}
	d.startFlightLocked(rec.Position, f)
	return Pending
}

func (d *byTopic) startFlightLocked(at store.Position, f flight) {
	f.lane.inflight++
	d.endFlightLocked(at) // a message can be dispatched twice if the session log has lost records
	d.flights[at], d.g.outstanding[at] = f, struct{}{}
}

func (d *byTopic) ackLocked(at store.Position) {
	if f, found := d.endFlightLocked(at); found && f.qos1 == nil && len(d.finished) < maxFinished {
		d.finished = append(d.finished, at)
	}
}

// endFlightLocked ends a delivery, and lets its lane move if it was the last one.
func (d *byTopic) endFlightLocked(at store.Position) (f flight, found bool) {
	f, found = d.flights[at]
	if !found {
		return f, false
	}
	delete(d.flights, at)
	l := f.lane
	if f.qos1 != nil {
		*f.qos1--
		if *f.qos1 == 0 {
			d.g.Resume()
		}
	}
	if _, held := d.held[at]; held {
		delete(d.held, at)
		l.held--
		d.g.schedule()
	}
	l.inflight--
	if l.inflight == 0 && (l.owner != l.target || l.target == nil) {
		l.owner, l.stuck = l.target, false
		d.balanceLocked()
		d.g.scheduleSync()
	}
	return f, true
}
