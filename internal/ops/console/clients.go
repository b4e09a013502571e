package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// backlogRows is the number of pending messages on a client's page.
const backlogRows = 20

type clientsPage struct {
	admin.ClientQuery
	*admin.ClientPage
	Nodes nodeChoice
	// an invalid filter, which is shown below the form so that it can be corrected
	Fault *admin.Error
	query url.Values
}

func (c *Console) clients(r *http.Request) (page, error) {
	q := r.URL.Query()
	maps.DeleteFunc(q, func(name string, _ []string) bool { return name == "note" || q.Get(name) == "" })
	p := &clientsPage{Nodes: c.readChoice(r, option{"", "any"}), query: q, ClientQuery: admin.ClientQuery{
		ClientFilter: admin.ClientFilter{
			Search: q.Get("search"), State: q.Get("state"), User: q.Get("user"), Address: strings.TrimSpace(q.Get("address")),
			Listener: q.Get("listener"), Node: q.Get("node"), Subscription: q.Get("subscription"),
			OldPassword: q.Get("oldPassword") == "true",
		},
		Sort: cmp.Or(q.Get("sort"), admin.SortByID), After: q.Get("after"), Limit: pageRows,
	}}
	var err error
	p.ClientPage, err = c.Admin.Cluster().Clients(r.Context(), &p.ClientQuery)
	if errors.As(err, &p.Fault) && (p.Fault.Kind == admin.Invalid || p.Fault.Kind == admin.NotFound) {
		err = nil
	}
	return p, err
}

// IsFiltered reports whether the list is limited to some clients.
func (p *clientsPage) IsFiltered() bool { return p.ClientFilter != admin.ClientFilter{} }

// HasMoreFilters reports whether one of the less common filters is set.
func (p *clientsPage) HasMoreFilters() bool {
	return p.User+p.Address+p.Listener+p.Node+p.Subscription != "" || p.OldPassword
}

// Link returns the address of this list with one parameter changed. Any change but that of the
// cursor leads to the first page.
func (p *clientsPage) Link(name, value string) string {
	q := maps.Clone(p.query)
	q.Del("after")
	if value != "" {
		q.Set(name, value)
	}
	return "/clients?" + q.Encode()
}

type clientPage struct {
	*admin.Client // nil if the client no longer exists
	RequestedID   string
	History       admin.EventPage
	Ban           *admin.Ban
	Backlog       *admin.Backlog
	BacklogFault  error
}

func (c *Console) client(r *http.Request) (page, error) {
	id, user := r.URL.Query().Get("id"), ""
	p := &clientPage{RequestedID: id}
	var err error
	p.Client, p.History, err = c.findClient(r.Context(), id)
	if err == nil {
		user = p.User
	}
	p.Ban = c.Admin.FindBan(id, user)
	var fault *admin.Error
	isGone := errors.As(err, &fault) && fault.Kind == admin.NotFound
	if err != nil && (!isGone || (len(p.History.Events) == 0 && p.Ban == nil)) {
		return nil, err
	}
	if p.Client != nil && p.State == admin.Offline {
		p.Backlog, p.BacklogFault = c.Admin.Backlog(id, backlogRows)
		if p.Backlog != nil && len(p.Backlog.Messages) > 0 {
			api.GuardContent(r.Context(), c.payloadLog, "backlog of "+id, api.EachMessage(p.Backlog.Messages)...)
		}
	}
	return p, nil
}

// findClient returns a client's details, and its events on all nodes even if the client is not
// found. It asks for both at once, so that a silent node delays a page only once.
func (c *Console) findClient(ctx context.Context, id string) (*admin.Client, admin.EventPage, error) {
	var history admin.EventPage
	var historyErr error
	var asking sync.WaitGroup
	asking.Go(func() {
		q := admin.ClusterEventQuery{EventQuery: admin.EventQuery{Client: id, Limit: pageRows, Fold: true}, Node: admin.AllNodes}
		history, historyErr = c.Admin.Cluster().Events(ctx, q)
	})

	one, err := c.Admin.Cluster().Client(ctx, id)
	asking.Wait()
	return one, history, cmp.Or(err, historyErr)
}

func clientPath(id string) string { return address("/client", "id", id) }

func (c *Console) confirmDisconnect(r *http.Request) (page, error) {
	one, err := c.Admin.Cluster().Client(r.Context(), r.FormValue("id"))
	if err != nil {
		return nil, err
	}
	effect := "Its session ends with the connection, so its subscriptions and unacknowledged messages are lost."
	if one.Session != nil {
		effect = "Its session is kept."
	}
	return ask(r, &question{
		Title: "Disconnect this client?", Name: one.ID, Button: "Disconnect", Back: clientPath(one.ID),
		Text: effect + " Most clients reconnect at once. To keep a client out, ban it instead.",
	})
}

func (c *Console) disconnect(r *http.Request) (string, error) {
	id := r.FormValue("id")
	_, err := c.Admin.Cluster().Disconnect(r.Context(), id)
	return clientPath(id) + "&note=disconnected", err
}

func (c *Console) confirmDelete(r *http.Request) (page, error) {
	one, err := c.Admin.Cluster().Client(r.Context(), r.FormValue("id"))
	if err != nil {
		return nil, err
	}
	return ask(r, &question{
		Title: "Delete this session?", Name: one.ID, Button: "Delete session", Back: clientPath(one.ID),
		Text: "This deletes the client's subscriptions and pending messages, and cannot be undone. " +
			"If the client is connected, it is also disconnected.",
	})
}

func (c *Console) deleteSession(r *http.Request) (string, error) {
	id := r.FormValue("id")
	_, err := c.Admin.Cluster().EndSession(r.Context(), id)
	return "/clients?note=deleted", err
}
