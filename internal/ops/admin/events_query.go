package admin

import (
	"iter"
	"strings"
)

// EventPage is one page of events, newest first.
type EventPage struct {
	Events []Event `json:"events" doc:"The matching events, newest first."`
	Next   int64   `json:"next,omitempty" doc:"Pass this as before to get older events. Absent on the last page."`
}

// EventQuery selects events. An empty field matches every event.
type EventQuery struct {
	Client  string
	Address string // a prefix
	What    string // a substring, so "refused" also finds "client refused"
	Before  int64  // only IDs below this one; 0 starts at the newest
	Limit   int
	Fold    bool // merge all repeats of a disconnect or a refusal into the newest one
}

// Events returns a page of disconnects, refusals and operator actions, newest first. The node keeps
// up to 11,000 events, in memory only.
func (a *Admin) Events(q EventQuery) EventPage {
	ev := a.opts.History.events
	ev.mu.Lock()
	defer ev.mu.Unlock()
	q.Client, q.Limit = cloneTruncated(q.Client), min(max(q.Limit, 1), MaxPageSize)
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
	for i := range p.Events {
		e := &p.Events[i]
		e.format()
		if e.Count > 1 {
			e.First, e.Last = new(e.first), new(e.last)
		}
	}
	return p
}

func (q *EventQuery) matches(e *Event) bool {
	if q.Address != "" {
		e.format()
	}
	return (q.Client == "" || e.Client == q.Client) && strings.HasPrefix(e.Address, q.Address) && strings.Contains(e.What, q.What)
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
