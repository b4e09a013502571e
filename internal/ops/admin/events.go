package admin

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Event is what happened to a client, or what an operator did.
type Event struct {
	ID      int64     `json:"id" doc:"Grows by one with each event of this node."`
	Time    time.Time `json:"time"`
	What    string    `json:"what" doc:"disconnected, or what the log calls it: client refused, client cut off, publish refused, subscription refused, message not sent, message not retained, client held back. Of operators: what they did."`
	Client  string    `json:"client,omitempty"`
	User    string    `json:"user,omitempty"`
	Address string    `json:"address,omitempty"`
	By      string    `json:"by,omitempty" enum:"client,server,network" doc:"Who ended the connection."`
	Code    string    `json:"code,omitempty" doc:"Reason code of MQTT 5."`
	Reason  string    `json:"reason,omitempty"`
	About   string    `json:"about,omitempty" doc:"Facts, such as the topic."`
	Hint    string    `json:"hint,omitempty"`
	Count   int       `json:"count" doc:"How often it happened within 10 s of the first time."`

	peer  netip.AddrPort  // Address, once somebody asks
	code  mqtt.ReasonCode // Code, the same, if the connection ended with one
	coded bool
	key   repetition // of a refusal
}

const (
	mostEndings  = 5000
	mostRefusals = 5000
	mostActions  = 1000
	sameWithin   = 10 * time.Second
	mostText     = 256 // bytes of one that is kept; clients choose some of them
)

// events are the last ones, in memory. Each kind has room of its own: who is refused again and again pushes no ending out.
type events struct {
	now func() time.Time

	mu       sync.Mutex
	last     int64 // id
	endings  ring
	refusals ring
	actions  ring
	repeated map[repetition]int64 // id of the refusal that counts the same; those that are in the ring
	cutOffs  int                  // at most so many endings are of connections that the server has cut off, and have not ended
}

// repetition is what two refusals have in common that are counted as one.
type repetition struct {
	what, client, reason string
	address              netip.Addr
}

func newEvents() *events {
	return &events{
		now: time.Now, repeated: map[repetition]int64{},
		endings: ring{most: mostEndings}, refusals: ring{most: mostRefusals}, actions: ring{most: mostActions},
	}
}

// ring has the newest events of a kind, and memory for no more than there were.
type ring struct {
	most   int // a multiple of pieceEvents
	pieces [][]Event
	length int
	next   int // the oldest one, once it is full
}

const pieceEvents = 250

// add returns a new event, which is empty. It takes the place of the oldest one when there is no room.
func (r *ring) add() *Event {
	if r.length < r.most {
		if r.length%pieceEvents == 0 {
			r.pieces = append(r.pieces, make([]Event, pieceEvents))
		}
		r.length++
		return r.slot(r.length - 1)
	}
	e := r.slot(r.next)
	*e = Event{}
	r.next = (r.next + 1) % r.most
	return e
}

func (r *ring) slot(i int) *Event { return &r.pieces[i/pieceEvents][i%pieceEvents] }

// replaced is the event whose place the next one takes; nil: there is room.
func (r *ring) replaced() *Event {
	if r.length < r.most {
		return nil
	}
	return r.slot(r.next)
}

// at is the i-th newest event, from 0; nil: there are not so many.
func (r *ring) at(i int) *Event {
	if i >= r.length {
		return nil
	}
	return r.slot((r.next + 2*r.length - 1 - i) % r.length)
}

// addEventLocked returns a new event of r, with an id and a time.
func (ev *events) addEventLocked(r *ring) *Event {
	e := r.add()
	ev.last++
	e.ID, e.Time, e.Count = ev.last, ev.now(), 1
	return e
}

// putEventLocked adds a copy of e, with an id and a time.
func (ev *events) putEventLocked(r *ring, e *Event) {
	to := ev.addEventLocked(r)
	e.ID, e.Time, e.Count = to.ID, to.Time, max(e.Count, to.Count)
	*to = *e
}

// endedBy says in an event who ended a connection.
var endedBy = [...]string{session.Network: "network", session.ByClient: "client", session.ByServer: "server"}

// connection is told of what happens to connections: session.Options.Event. Thousands may end at once, so it makes no text.
func (ev *events) connection(e *session.Event) {
	if e.Kind != session.Disconnected {
		return
	}
	by := endedBy[e.Ending.By]
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if e.Ending.By == session.ByServer {
		if cut := ev.findCutOffLocked(e); cut != nil {
			cut.What, cut.By = disconnected, by
			return
		}
	}
	to := ev.addEventLocked(&ev.endings)
	to.What, to.Client, to.User, to.peer, to.By, to.Reason = disconnected, shortOwn(e.Client), short(e.Principal), e.Peer.Addr, by, shortOwn(e.Ending.Reason)
	if e.Ending.By != session.Network {
		to.code, to.coded = e.Ending.Code, true
	}
}

// findCutOffLocked finds the event of the server's decision to end this connection, which has the hint; nil: there is none.
func (ev *events) findCutOffLocked(end *session.Event) *Event {
	const near = 64 // others may have ended meanwhile
	if ev.cutOffs == 0 {
		return nil
	}
	client := cut(end.Client)
	for i := range near {
		e := ev.endings.at(i)
		if e == nil {
			return nil
		}
		if e.By == "" && e.Client == client && e.peer == end.Peer.Addr {
			ev.cutOffs--
			return e
		}
	}
	return nil
}

// report is told of clients that are not served: session.Options.Report. A client may cause it thousands of times a second, so what repeats costs one look.
func (ev *events) report(r *session.Report) {
	key := repetition{r.What, cut(r.Client), cut(r.Error.Reason), r.Peer.Addr.Addr()}
	if r.What != cutOff && ev.repeats(key) {
		return
	}
	e := eventOf(r)
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if r.What == cutOff {
		ev.cutOffs++
		ev.putEventLocked(&ev.endings, &e)
		return
	}
	key.client, key.reason = e.Client, e.Reason // copies
	e.key = key
	if out := ev.refusals.replaced(); out != nil && ev.repeated[out.key] == out.ID {
		delete(ev.repeated, out.key)
	}
	ev.putEventLocked(&ev.refusals, &e)
	ev.repeated[key] = ev.last
}

const (
	disconnected = "disconnected"
	cutOff       = "client cut off" // what the log says when the server ends a connection
)

// repeats counts what happened a moment ago too; false: it did not.
func (ev *events) repeats(key repetition) bool {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	id, known := ev.repeated[key]
	if !known {
		return false
	}
	before := ev.refusals.find(id)
	if before == nil || ev.now().Sub(before.Time) >= sameWithin {
		return false
	}
	before.Count++
	return true
}

func eventOf(r *session.Report) Event {
	e := Event{What: r.What, Client: short(r.Client), User: short(r.Principal), peer: r.Peer.Addr, Reason: short(r.Error.Reason)}
	if r.Error.Code != 0 {
		e.Code = r.Error.Code.String()
	}
	var about []string
	for i := 0; i+1 < len(r.Error.Facts); i += 2 {
		switch text := short(fmt.Sprint(r.Error.Facts[i+1])); r.Error.Facts[i] {
		case "hint":
			e.Hint = text
		case "user":
			e.User = text
		default:
			about = append(about, fmt.Sprintf("%v=%s", r.Error.Facts[i], text))
		}
	}
	e.About = strings.Join(about, " ")
	return e
}

// find returns the event with this id, by its place: ids grow.
func (r *ring) find(id int64) *Event {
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

// short is cut as a copy: s may be a part of something large.
func short(s string) string { return strings.Clone(cut(s)) }

// shortOwn is short for text that is no part of another: it is copied only when it is cut.
func shortOwn(s string) string {
	if len(s) <= mostText {
		return s
	}
	return short(s)
}

// cut is the beginning of s, at most mostText bytes.
func cut(s string) string {
	if len(s) <= mostText {
		return s
	}
	end := mostText
	for end > mostText-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end]
}

// OnEvent is for session.Options.Event, and OnReport for session.Options.Report. They keep what operators look for, and do not block.
func (h *History) OnEvent(e *session.Event) { h.events.connection(e) }

// OnReport takes what the log says of a client.
func (h *History) OnReport(r *session.Report) { h.events.report(r) }

// Note keeps what an operator did.
func (h *History) Note(e Event) {
	h.events.mu.Lock()
	defer h.events.mu.Unlock()
	e.Client, e.User, e.About, e.Reason = short(e.Client), short(e.User), short(e.About), short(e.Reason)
	h.events.putEventLocked(&h.events.actions, &e)
}

// spell makes the text that connection and report left out.
func (e *Event) spell() {
	if e.Address == "" && e.peer.IsValid() {
		e.Address = e.peer.String()
	}
	if e.Code == "" && e.coded {
		e.Code = e.code.String()
	}
}

// EventPage is a part of the events, the newest first.
type EventPage struct {
	Events []Event `json:"events"`
	Next   int64   `json:"next,omitempty" doc:"Where the list goes on to older events; give it as before. There is none on the last page."`
}

// EventQuery asks for events. Empty fields ask for nothing.
type EventQuery struct {
	Client  string
	Address string // its beginning
	What    string // "refused" also finds "client refused"
	Before  int64  // ids below; 0: from the newest on
	Limit   int
}

// Events lists the endings and refusals of clients, and what operators did, the newest first. They are those since the start, or the last 11,000.
func (a *Admin) Events(q EventQuery) EventPage {
	ev := a.opts.History.events
	ev.mu.Lock()
	defer ev.mu.Unlock()
	q.Client, q.Limit = short(q.Client), min(max(q.Limit, 1), MostListed)
	p := EventPage{Events: []Event{}}
	rings := []*ring{&ev.endings, &ev.refusals, &ev.actions}
	at := make([]int, len(rings))
	for {
		newest := -1
		var e *Event
		for i, r := range rings {
			if one := r.at(at[i]); one != nil && (e == nil || one.ID > e.ID) {
				newest, e = i, one
			}
		}
		if e == nil {
			return p
		}
		at[newest]++
		e.spell()
		if q.Before != 0 && e.ID >= q.Before || q.Client != "" && e.Client != q.Client ||
			!strings.HasPrefix(e.Address, q.Address) || !strings.Contains(e.What, q.What) {
			continue
		}
		if len(p.Events) == q.Limit {
			p.Next = p.Events[q.Limit-1].ID
			return p
		}
		p.Events = append(p.Events, *e)
	}
}
