package admin

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The nodes record nothing per login. What they know about a user follows from their connections,
// their recent events and the bans.

// UserState is the most important fact about a user's devices.
type UserState string

// The states of a user, in order of precedence.
const (
	UserBanned  UserState = "banned"
	UserOnline  UserState = "online"
	UserRefused UserState = "refused"
	UserOffline UserState = "offline"
	UserUnseen  UserState = "unseen" // no node remembers a connection
)

// Presence is what the nodes know about the connections of a user.
type Presence struct {
	Connections int       `json:"connections,omitempty"`
	Client      string    `json:"client,omitempty"` // of the newest connection
	Since       time.Time `json:"since,omitzero"`   // of the newest connection
	Ended       Sighting  `json:"ended,omitzero"`   // the last disconnect
	Refused     Sighting  `json:"refused,omitzero"` // the last refused connect

	Ban        *Ban `json:"-"`
	HasSession bool `json:"-"` // the client ID that equals the user's name has one
}

// Sighting is an event of a user's client.
type Sighting struct {
	Time    time.Time  `json:"time"`
	Client  string     `json:"client,omitempty"`
	Address netip.Addr `json:"address,omitzero"`
	Reason  string     `json:"reason,omitempty"`
	Banned  bool       `json:"banned,omitempty"`
}

// IsRefused reports whether the user's last attempt to connect has failed.
func (p *Presence) IsRefused() bool {
	return p.Refused.Time.After(p.Since) && p.Refused.Time.After(p.Ended.Time)
}

// State summarizes p.
func (p *Presence) State() UserState {
	switch {
	case p.Ban != nil:
		return UserBanned
	case p.Connections > 0:
		return UserOnline
	case p.IsRefused():
		return UserRefused
	case p.HasSession || !p.Ended.Time.IsZero():
		return UserOffline
	}
	return UserUnseen
}

// Latest returns the later one of the last disconnect and the last refusal.
func (p *Presence) Latest() Sighting { return later(p.Ended, p.Refused) }

func later(a, b Sighting) Sighting {
	if b.Time.After(a.Time) {
		return b
	}
	return a
}

// merge adds what another connection, event or node contributes.
func (p *Presence) merge(other *Presence) {
	p.Connections += other.Connections
	if other.Since.After(p.Since) {
		p.Client, p.Since = other.Client, other.Since
	}
	p.Ended, p.Refused = later(p.Ended, other.Ended), later(p.Refused, other.Refused)
}

// matches reports whether a list of the users in the given state includes p. A user can be online
// with one device and refused with another.
func (p *Presence) matches(state UserState) bool {
	return p.State() == state || (state == UserRefused && p.IsRefused())
}

// presenceQuery selects the users with the given names or, if there are none, the first Limit
// stored users that have a state, and that match Search and After as in Admin.StoredUsers.
type presenceQuery struct {
	Names  []string  `json:"names,omitempty"`
	State  UserState `json:"state,omitempty"`
	Search string    `json:"search,omitempty"`
	After  string    `json:"after,omitempty"`
	Limit  int       `json:"limit,omitempty"`
}

type presences map[string]*Presence // by user

func (all presences) add(user string, p *Presence) {
	if all[user] == nil {
		all[user] = new(Presence)
	}
	all[user].merge(p)
}

var opPresence = remote[presenceQuery, presences]{name: "users.presence", right: operator.View, run: (*Admin).findPresences}

func (a *Admin) findPresences(_ context.Context, q presenceQuery) (presences, error) {
	if len(q.Names) > 0 {
		return a.collectPresences(q.Names), nil
	}

	names := a.findCandidates(&q)
	all, first := a.collectPresences(names), presences{}
	for _, name := range names {
		p := cmp.Or(all[name], new(Presence))
		p.Ban = a.banOfUser(name, p)
		if p.matches(q.State) && len(first) < min(q.Limit, MaxPageSize) {
			first[name] = p
		}
	}
	return first, nil
}

// findCandidates returns the sorted names of the stored users that may be in the state of q. Their
// number does not grow with the connections, because it would cost too much to inspect them all.
func (a *Admin) findCandidates(q *presenceQuery) (names []string) {
	add := func(name string) {
		if name > q.After && strings.Contains(name, q.Search) {
			names = append(names, name)
		}
	}
	limit := math.MaxInt
	if q.State == UserOnline {
		limit = q.Limit // each candidate matches
		for _, c := range a.opts.Sessions.Clients() {
			add(c.Principal())
		}
	} else {
		a.opts.History.events.visitAttempts(func(e *Event) { add(e.User) })
	}
	if q.State == UserBanned {
		for b := range a.opts.Bans.All() {
			add(b.Value)
		}
	}

	slices.Sort(names)
	var stored []string
	for _, name := range slices.Compact(names) {
		if len(stored) < limit && a.isStoredUser(name) {
			stored = append(stored, name)
		}
	}
	return stored
}

// collectPresences scans this node's connections and events once each.
func (a *Admin) collectPresences(names []string) presences {
	all, wanted := presences{}, make(map[string]bool, len(names))
	for _, name := range names {
		wanted[name] = true
	}

	for _, c := range a.opts.Sessions.Clients() {
		if !wanted[c.Principal()] {
			continue
		}
		if s, ok := c.State(); ok {
			all.add(s.Principal, &Presence{Connections: 1, Client: truncate(s.Client), Since: s.Connected})
		}
	}

	a.opts.History.events.visitAttempts(func(e *Event) {
		if !wanted[e.User] {
			return
		}
		seen := Sighting{Time: e.last, Client: e.Client, Address: e.peer.Addr(), Reason: e.Reason, Banned: e.ReasonCode == mqtt.Banned}
		if e.IsDisconnect() {
			all.add(e.User, &Presence{Ended: seen})
		} else {
			all.add(e.User, &Presence{Refused: seen})
		}
	})
	return all
}

// visitAttempts calls visit for each disconnect and refused connect, with the lock held.
func (ev *events) visitAttempts(visit func(*Event)) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	for e := range ev.newestFirstLocked() {
		if e.IsDisconnect() || e.IsRefusedConnect() {
			visit(e)
		}
	}
}

// banOfUser returns the ban that keeps out a user's device, or nil. Anyone can claim a user name in
// a failed login, so the client ID and the address of an event count only if a ban caused it.
func (a *Admin) banOfUser(name string, p *Presence) *Ban {
	client, address := name, netip.Addr{}
	if last := p.Latest(); last.Banned {
		client, address = last.Client, last.Address
	}
	if p.Connections > 0 {
		client, address = "", netip.Addr{}
	}
	return a.FindBan(client, name, address)
}

func (a *Admin) isStoredUser(name string) bool {
	u, known := a.opts.Users.Find(name)
	return known && !u.Revoked
}

// Presences returns an entry for each of the given users, who need not be stored ones.
func (c *Cluster) Presences(ctx context.Context, names []string) (map[string]*Presence, *NodeCoverage, error) {
	all := presences{}
	if len(names) == 0 {
		return all, nil, nil
	}
	answers, coverage, err := opPresence.gather(ctx, c, AllNodes, presenceQuery{Names: names})
	if err != nil {
		return nil, nil, err
	}

	for _, name := range names {
		p := new(Presence)
		for _, a := range answers {
			if known := a.value[name]; known != nil {
				p.merge(known)
			}
		}
		stored, _ := c.local.opts.Store.Load(name) // after an error, the session is not mentioned
		p.Ban, p.HasSession = c.local.banOfUser(name, p), stored != nil && stored.Principal == name
		all[name] = p
	}
	return all, coverage, nil
}

// UserList is a page of users, with what the nodes know about their devices.
type UserList struct {
	UserPage
	Presences map[string]*Presence // by user
	Coverage  *NodeCoverage
}

// Users adds the presences to Admin.StoredUsers. state is empty, UserOnline, UserRefused or
// UserBanned. With a state, a page that is not the last one may be short.
func (c *Cluster) Users(ctx context.Context, search, after string, state UserState, limit int) (list UserList, err error) {
	if state == "" {
		list.UserPage, err = c.local.StoredUsers(search, after, limit)
	} else {
		list.UserPage, err = c.findUsers(ctx, presenceQuery{State: state, Search: search, After: after, Limit: limit + 1})
	}
	if err != nil {
		return list, err
	}

	names := make([]string, len(list.Users))
	for i, u := range list.Users {
		names[i] = u.Username
	}
	list.Presences, list.Coverage, err = c.Presences(ctx, names)
	if err == nil && state != "" { // another node may know of something more recent
		list.Users = slices.DeleteFunc(list.Users, func(u User) bool { return !list.Presences[u.Username].matches(state) })
	}
	return list, err
}

// findUsers returns the users that any node sees in a state. q.Limit is one more than fits on the
// page.
func (c *Cluster) findUsers(ctx context.Context, q presenceQuery) (UserPage, error) {
	if !slices.Contains([]UserState{UserOnline, UserRefused, UserBanned}, q.State) {
		return UserPage{}, errInvalidClientQuery("state", string(q.State), "use online, refused or banned")
	}
	page, err := c.local.emptyUserPage()
	if err != nil {
		return page, err
	}
	answers, _, err := opPresence.gather(ctx, c, AllNodes, q)
	if err != nil {
		return page, err
	}

	found := presences{}
	for _, a := range answers {
		maps.Copy(found, a.value)
	}
	names := slices.Sorted(maps.Keys(found))
	if len(names) >= q.Limit {
		names = names[:q.Limit-1]
		page.Next = names[len(names)-1]
	}
	for _, name := range names {
		if u, err := c.local.storedUser(name); err == nil {
			page.Users = append(page.Users, u)
		}
	}
	return page, nil
}
