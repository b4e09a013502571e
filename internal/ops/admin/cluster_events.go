package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ClusterEventQuery selects events of several nodes. At most one of Before, Older and Newer is set.
type ClusterEventQuery struct {
	EventQuery
	Node         string // a selector
	Older, Newer string // from an EventPage
}

// eventRequest asks a node for the events next to its mark.
type eventRequest struct {
	Query   EventQuery  `json:"query"`
	Marks   eventCursor `json:"marks,omitempty"`
	Forward bool        `json:"forward,omitempty"` // toward newer events
}

// eventBatch is a node's answer to an eventRequest.
type eventBatch struct {
	Run    uint64  `json:"run"`
	Newest int64   `json:"newest"` // the ID of its newest event, whether that matches or not
	Events []Event `json:"events"` // the one next to the mark comes first
	// Next is the ID from which further events continue in the same direction, or 0.
	Next int64 `json:"next,omitempty"`
}

// nextID is like Next, but includes the events that are still in the batch.
func (b *eventBatch) nextID() int64 {
	if len(b.Events) > 0 {
		return b.Events[0].ID
	}
	return b.Next
}

var opEvents = remote[eventRequest, eventBatch]{name: "events", right: operator.View, run: (*Admin).readEventBatch}

func (a *Admin) readEventBatch(ctx context.Context, r eventRequest) (eventBatch, error) {
	b := a.opts.History.events.readBatch(store.RunOf(a.cluster.self().id), r)
	if n := countFitting(ctx, b.Events); n < len(b.Events) {
		b.Events, b.Next = b.Events[:n], b.Events[n].ID
	}
	return b, nil
}

func (ev *events) readBatch(run uint64, r eventRequest) eventBatch {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	b := eventBatch{Run: run, Newest: ev.last}
	mark, marked := r.Marks.find(run)
	if r.Forward {
		b.Events, b.Next = ev.listAfterLocked(r.Query, mark)
		return b
	}

	if marked {
		r.Query.Before = mark + 1
	}
	p := ev.listLocked(r.Query)
	b.Events, b.Next = p.Events, max(p.Next-1, 0)
	return b
}

// minEventBatch is the size of a page of the console, which one node should be able to fill.
const minEventBatch = 50

// Events returns a page of the disconnects, refusals and operator actions of the selected nodes,
// newest first. Each node keeps up to 11,000 events, in memory only.
func (c *Cluster) Events(ctx context.Context, q ClusterEventQuery) (EventPage, error) {
	cursor, err := q.cursor()
	if err != nil {
		return EventPage{}, err
	}
	selector := q.Node
	if selector == "" && len(cursor) == 1 {
		// A load balancer may have passed the previous request to another node.
		selector = c.member(cursor[0].Run).ID
	}
	nodes, err := choose(c.members(), selector)
	if err != nil {
		return EventPage{}, err
	}
	if q.Before != 0 && len(nodes) > 1 {
		return EventPage{}, &Error{Kind: Invalid, Title: "an event ID belongs to one node", Hint: "use older instead of before"}
	}

	// Every node reads every answer, so each one sends only twice its share of a large page.
	q.normalize()
	r := eventRequest{Query: q.EventQuery, Marks: cursor, Forward: q.Newer != ""}
	r.Query.Limit = min(q.Limit, max(minEventBatch, 2*q.Limit/len(nodes)))
	batches, coverage, err := opEvents.gather(ctx, c, selector, r)
	if err != nil {
		return EventPage{}, err
	}

	p := EventPage{Events: takeEvents(batches, q.Limit, r.Forward), Coverage: coverage}
	if q.OnlyActions { // version 0.6 does not know this filter, and has sent other events
		p.Events = slices.DeleteFunc(p.Events, func(e Event) bool { return !e.ByOperator })
	}
	if r.Forward {
		p.continueForward(&q.EventQuery, cursor, batches)
		return p, nil
	}
	p.continueBackward(cursor, batches)
	if p.Older != "" && len(nodes) == 1 && len(p.Events) > 0 {
		p.Next = p.Events[len(p.Events)-1].ID
	}
	if c.IsStandalone() {
		p.Older, p.Newer = "", ""
	}
	return p, nil
}

func (q *ClusterEventQuery) cursor() (eventCursor, error) {
	text := cmp.Or(q.Older, q.Newer)
	cursor, ok := parseEventCursor(text)
	switch {
	case (text != "" && q.Before != 0) || (q.Newer != "" && (q.Older != "" || q.Fold)):
		return cursor, &Error{
			Kind: Invalid, Title: "the parameters exclude each other",
			Hint: "pass only one of before, older and newer, and do not combine newer with fold",
		}
	case !ok:
		return cursor, &Error{Kind: Invalid, Title: "invalid cursor", Hint: "pass the value of older or newer from the previous page"}
	}
	return cursor, nil
}

// takeEvents removes up to limit events from the batches, and returns them newest first. It takes
// only the first event of a batch, so that a mark can say what was taken even if the node's clock
// has been set back.
func takeEvents(batches []answer[eventBatch], limit int, forward bool) []Event {
	taken := []Event{}
	for len(taken) < limit {
		from := nextBatch(batches, forward)
		if from == nil {
			break
		}
		e := from.value.Events[0]
		e.adoptCode()
		if from.node.ID != "" {
			e.NodeID, e.NodeName = from.node.ID, from.node.Name
		}
		taken, from.value.Events = append(taken, e), from.value.Events[1:]
		if len(from.value.Events) == 0 && from.value.Next != 0 {
			break // the next event may be one that this node has not sent
		}
	}

	if forward {
		slices.Reverse(taken)
	}
	return taken
}

// nextBatch returns the batch whose first event is next in time, or nil if all are empty.
func nextBatch(batches []answer[eventBatch], forward bool) (next *answer[eventBatch]) {
	for i := range batches {
		b := &batches[i]
		if len(b.value.Events) > 0 && (next == nil || b.value.Events[0].Time.Before(next.value.Events[0].Time) == forward) {
			next = b
		}
	}
	return next
}

// continueBackward sets the cursors, given what takeEvents has left of the batches.
func (p *EventPage) continueBackward(cursor eventCursor, batches []answer[eventBatch]) {
	var older, newer eventCursor
	more := false
	for i := range batches {
		b := &batches[i].value
		mark := eventMark{b.Run, b.nextID()}
		older, newer = append(older, mark), append(newer, eventMark{b.Run, b.Newest})
		more = more || mark.ID > 0
	}

	if more {
		p.Older = cursor.advance(older).String()
	}
	if len(cursor) == 0 {
		p.Newer = cursor.advance(newer).String()
	}
}

// continueForward is like continueBackward, and also counts the gaps in the IDs.
func (p *EventPage) continueForward(q *EventQuery, cursor eventCursor, batches []answer[eventBatch]) {
	var newer eventCursor
	var passed int64
	for i := range batches {
		b := &batches[i].value
		mark := eventMark{b.Run, b.Newest}
		if next := b.nextID(); next != 0 {
			mark.ID, p.More = next-1, true
		}
		previous, _ := cursor.find(b.Run)
		newer, passed = append(newer, mark), passed+mark.ID-previous
	}

	p.Newer = cursor.advance(newer).String()
	if q.Client+q.User+q.Address+q.What == "" { // with a filter, gaps are normal
		p.Discarded = max(passed-int64(len(p.Events)), 0)
	}
}
