package admin

import (
	"iter"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// EventPage is one page of events, newest first.
type EventPage struct {
	Events []Event `json:"events" doc:"The matching events, newest first."`
	Next   int64   `json:"next,omitempty" doc:"Pass this as before to get older events. Absent on the last page, and if several nodes are selected."`

	Older     string        `json:"older,omitempty" doc:"Pass this as older to any node to get older events. Absent on the last page, and on a standalone broker. A page can be shorter than the limit although more follow."`
	Newer     string        `json:"newer,omitempty" doc:"Pass this as newer to any node to get the events that follow. Absent in response to older, and on a standalone broker."`
	More      bool          `json:"more,omitempty" doc:"In response to newer: further events are already waiting."`
	Discarded int64         `json:"discarded,omitempty" doc:"In response to newer without a filter: the number of events that the nodes discarded before they were listed."`
	Coverage  *NodeCoverage `json:"coverage,omitempty" doc:"The nodes that the page covers. Absent on a standalone broker."`
}

// EventQuery selects events. An empty field matches every event.
type EventQuery struct {
	Client  string `json:"client,omitempty"`
	Address string `json:"address,omitempty"` // a prefix
	What    string `json:"what,omitempty"`    // a substring, such as "refused"
	Before  int64  `json:"before,omitempty"`  // only IDs below this one; 0 starts at the newest
	Limit   int    `json:"limit"`
	Fold    bool   `json:"fold,omitempty"` // merge all repeats into the newest one

	// User selects the events of an MQTT user, and the operators' actions on it.
	User string `json:"user,omitempty"`
	// OnlyActions selects the operators' actions on Client or on User, and no other events.
	OnlyActions bool `json:"onlyActions,omitempty"`
	// OnlyLimits selects the CONNECTs that were refused for a connection limit.
	OnlyLimits bool `json:"onlyLimits,omitempty"`
}

// list returns a page of this node's disconnects, refusals and operator actions, newest first.
func (ev *events) list(q EventQuery) EventPage {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	return ev.listLocked(q)
}

func (q *EventQuery) normalize() {
	q.Client, q.Limit = cloneTruncated(q.Client), min(max(q.Limit, 1), MaxPageSize)
}

func (ev *events) listLocked(q EventQuery) EventPage {
	q.normalize()
	p := EventPage{Events: []Event{}}
	const earlierPage = -1
	rows := map[foldKey]int{} // where each folded event is on the page
	for e, r := range ev.newestFirstLocked() {
		if !q.matches(e) {
			continue
		}
		folds, row := q.Fold && r != &ev.actions, earlierPage
		if i, seen := rows[e.foldKey()]; seen && folds {
			if i != earlierPage {
				p.Events[i].absorb(e)
			}
			continue
		}
		if q.Before == 0 || e.ID < q.Before {
			row = len(p.Events)
			if row == q.Limit {
				p.Next = p.Events[row-1].ID
				if q.Fold {
					continue // older events may still be repeats of those on the page
				}
				break
			}
			p.Events = append(p.Events, *e)
		}
		if folds {
			rows[e.foldKey()] = row
		}
	}
	q.formatAll(p.Events)
	return p
}

// listAfterLocked returns the matching events that follow an ID, oldest first. next is the ID of
// the first one beyond the limit, or 0.
func (ev *events) listAfterLocked(q EventQuery, id int64) (found []Event, next int64) {
	q.normalize()
	var matching []*Event
	for e := range ev.newestFirstLocked() {
		if e.ID <= id {
			break
		}
		if q.matches(e) {
			matching = append(matching, e)
		}
	}

	for _, e := range slices.Backward(matching) {
		if len(found) == q.Limit {
			next = e.ID
			break
		}
		found = append(found, *e)
	}
	q.formatAll(found)
	return found, next
}

// formatAll turns copies of stored events into the events of a page.
func (q *EventQuery) formatAll(all []Event) {
	for i := range all {
		e := all[i].formatted()
		if e.Count > 1 {
			e.First, e.Last = new(e.first), new(e.last)
		}
		// In a large batch, the name that was asked for may not be among the listed ones.
		if name := q.nameIn(e.Target); name != "" {
			e.Target = e.Target.ledBy(name)
		}
		all[i] = e
	}
}

func (q *EventQuery) matches(e *Event) bool {
	if q.OnlyLimits {
		if _, scope := e.reachedLimit(); scope == noLimit {
			return false
		}
	}
	hasAddress := q.Address == "" || strings.HasPrefix(e.address(), q.Address)
	return hasAddress && strings.Contains(e.What, q.What) && q.matchesNames(e)
}

func (q *EventQuery) matchesNames(e *Event) bool {
	switch {
	case q.OnlyActions:
		return q.nameIn(e.Target) != ""
	case !allowsValue(q.Client, e.Client):
		return false
	case e.ByOperator: // e.User is the operator
		return q.User == "" || e.Target.includes(health.UserSubject, q.User)
	}
	return allowsValue(q.User, e.User)
}

// nameIn returns the query's user or client ID if an action's target includes it, or else "".
func (q *EventQuery) nameIn(t *Target) string {
	switch {
	case t.includes(health.UserSubject, q.User):
		return q.User
	case t.includes(health.ClientSubject, q.Client):
		return q.Client
	}
	return ""
}

// newestFirstLocked yields the events of all rings, each with its ring.
func (ev *events) newestFirstLocked() iter.Seq2[*Event, *eventRing] {
	return func(yield func(*Event, *eventRing) bool) {
		rings := [...]*eventRing{&ev.disconnects, &ev.refusals, &ev.actions}
		var at [len(rings)]int
		for {
			var e *Event
			newest := 0
			for i, r := range rings {
				if one := r.at(at[i]); one != nil && (e == nil || one.ID > e.ID) {
					newest, e = i, one
				}
			}
			if e == nil || !yield(e, rings[newest]) {
				return
			}
			at[newest]++
		}
	}
}
