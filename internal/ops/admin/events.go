package admin

import (
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

const (
	maxDisconnects = 5000
	maxRefusals    = 5000
	maxActions     = 1000
	maxVariants    = 20 // see events.countRepeat
	repeatWindow   = 10 * time.Second
	maxText        = 256  // maximum bytes per stored string, because clients control some of them
	maxOwnText     = 1024 // for a hint or an action's subject, which clients do not control
)

// events holds the most recent events in memory. Each kind has its own ring, so that a flood of
// refusals cannot evict the disconnects.
type events struct {
	now func() time.Time

	mu          sync.Mutex
	last        int64 // the ID of the newest event
	disconnects eventRing
	refusals    eventRing
	actions     eventRing
	// repeated maps each refusal in the ring to its event ID, so that repeats increment its Count.
	repeated map[repetition]int64
	// pendingCloses is an upper bound on the number of disconnect events that are incomplete,
	// because the server has decided to close the connection but the connection has not ended yet.
	pendingCloses int
}

// repetition is the key under which identical refusals are merged into one event.
type repetition struct {
	what, client, reason string
	address              netip.Addr
	subject              string // see events.countRepeat
}

func newEvents() *events {
	return &events{
		now: time.Now, repeated: map[repetition]int64{},
		disconnects: eventRing{capacity: maxDisconnects},
		refusals:    eventRing{capacity: maxRefusals},
		actions:     eventRing{capacity: maxActions},
	}
}

// LimitEvents keeps at most n events of each kind, and tracks at most twice as many refused
// clients. It must be called before the first event.
func (h *History) LimitEvents(n int) {
	for _, r := range []*eventRing{&h.events.disconnects, &h.events.refusals, &h.events.actions} {
		r.capacity = min(r.capacity, n)
	}
	for i := range h.refused.byKind {
		h.refused.byKind[i].limit = min(maxRefusedClients, 2*n)
	}
}

// eventRing is a ring buffer of the newest events of one kind. It allocates in chunks as it fills.
type eventRing struct {
	capacity int
	chunks   [][]Event
	length   int
	next     int // the index of the oldest event, once the ring is full

	sinceFold  int  // see events.makeRoomLocked
	overflowed bool // events have been overwritten or folded
}

const chunkSize = 250

// add returns a new, empty event. If the ring is full, it overwrites the oldest one.
func (r *eventRing) add() *Event {
	if r.length < r.capacity {
		if r.length%chunkSize == 0 {
			r.chunks = append(r.chunks, make([]Event, chunkSize))
		}
		r.length++
		return r.slot(r.length - 1)
	}
	e := r.slot(r.next)
	*e, r.overflowed = Event{}, true
	r.next = (r.next + 1) % r.capacity
	return e
}

func (r *eventRing) slot(i int) *Event { return &r.chunks[i/chunkSize][i%chunkSize] }

// nextEvicted returns the event that the next add will overwrite, or nil if the ring is not full.
func (r *eventRing) nextEvicted() *Event {
	if r.length < r.capacity {
		return nil
	}
	return r.slot(r.next)
}

// at returns the i-th newest event, counting from 0, or nil if there are not that many.
func (r *eventRing) at(i int) *Event {
	if i >= r.length {
		return nil
	}
	return r.slot((r.next + 2*r.length - 1 - i) % r.length)
}

// addEventLocked adds an event to r, assigns its ID and time, and returns it.
func (ev *events) addEventLocked(r *eventRing) *Event {
	ev.makeRoomLocked(r)
	if out := r.nextEvicted(); out != nil && r == &ev.refusals {
		ev.forgetLocked(out)
	}
	e := r.add()
	ev.last++
	e.ID, e.Time, e.Count = ev.last, ev.now(), 1
	e.first, e.last = e.Time, e.Time
	return e
}

// putEventLocked adds a copy of e to r, and assigns its ID and time.
func (ev *events) putEventLocked(r *eventRing, e *Event) {
	to := ev.addEventLocked(r)
	e.ID, e.Time, e.first, e.last, e.Count = to.ID, to.Time, to.Time, to.Time, max(e.Count, to.Count)
	*to = *e
}

// endedBy maps the party that ended a connection to the value of Event.By.
var endedBy = [...]string{session.Network: ByNetwork, session.ByClient: ByClient, session.ByServer: ByServer}

// connection records a disconnect. isChurn is the result of churn.observe.
func (ev *events) connection(e *session.Event, isChurn bool) {
	if e.Kind != session.Disconnected {
		return
	}
	by := endedBy[e.Ending.By]
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if e.Ending.By == session.ByServer {
		if closed := ev.findPendingCloseLocked(e); closed != nil {
			closed.What, closed.By, closed.churn = disconnected, by, isChurn
			return
		}
	}
	to := ev.addEventLocked(&ev.disconnects)
	to.What, to.Client, to.User, to.peer, to.By, to.Reason = disconnected, truncateOwned(e.Client),
		cloneTruncated(e.Principal), e.Peer.Addr, by, truncateOwned(e.Ending.Reason)
	to.churn = isChurn
	if e.Ending.By != session.Network {
		to.ReasonCode, to.hasCode = e.Ending.Code, true
	}
}

// findPendingCloseLocked returns the event that events.report recorded when the server decided to
// close this connection, or nil if there is none. That event is reused for the disconnect, because
// it carries the hint.
func (ev *events) findPendingCloseLocked(end *session.Event) *Event {
	const near = 64 // other connections may have ended in between
	if ev.pendingCloses == 0 {
		return nil
	}
	client := truncate(end.Client)
	for i := range near {
		e := ev.disconnects.at(i)
		if e == nil {
			return nil
		}
		if e.By == "" && e.Client == client && e.peer == end.Peer.Addr {
			ev.pendingCloses--
			return e
		}
	}
	return nil
}

// report records that a client was refused, disconnected or not served. A client can trigger this
// thousands of times per second, so a repeat costs only a lookup.
func (ev *events) report(r *session.Report, d *details) {
	key := repetition{what: r.What, client: truncate(r.Client), reason: truncate(r.Error.Reason), address: r.Peer.Addr.Addr()}
	if r.What != session.ReportDisconnected && ev.countRepeat(&key, d.subject()) {
		return
	}

	e := eventOf(r, d)
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if r.What == session.ReportDisconnected {
		ev.pendingCloses++
		ev.putEventLocked(&ev.disconnects, &e)
		return
	}
	// do not keep the caller's strings
	key.client, key.reason, key.subject = e.Client, e.Reason, strings.Clone(key.subject)
	e.key = key
	ev.putEventLocked(&ev.refusals, &e)
	ev.repeated[key] = ev.last
}

// countRepeat increments the count of a recent identical refusal, and reports whether there was
// one. If not, it sets key.subject for the new event.
//
// A client's first refusal has a key without a subject. Refusals of other topics or filters get
// their own events, but only up to maxVariants, so that one client cannot evict everyone's events.
// Any further ones are counted in one more event.
func (ev *events) countRepeat(key *repetition, subject string) bool {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	now := ev.now()
	same := ev.findRepeatLocked(key, now)
	if first := same; first != nil && first.details.subject() != subject {
		key.subject = subject
		same = ev.findRepeatLocked(key, now)
		if same == nil {
			first.variants++
			if first.variants > maxVariants {
				key.subject = "\x00" // not a valid topic
				same = ev.findRepeatLocked(key, now)
			}
		}
	}
	if same != nil {
		same.Count++
		same.last = now
	}
	return same != nil
}

func (ev *events) findRepeatLocked(key *repetition, now time.Time) *Event {
	if id, known := ev.repeated[*key]; known {
		if e := ev.refusals.find(id); e != nil && now.Sub(e.Time) < repeatWindow {
			return e
		}
	}
	return nil
}

// find returns the event with the given ID, or nil. IDs increase, so it uses a binary search.
func (r *eventRing) find(id int64) *Event {
	low, high := 0, r.length
	for low < high {
		i := (low + high) / 2
		switch e := r.at(i); {
		case e.ID == id:
			return e
		case e.ID > id:
			low = i + 1
		default:
			high = i
		}
	}
	return nil
}

// cloneTruncated returns a truncated copy of s. The copy matters because s may be a substring of a
// large buffer, and keeping s would keep that buffer alive.
func cloneTruncated(s string) string { return strings.Clone(truncate(s)) }

// truncateOwned is like cloneTruncated, for a string that is not a substring of another. It copies
// s only if it has to truncate it.
func truncateOwned(s string) string {
	if len(s) <= maxText {
		return s
	}
	return cloneTruncated(s)
}

// truncate returns at most the first maxText bytes of s, without splitting a character.
func truncate(s string) string { return textutil.Truncate(s, maxText) }

// RecordAction records an operator's action, or a change of another node. It keeps e.Target.
func (h *History) RecordAction(e Event) {
	e.Client, e.User, e.Reason = cloneTruncated(e.Client), cloneTruncated(e.User), cloneTruncated(e.Reason)
	e.About = strings.ToValidUTF8(strings.Clone(textutil.Truncate(e.About, maxOwnText)), "")

	h.events.mu.Lock()
	defer h.events.mu.Unlock()
	h.events.putEventLocked(&h.events.actions, &e)
	if e.Target != nil && len(e.Target.hashes) > 0 {
		h.events.trimTargetsLocked()
	}
}
