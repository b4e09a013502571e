package retire

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// MaxWaiters is the number of waiters at which the search ends.
const MaxWaiters = 100

// Waiter is a recipient or a publisher that still needs the broker.
type Waiter struct {
	// Name is a client ID or a shared subscription, or empty for a delayed message.
	Name  string `json:"name"`
	Group bool   `json:"group,omitempty"`
	Has   string `json:"has"` // what it has on the broker
}

const (
	reasonUnread   = "undelivered messages"
	reasonInFlight = "unacknowledged messages"
	reasonImported = "undelivered imported messages"
	reasonIntent   = "a QoS 2 publish whose outcome is unknown"
	reasonClaim    = "a will or delayed message whose outcome is unknown"
)

// findStoredWaiters searches the session log. The stored position of a connected client may be a
// few seconds old, which can only add waiters.
func (r *Retirer) findStoredWaiters(ctx context.Context, held []heldQueue) ([]Waiter, error) {
	s := r.newSearch(ctx, held)
	s.fail(r.awaitView(ctx))
	s.hasBodies = s.hasImportedBodies()
	groups, err := r.Sessions.GroupFilters()
	s.fail(err)
	for _, name := range groups {
		s.add(Waiter{Name: name, Group: true, Has: s.checkGroup(name)})
	}
	s.fail(r.Sessions.EachSession(func(session *store.Session) error {
		s.add(Waiter{Name: session.Client, Has: s.checkSession(session)})
		return s.err
	}))
	s.fail(r.Sessions.EachClaim(func(key string, c sessionlog.Claim) error {
		if store.IsDelayedKey(key) {
			key = ""
		}
		if s.holds[c.At.Queue] != nil {
			s.add(Waiter{Name: key, Has: reasonClaim})
		}
		return s.err
	}))
	s.fail(r.Sessions.CheckComplete()) // A queue that is being read again has no sessions.
	return s.finish()
}

// findConnectedWaiters searches this node's clients, because not all of them have a stored session.
func (r *Retirer) findConnectedWaiters(ctx context.Context, held []heldQueue) ([]Waiter, error) {
	s := r.newSearch(ctx, held)
	// Clients with live delivery are not listed as readers, so the tailers must have served them.
	for name := range s.byTopic {
		if r.Source.IsTailing(name) {
			s.fail(r.Source.AwaitEnd(name))
		}
	}
	if s.events.Readers == nil {
		return s.finish()
	}
	for _, reader := range s.events.Readers() {
		if q := s.holds[reader.From.Queue]; q != nil && reader.Group == "" &&
			s.hasMessage(q, reader.From.Offset, queryFor(reader.Client, reader.Filters), reader.Wants) {
			s.add(Waiter{Name: reader.Client, Has: reasonUnread})
		}
	}
	return s.finish()
}

// checkSession returns why a session needs the broker, or "" if it does not.
func (s *search) checkSession(session *store.Session) string {
	if session.ExpiresAt != 0 && session.ExpiresAt <= s.now {
		return ""
	}
	if slices.ContainsFunc(session.Pending, s.holdsAttempt) {
		return reasonIntent
	}
	for _, in := range session.Inflight {
		if !in.Released && s.needsMessage(in.At) {
			return reasonInFlight
		}
	}
	if b, ok := session.Imported(); ok && b.From < b.To && (s.holds[b.Queue] != nil || s.hasBodies) {
		return reasonImported
	}
	ended := session.Ended()
	for sub := range session.Filters() {
		if (sub.QoS > 0 || s.queuesQoS0) && !strings.HasPrefix(sub.Filter, "$share/") && s.hasBacklog(session, sub, ended) {
			return reasonUnread
		}
	}
	return ""
}

func (s *search) hasBacklog(session *store.Session, sub *store.Subscription, ended *store.EndedFilters) bool {
	start, since := ended.BacklogStart(sub.Start, sub.Since)
	var query *store.Query
	var wants func(*store.Record) bool
	for _, q := range s.queuesOf(sub.Filter, session.Cursor) {
		from := s.startOf(q, since, session.Cursor, start)
		if from < q.end && query == nil {
			filters := []string{sub.Filter}
			if s.events.Narrow != nil {
				filters, wants = s.events.Narrow(session, sub)
			}
			query, wants = queryFor(session.Client, filters), ended.Condition(session.Client, sub, wants)
		}
		if s.hasMessage(q, from, query, wants) {
			return true
		}
	}
	return false
}

// checkGroup returns why a shared subscription needs the broker, or "" if it does not.
func (s *search) checkGroup(name string) string {
	_, filter, _, parseErr := topic.ParseShare(name)
	g, err := s.Sessions.WholeShare(name)
	s.fail(cmp.Or(parseErr, err))
	if s.err != nil || g == nil {
		return ""
	}
	if slices.ContainsFunc(g.Redo, s.needsMessage) {
		return reasonInFlight
	}
	query := queryFor("", []string{filter})
	for _, q := range s.queuesOf(filter, nil) {
		var from [store.ShareUnits]int64
		for u := range from {
			from[u] = s.startOf(q, g.Since, g.At[u])
		}
		if s.hasMessage(q, slices.Min(from[:]), query, func(rec *store.Record) bool {
			return rec.Offset >= from[store.UnitOf(rec.Position)] && !g.Order.ByTopic.CoversTopic(rec)
		}) {
			return reasonUnread
		}
	}
	return ""
}

func (s *search) hasImportedBodies() bool {
	filter := carrier.BodiesOf(carrier.Topic("+", 0))
	query := queryFor("", []string{filter})
	return slices.ContainsFunc(s.queuesOf(filter, nil), func(q *heldQueue) bool { return s.hasMessage(q, 0, query, nil) })
}

func queryFor(client string, filters []string) *store.Query {
	filters = slices.Clone(filters)
	if i := slices.Index(filters, store.P2P); i >= 0 && topic.Addressable(client) {
		filters[i] = topic.AddressedTo(client)
	} else if i >= 0 {
		filters = slices.Delete(filters, i, i+1)
	}
	return &store.Query{Filters: filters, Match: func(name string) bool {
		return slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
	}}
}
