package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

const (
	backlogRows = 20
	eventRows   = 20

	// extraTimeout limits the further requests of a page to the other nodes. The first one has
	// already waited for a node that is silent.
	extraTimeout = time.Second
)

// devicePage joins what the broker knows about a device. The address names it by its client ID or,
// because many devices choose a new ID for each connection, by its user.
type devicePage struct {
	ID     string        // empty if no client of the user is known
	ByUser bool          // the address names the user
	Client *admin.Client // nil if the client is not connected and has no session
	// Coverage names the nodes that could not be asked for the clients of the user.
	Coverage *admin.NodeCoverage

	Account     admin.Account     // its name is empty for an anonymous client
	Connections *admin.ClientPage // of the user; nil if they are unknown
	Permissions admin.Permissions
	History     admin.EventPage

	Ban      *admin.Ban
	Refusal  *admin.Event // the last attempt to connect, if it has failed
	Remedy   []action     // for Refusal
	Problems []problem

	Backlog      *admin.Backlog
	BacklogFault error
}

func clientPath(id string) string { return address("/client", "id", id) }

func userPath(name string) string { return address("/client", "user", name) }

func (c *Console) device(r *http.Request) (_ page, err error) {
	ctx, q := r.Context(), r.URL.Query()
	p := &devicePage{ID: q.Get("id"), ByUser: !q.Has("id") && q.Get("user") != ""}
	if p.ByUser {
		err = c.findDeviceOfUser(ctx, p, q.Get("user"))
	} else {
		err = c.findDeviceByID(ctx, p)
	}
	if err != nil {
		return nil, err
	}

	c.addAccess(ctx, p)
	c.addTrouble(p)
	if p.Client != nil && p.Client.State == admin.Offline {
		p.Backlog, p.BacklogFault = c.Admin.Backlog(p.ID, backlogRows)
		if p.Backlog != nil && len(p.Backlog.Messages) > 0 {
			api.GuardContent(ctx, c.throttledLog, "backlog of "+p.ID, api.EachMessage(p.Backlog.Messages)...)
		}
	}
	return p, nil
}

func (c *Console) findDeviceByID(ctx context.Context, p *devicePage) (err error) {
	p.Client, p.History, err = c.findClient(ctx, p.ID, admin.EventQuery{Client: p.ID})
	if err != nil && (!isNotFound(err) || (len(p.History.Events) == 0 && c.Admin.FindBan(p.ID, "", netip.Addr{}) == nil)) {
		return err
	}

	if p.Client != nil {
		p.Account = c.Admin.Account(p.Client.User)
	} else if last := p.lastAttempt(); last != nil {
		p.Account = c.Admin.Account(last.User)
	}
	return nil
}

// findDeviceOfUser selects the user's newest connection or, if there is none, its last client. It
// does not search the stored sessions, which would cost more the larger the fleet is.
func (c *Console) findDeviceOfUser(ctx context.Context, p *devicePage, user string) error {
	brief, cancel := context.WithTimeout(ctx, extraTimeout)
	defer cancel()
	all, coverage, err := c.Admin.Cluster().Presences(brief, []string{user})
	if err != nil {
		return err
	}
	seen := all[user]
	p.Account, p.Coverage = c.Admin.Account(user), coverage
	p.ID = cmp.Or(seen.Client, either(seen.HasSession, user, ""), seen.Ended.Client, seen.Refused.Client)

	p.Client, p.History, err = c.findClient(ctx, p.ID, admin.EventQuery{User: user})
	if err != nil && !isNotFound(err) {
		return err
	}
	if p.Client != nil && p.Client.User != user { // the ID belongs to another user by now
		p.ID, p.Client = "", nil
	}
	return nil
}

// findClient returns a client's details, and the events of all nodes even if the client is not
// found. It asks for both at once, so that a silent node delays a page only once.
func (c *Console) findClient(ctx context.Context, id string, events admin.EventQuery) (*admin.Client, admin.EventPage, error) {
	var history admin.EventPage
	var historyErr error
	var asking sync.WaitGroup
	asking.Go(func() {
		events.Limit, events.Fold = eventRows, true
		history, historyErr = c.Admin.Cluster().Events(ctx, admin.ClusterEventQuery{EventQuery: events, Node: admin.AllNodes})
	})

	var one *admin.Client
	var err error
	if id != "" || events.User == "" {
		one, err = c.Admin.Cluster().Client(ctx, id)
	}
	asking.Wait()
	return one, history, cmp.Or(err, historyErr)
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*admin.Error](err)
	return ok && e.Kind == admin.NotFound
}

// addAccess adds the permissions, the other connections of the user, and what operators have done.
func (c *Console) addAccess(ctx context.Context, p *devicePage) {
	if p.isConsumer() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, extraTimeout)
	defer cancel()

	var asking sync.WaitGroup
	if user := p.Account.Name; user != "" {
		// after an error, the page leaves them out
		asking.Go(func() { p.Connections, _ = c.Admin.Cluster().ConnectionsOf(ctx, user, fewRows) })
	}
	asking.Go(func() { c.addActions(ctx, p) })
	if p.isConnected() {
		p.Permissions = c.Admin.Cluster().Permissions(ctx, p.Client)
	} else {
		p.Permissions = c.Admin.PossiblePermissions(cmp.Or(p.ID, p.Account.Name), p.Account.Name)
	}
	asking.Wait()
}

// addActions adds the actions on the device's client and user to its history. The first request
// could not ask for them, because the address names only one of the two.
func (c *Console) addActions(ctx context.Context, p *devicePage) {
	q := admin.EventQuery{Client: p.ID, User: p.Account.Name, OnlyActions: true, Limit: eventRows}
	// after an error, the page leaves them out
	actions, _ := c.Admin.Cluster().Events(ctx, admin.ClusterEventQuery{EventQuery: q, Node: admin.AllNodes})

	all := p.History.Events
	for _, e := range actions.Events {
		if !slices.ContainsFunc(all, func(other admin.Event) bool { return other.ID == e.ID && other.NodeID == e.NodeID }) {
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b admin.Event) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.ID, a.ID)) })
	p.History.Events = all
}

// addTrouble adds what keeps the device from working.
func (c *Console) addTrouble(p *devicePage) {
	last, address := p.lastAttempt(), netip.Addr{}
	if last != nil && !p.isConnected() && last.Subject().Cause == health.Banned {
		peer, _ := netip.ParseAddrPort(last.Address) // the zero value matches no ban
		address = peer.Addr()
	}
	p.Ban = c.Admin.FindBan(cmp.Or(p.ID, p.Account.Name), p.Account.Name, address)

	isOutdated := func() bool { return p.connection() != nil && p.connection().Since.After(last.Latest()) }
	if last != nil && last.IsRefusedConnect() && !isOutdated() && last.Subject().Cause != health.Banned {
		p.Refusal, p.Remedy = last, c.loginRemedy(last.Subject())
	}

	overview, nodes := c.Admin.Cluster().Overview()
	p.Problems = slices.DeleteFunc(c.collectProblems(&overview, nodes), func(one problem) bool {
		return one.Subject.Kind != health.ClientSubject || one.Subject.Name != p.ID || one.Is(health.ConnectsRefused)
	})
}

// lastAttempt returns the latest disconnect or refused connect, or nil.
func (p *devicePage) lastAttempt() (last *admin.Event) {
	for i := range p.History.Events {
		if e := &p.History.Events[i]; (e.IsDisconnect() || e.IsRefusedConnect()) && (last == nil || e.Latest().After(last.Latest())) {
			last = e
		}
	}
	return last
}

func (p *devicePage) isConnected() bool { return p.Client != nil && p.Client.State != admin.Offline }

func (p *devicePage) isConsumer() bool {
	return p.Client != nil && admin.IsConsumer(p.ID, p.Client.User)
}

// connection returns nil if the client is offline, or if its node gave no answer.
func (p *devicePage) connection() *admin.Connection {
	if p.Client == nil {
		return nil
	}
	return p.Client.Connection
}
