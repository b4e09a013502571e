package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Refusal describes a client that this node is refusing, however rarely.
type Refusal struct {
	Subject   health.Subject // empty if the client was refused before it had a name
	Address   string         // set only in that case
	Operation string         // connect, publish or subscription
	Reason    string
	Last      time.Time
	// Others counts the further client IDs with the same user, operation and reason. A device may
	// choose a new ID for each attempt, and a fleet may share one user.
	Others int
}

// LocalRefusals returns up to limit of the clients that this node has refused most recently.
func (a *Admin) LocalRefusals(limit int) []Refusal {
	all := a.opts.History.refusals.list(time.Now())
	slices.SortFunc(all, func(a, b Refusal) int { return b.Last.Compare(a.Last) })
	all = all[:min(len(all), limit)]

	// Clients keep retrying, so an order by time would move the rows of a page at each refresh.
	slices.SortFunc(all, func(a, b Refusal) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Subject.Name, b.Subject.Name), cmp.Compare(a.Address, b.Address))
	})
	return all
}

func (rs *refusals) list(now time.Time) (all []Refusal) {
	type sameUser struct{ operation, user, reason string }
	rows := map[sameUser]int{}

	rs.mu.Lock()
	defer rs.mu.Unlock()
	for kind := range rs.byKind {
		for _, c := range rs.byKind[kind].all {
			if now.After(c.until) {
				continue
			}
			r := Refusal{Subject: c.asSubject(), Operation: refusalKinds[kind].noun, Reason: c.reason, Last: c.last}
			if r.Subject.Name == "" && c.address.IsValid() {
				r.Address = c.address.String()
			}

			key := sameUser{r.Operation, c.user, c.reason}
			i, seen := rows[key]
			if !seen || c.user == "" {
				rows[key], all = len(all), append(all, r)
				continue
			}
			others := all[i].Others + 1
			if r.Last.After(all[i].Last) {
				all[i] = r
			}
			all[i].Others = others
		}
	}
	return all
}

// Subject returns the client of a refusal or a disconnect, as a problem would name it.
func (e *Event) Subject() health.Subject {
	s := health.Subject{Kind: health.ClientSubject, Name: e.Client, User: e.User}
	for code, cause := range refusalCauses {
		if e.Code == code.String() { // an event of another node has only the text
			s.Cause = cause
		}
	}
	return s
}

// IsRefusedConnect reports whether the event is a failed attempt to connect.
func (e *Event) IsRefusedConnect() bool { return e.What == session.ReportRefused }

// IsDisconnect reports whether the event is the end of a connection.
func (e *Event) IsDisconnect() bool { return e.What == disconnected }

// Latest returns the time of the last occurrence.
func (e *Event) Latest() time.Time {
	if e.Last != nil {
		return *e.Last
	}
	return e.Time
}
