package admin

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// connectionQuery selects connections of one node. The fields are as in ClientQuery.
type connectionQuery struct {
	// IDs, unless it is empty, has the only clients to examine.
	IDs []string `json:"ids,omitempty"`

	Search       string `json:"search,omitempty"`
	Persistent   bool   `json:"persistent,omitempty"`
	User         string `json:"user,omitempty"`
	Address      string `json:"address,omitempty"`
	Listener     string `json:"listener,omitempty"`
	Subscription string `json:"subscription,omitempty"`
	Sort         string `json:"sort,omitempty"`
	After        string `json:"after,omitempty"`
	Limit        int    `json:"limit"`

	OldCredentials bool `json:"oldCredentials,omitempty"` // ClientFilter.OldPassword
	OnlyDevices    bool `json:"onlyDevices,omitempty"`
}

type connectionPage struct {
	Clients  []rankedClient `json:"clients"`
	More     bool           `json:"more,omitempty"`
	Matches  int            `json:"matches"`            // on all pages
	Unstored int            `json:"unstored,omitempty"` // see clientListing.addOnline
}

type rankedClient struct {
	Rank       int64      `json:"rank"`
	ID         string     `json:"id"`
	User       string     `json:"user,omitempty"`
	Bridge     string     `json:"bridge,omitempty"`
	Connection Connection `json:"connection"`
}

var opConnections = remote[connectionQuery, connectionPage]{name: "connections", right: operator.View, run: (*Admin).findConnections}

func (a *Admin) findConnections(ctx context.Context, q connectionQuery) (found connectionPage, _ error) {
	filter := ClientFilter{Search: q.Search, User: q.User, Address: q.Address, Listener: q.Listener, Subscription: q.Subscription}
	filter.OnlyDevices = q.OnlyDevices
	if q.Persistent {
		filter.State = "persistent"
	}
	if q.OldCredentials { // a node that has missed a rotation would find nobody
		filter.OldPassword = true
		if err := a.opts.Users.Refresh(ctx); err != nil {
			return found, &Error{Kind: Unavailable, Title: "it cannot read the list of users"}
		}
	}
	l, err := a.newClientListing(&ClientQuery{ClientFilter: filter, Sort: q.Sort, After: q.After, Limit: q.Limit})
	if err != nil {
		return found, err
	}

	var clients []*session.Client
	for _, id := range q.IDs {
		if c := a.opts.Sessions.Client(id); c != nil {
			clients = append(clients, c)
		}
	}
	if len(q.IDs) == 0 {
		a.listings.searchMu.Lock()
		defer a.listings.searchMu.Unlock()
		clients = a.opts.Sessions.Clients()
	}
	found.Matches, found.Unstored = l.addOnline(clients)

	p := l.page()
	for i, e := range p.Clients {
		found.Clients = append(found.Clients, rankedClient{l.rows[i].key.rank, e.ID, e.User, e.Bridge, *e.Connection})
	}
	found.Clients = firstThatFit(found.Clients, maxAnsweredListBytes)
	found.More = p.Next != "" || len(found.Clients) < len(p.Clients)
	return found, nil
}

// CountConnections counts the connections to all nodes that match a user and an address, either of
// which may be empty. Unlike the total of Clients, it does not scan the stored sessions.
func (c *Cluster) CountConnections(ctx context.Context, user, address string) (count int, _ *NodeCoverage, _ error) {
	answers, coverage, err := opConnections.gather(ctx, c, AllNodes, connectionQuery{User: user, Address: address})
	for _, a := range answers {
		count += a.value.Matches
	}
	return count, coverage, err
}

// ConnectionsOf returns the newest connections of a user on all nodes. Like CountConnections, it
// does not scan the stored sessions.
func (c *Cluster) ConnectionsOf(ctx context.Context, user string, limit int) (*ClientPage, error) {
	answers, coverage, err := opConnections.gather(ctx, c, AllNodes, connectionQuery{User: user, Sort: "newest", Limit: limit})
	p := &ClientPage{Coverage: coverage}
	for _, a := range answers {
		p.Total += a.value.Matches
		for _, r := range a.value.Clients {
			e := ClientEntry{ID: r.ID, User: r.User, State: Online, Connection: &r.Connection}
			if coverage != nil {
				e.NodeID, e.NodeName = a.node.ID, a.node.Name
			}
			p.Clients = append(p.Clients, e)
		}
	}

	slices.SortStableFunc(p.Clients, func(a, b ClientEntry) int { return b.Connection.Since.Compare(a.Connection.Since) })
	p.Clients = p.Clients[:min(len(p.Clients), limit)]
	return p, err
}
