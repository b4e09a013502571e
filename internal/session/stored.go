package session

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Stored decides which messages a stored session will get when its client returns. It applies the
// same rule as delivery (rule.go). The client may return on any listener that admits its user, so a
// message is denied only if the ACL files of all these listeners deny it. Where the permissions
// cannot be known, everything is allowed, and delivery decides.
type Stored struct {
	*store.Session
	origin   uint64
	anyOf    []*acl.Permissions // nil allows everything
	subs     subscriptionSet
	inflight map[store.Position]byte // the highest QoS in flight
	sent2    []store.Position
	early    cursor.Early
}

// Stored returns the rule for s under the current permissions. It does not block.
func (m *Manager) Stored(s *store.Session) *Stored {
	return newStored(m.opts.Store, s, m.possiblePermissions(s))
}

// StoredWithoutNode returns Manager.Stored for a process that serves no clients. It uses only the
// Store, Rules, Listeners and Chains of o.
func StoredWithoutNode(o Options) func(*store.Session) *Stored {
	e := &env{opts: o, policies: newPolicies(&o)}
	return func(s *store.Session) *Stored { return newStored(o.Store, s, e.possiblePermissions(s)) }
}

func newStored(log store.Log, s *store.Session, anyOf []*acl.Permissions) *Stored {
	p := &Stored{Session: s, origin: xxhash.Sum64String(s.Client), anyOf: anyOf, inflight: map[store.Position]byte{}}
	p.sent2, p.subs.ended, p.subs.queuing = s.ValidSent2(), s.Ended(), queuingOf(log, s.Client)
	p.early.Resume(s.SentEarly)
	for sub := range s.Filters() {
		p.subs.put(storedSubscription(s.Client, sub, anyOf))
	}
	p.subs.indexLocked(s.Client)
	for _, in := range s.Inflight {
		// A delivery through a group or as a retained message does not replace the regular one.
		if in.Group == "" && !in.Retained {
			p.inflight[in.At] = max(p.inflight[in.At], in.QoS)
		}
	}
	return p
}

// possiblePermissions returns the permissions that the session's next connection can have, or nil
// if they are unrestricted or unknown. The authorization server can only restrict them further.
func (e *env) possiblePermissions(s *store.Session) (anyOf []*acl.Permissions) {
	// A bridge is trusted, and the user of these imported sessions is not known yet.
	if s.Principal == store.ConsumerPrincipal || s.Principal == store.AnyUser || s.Principal == store.Importing {
		return nil
	}
	for _, rules := range e.possibleRules(s.Principal) {
		if rules == nil {
			return nil
		}
		anyOf = append(anyOf, rules.For(s.Client, s.Principal, nil))
	}
	return anyOf
}

// possibleRules returns the distinct ACL files of the listeners on which a user can return, with
// nil for a listener that has none. The result is empty if credentials can bring their own rules.
//
// A user whom no listener admits has been deleted, for example, but its session stays and must
// stay bounded. It can return where it can be enrolled again or, failing that, anywhere.
func (e *env) possibleRules(principal string) []*acl.Rules {
	var admitting, enrolling, others []*acl.Rules
	for listener, chain := range e.opts.Chains {
		admits, withRules := chain.MayAdmit(principal)
		if withRules {
			return nil
		}
		list := &others
		if admits || principal == store.AnyUser {
			list = &admitting
		} else if chain.Method(auth.LoginUsers) != nil || chain.Method(auth.LoginFile) != nil {
			list = &enrolling
		}
		if rules := e.policies.of(listener).rules.Load(); !slices.Contains(*list, rules) {
			*list = append(*list, rules)
		}
	}
	switch {
	case admitting != nil:
		return admitting
	case enrolling != nil:
		return enrolling
	}
	return others
}

// knowsPermissions reports whether the session has the same permissions wherever its client
// returns, and whether they are those of possiblePermissions.
func (e *env) knowsPermissions(s *store.Session) bool {
	if e.opts.Authorizer != nil || s.Principal == store.Importing {
		return false
	}
	possible := e.possibleRules(s.Principal)
	return len(possible) == 1 && (possible[0] == nil || e.possiblePermissions(s) != nil)
}

// storedSubscription returns a subscription that may read what any of the permissions allow.
func storedSubscription(client string, from *store.Subscription, anyOf []*acl.Permissions) *subscription {
	s := subscriptionOf(from)
	for _, may := range anyOf {
		earlier, only := s.Only, s.readableBy(client, may)
		s.Only = only
		if only == nil {
			break
		}
		if earlier != nil {
			s.Only = func(name string) bool { return earlier(name) || only(name) }
		}
	}
	return s
}

// Query returns a new query for the candidates, which Unsent has to check.
func (p *Stored) Query() *store.Query {
	return &store.Query{Filters: p.subs.index.filters(p.subs.queuing), Match: p.subs.index.matches}
}

// Address returns rec with the topic on which the session gets it; see store.Addresses. group is
// the shared subscription that the message comes through, if any.
func (p *Stored) Address(rec *store.Record, group string) *store.Record {
	return p.subs.addressLocked(rec, p.Client, group, p.origin, p.mayReadTopic)
}

// Unsent returns the QoS and the RETAIN flag with which the session gets rec. ok reports whether
// catch-up would deliver it, provided that it has not expired. Shared subscriptions are ignored,
// because their messages belong to the group.
func (p *Stored) Unsent(rec *store.Record) (qos byte, retain, ok bool) {
	var room [4]*router.Subscription
	var d delivery
	rec = p.Address(rec, "")
	result := d.apply(rec, p.subs.index.match(room[:0], rec.Topic), &p.subs, p.origin, nil)
	// A QoS 1 copy is recorded before the QoS 2 copies of its message, and does not stand for them.
	isInFlight := p.inflight[rec.Position] >= max(d.qos, 1)
	return d.qos, d.retain, result == selected && !isInFlight && d.waitsInLog(rec, p.sent2, &p.early)
}

// UnsentImported reports whether the session has yet to get a message of its imported backlog.
func (p *Stored) UnsentImported(rec *store.Record) bool {
	isPending := rec.QoS == 0 || (p.inflight[rec.Position] < rec.QoS && waitsInLog(rec.Position, rec.QoS, p.sent2))
	return isPending && p.MayReceive(rec.Topic, "")
}

// MayReceive reports whether the session may read a message that is assigned to it. group is the
// shared subscription that the message comes through, if any.
func (p *Stored) MayReceive(name, group string) bool {
	if allowed, matched := p.subs.mayReadLocked(p.Client, name, group); matched {
		return allowed
	}
	return p.mayReadTopic(name)
}

func (p *Stored) mayReadTopic(name string) bool {
	return p.anyOf == nil || slices.ContainsFunc(p.anyOf, func(may *acl.Permissions) bool { return may.MayRead(name).Allowed })
}

// Only returns Filter.Only for one of the session's subscriptions.
func (p *Stored) Only(filter string) func(name string) bool {
	if s := p.subs.find(filter); s != nil {
		return s.Only
	}
	return nil
}

// storedReaders is the share.Options.StoredReaders callback.
func (m *Manager) storedReaders(group string, skip func(client string) bool) (readerOf func(name string) string, err error) {
	groups, err := m.opts.Store.Groups()
	if err != nil {
		return nil, err
	}
	var clients []string
	if i := slices.IndexFunc(groups, func(g store.Group) bool { return g.Filter == group }); i >= 0 {
		clients = slices.DeleteFunc(groups[i].Members, skip)
	}
	members := map[string]*subscription{}
	for _, id := range clients {
		s, err := m.opts.Store.Load(id)
		if err != nil {
			return nil, err
		}
		if s == nil {
			continue
		}
		anyOf := m.possiblePermissions(s)
		members[id] = storedSubscription(id, &store.Subscription{Filter: group}, anyOf)
		// The rule that admits a suspended member may also be the one that lets it read.
		maySuspend := slices.ContainsFunc(anyOf, func(may *acl.Permissions) bool { return !may.MayJoin(group).Allowed })
		if members[id].Only == nil || maySuspend {
			return func(string) string { return id }, nil
		}
	}
	return func(name string) string {
		for id, s := range members {
			if s.MayRead(name) {
				return id
			}
		}
		return ""
	}, nil
}
