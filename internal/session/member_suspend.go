package session

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A member with a persistent session is suspended while the rules do not let it join its group. It
// then counts as an offline member, even if it is connected. It gets no messages, and the group
// keeps its backlog until an operator admits the member or deletes its session.

// suspensionRecheck is how often the stored members are searched again while one is suspended.
const suspensionRecheck = 2 * time.Second

// suspensions is the Manager's state for suspended members.
type suspensions struct {
	// mu keeps a change of rules apart from the clients' own joining and leaving.
	mu    sync.Mutex
	wake  chan struct{} // for searchSuspensions
	found atomic.Pointer[SuspendedMembers]
}

// SuspendedMembers describes the stored members of groups that they may not join.
type SuspendedMembers struct {
	Count int
	// One of them, and how to admit it.
	Client, User, Group, Remedy string
}

// SuspendedMembers returns the result of the latest search, or nil if it found none. It does not
// block.
func (m *Manager) SuspendedMembers() *SuspendedMembers { return m.suspensions.found.Load() }

func (s *subscription) isShared() bool { return s.share != "" }

// sharedSubscriptionsLocked divides the client's shared subscriptions into those whose groups have
// it as a connected member, and the others.
func (m *member) sharedSubscriptionsLocked() (joined, others []*subscription) {
	var names map[string]bool
	if len(m.groups) > 0 {
		names = make(map[string]bool, len(m.groups))
	}
	for _, g := range m.groups {
		names[g.Name()] = true
	}
	for _, s := range m.out.subs.all {
		if names[s.share] {
			joined = append(joined, s)
		} else if s.isShared() {
			others = append(others, s)
		}
	}
	return joined, others
}

// suspend makes the client an offline member of the group of s, which it need not have joined. The
// caller holds suspensions.mu.
func (m *member) suspend(s *subscription) {
	m.mu.Lock()
	var g *share.Group
	if i := slices.IndexFunc(m.groups, func(g *share.Group) bool { return g.Name() == s.share }); i >= 0 {
		g = m.groups[i]
	}
	m.mu.Unlock()
	if g != nil {
		g.Leave(m, false)
		m.env.groups.EndUnused([]*share.Group{g})
		m.forgetGroup(g)
	}
	syncutil.Wake(m.env.suspensions.wake)
}

// applyRulesToGroups is authorizer.applyRules for a client that may be a member of groups.
func (c *Client) applyRulesToGroups() {
	c.env.suspensions.mu.Lock()
	defer c.env.suspensions.mu.Unlock()
	c.mu.Lock()
	var joined, others []*subscription
	if c.isLive() && c.expiry != 0 {
		joined, others = c.member.sharedSubscriptionsLocked()
	}
	c.mu.Unlock()

	// A member has to leave before it loses access to the topics, or its group would drop them.
	if len(joined) > 0 {
		next := c.policy.rules.Load().For(c.id, c.principal, c.authz.perms.Load().Entries())
		for _, s := range joined {
			if !next.MayJoin(s.share).Allowed {
				c.member.suspend(s)
			}
		}
	}
	c.authz.applyRules()
	for _, s := range others {
		if c.authz.perms.Load().MayJoin(s.share).Allowed {
			c.env.groups.Join(&c.member, s.share, &s.Subscription, s.Since)
		}
	}
}

// wakeSuspensionSearch starts a search, unless there is no ACL file that could suspend a member.
func (m *Manager) wakeSuspensionSearch() {
	for _, p := range m.policies {
		if p.rules.Load() != nil {
			syncutil.Wake(m.suspensions.wake)
			return
		}
	}
}

// searchSuspensions keeps the result of SuspendedMembers current, until the Manager is closed.
func (m *Manager) searchSuspensions() {
	var recheck <-chan time.Time
	for {
		select {
		case <-m.stop:
			return
		case <-m.suspensions.wake:
		case <-recheck:
		}

		began := time.Now()
		found, err := m.findSuspended()
		if err == nil {
			m.suspensions.found.Store(found)
		}
		recheck = nil
		if found != nil || err != nil { // a session can end without notice to this node
			recheck = time.After(suspensionRecheck)
		}

		select {
		case <-m.stop:
			return
		case <-time.After(10 * time.Since(began)): // limits the CPU time for large groups
		}
	}
}

func (m *Manager) findSuspended() (found *SuspendedMembers, err error) {
	groups, err := m.opts.Store.Groups()
	if err != nil {
		return nil, err
	}
	for _, g := range groups {
		for _, id := range g.Members {
			user, anyOf, err := m.permissionsOfMember(id)
			if err != nil {
				return nil, err
			}
			if len(anyOf) == 0 || slices.ContainsFunc(anyOf, func(may *acl.Permissions) bool { return may.MayJoin(g.Filter).Allowed }) {
				continue
			}
			if found == nil {
				found = &SuspendedMembers{Client: id, User: user, Group: g.Filter, Remedy: anyOf[0].RemedyForGroup(g.Filter)}
			}
			found.Count++
		}
	}
	return found, nil
}

// permissionsOfMember returns the permissions that a stored member has or can get, if known.
func (m *Manager) permissionsOfMember(id string) (user string, anyOf []*acl.Permissions, err error) {
	if c := m.Client(id); c != nil {
		return c.principal, []*acl.Permissions{c.Permissions()}, nil
	}
	select {
	case <-m.stop:
		return "", nil, store.ErrClosed
	default:
	}
	s, err := m.opts.Store.Load(id)
	if err != nil || s == nil || m.isExpired(s) {
		return "", nil, err
	}
	return s.Principal, m.possiblePermissions(s), nil
}
