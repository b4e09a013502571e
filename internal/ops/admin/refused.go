package admin

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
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
	all := a.opts.History.refused.list(time.Now())
	slices.SortFunc(all, func(a, b Refusal) int { return b.Last.Compare(a.Last) })
	all = all[:min(len(all), limit)]

	// Clients keep retrying, so an order by time would move the rows of a page at each refresh.
	slices.SortFunc(all, func(a, b Refusal) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Subject.Name, b.Subject.Name), cmp.Compare(a.Address, b.Address))
	})
	return all
}

func (rs *refusalTracker) list(now time.Time) (all []Refusal) {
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
