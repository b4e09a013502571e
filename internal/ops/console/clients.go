package console

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// backlogRows is the number of pending messages on a client's page.
const backlogRows = 20

type clientsPage struct {
	admin.ClientQuery
	*admin.ClientPage
	Nodes []admin.Node
	// an invalid filter, which is shown below the form so that it can be corrected
	Fault *admin.Error
	query url.Values
}

func (c *Console) clients(r *http.Request) (page, error) {
	q := r.URL.Query()
	maps.DeleteFunc(q, func(name string, _ []string) bool { return name == "note" || q.Get(name) == "" })
	p := &clientsPage{Nodes: c.Admin.Nodes(), query: q, ClientQuery: admin.ClientQuery{
		ClientFilter: admin.ClientFilter{
			Search: q.Get("search"), State: q.Get("state"), User: q.Get("user"), Address: strings.TrimSpace(q.Get("address")),
			Listener: q.Get("listener"), Node: q.Get("node"), Subscription: q.Get("subscription"),
		},
		Sort: cmp.Or(q.Get("sort"), admin.SortByID), After: q.Get("after"), Limit: pageRows,
	}}
	var err error
	p.ClientPage, err = c.Admin.Clients(&p.ClientQuery)
	if errors.As(err, &p.Fault) && p.Fault.Kind == admin.Invalid {
		err = nil
	}
	return p, err
}

// IsFiltered reports whether the list is limited to some clients.
func (p *clientsPage) IsFiltered() bool { return p.ClientFilter != admin.ClientFilter{} }

// HasMoreFilters reports whether one of the less common filters is set.
func (p *clientsPage) HasMoreFilters() bool {
	return p.User+p.Address+p.Listener+p.Node+p.Subscription != ""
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
	Events        []admin.Event
	Ban           *admin.Ban
	Backlog       *admin.Backlog
	BacklogFault  error
}

func (c *Console) client(r *http.Request) (page, error) {
	id, user := r.URL.Query().Get("id"), ""
	p := &clientPage{RequestedID: id, Events: c.Admin.Events(admin.EventQuery{Client: id, Limit: pageRows, Fold: true}).Events}
	var err error
	p.Client, err = c.Admin.Client(id)
	if err == nil {
		user = p.User
	}
	p.Ban = c.Admin.FindBan(id, user)
	var fault *admin.Error
	if isGone := errors.As(err, &fault) && fault.Kind == admin.NotFound; err != nil && (!isGone || (len(p.Events) == 0 && p.Ban == nil)) {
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

func clientPath(id string) string { return address("/client", "id", id) }

func (c *Console) confirmDisconnect(r *http.Request) (page, error) {
	one, err := c.Admin.Client(r.FormValue("id"))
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
	err := c.Admin.Disconnect(r.Context(), id)
	return clientPath(id) + "&note=disconnected", err
}

func (c *Console) confirmDelete(r *http.Request) (page, error) {
	one, err := c.Admin.Client(r.FormValue("id"))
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
	err := c.Admin.EndSession(r.Context(), id)
	return "/clients?note=deleted", err
}
