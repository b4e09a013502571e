package console

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

type clientsPage struct {
	admin.ClientQuery
	*admin.ClientPage
	Nodes  nodeChoice
	Banned map[string]bool // by client ID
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
			OldPassword: q.Get("oldPassword") == "true", OnlyDevices: !strings.HasPrefix(q.Get("search"), store.ConsumerPrefix),
		},
		Sort: cmp.Or(q.Get("sort"), admin.SortByID), After: q.Get("after"), Limit: pageRows,
	}}
	var err error
	p.ClientPage, err = c.Admin.Cluster().Clients(r.Context(), &p.ClientQuery)
	if errors.As(err, &p.Fault) && (p.Fault.Kind == admin.Invalid || p.Fault.Kind == admin.NotFound) {
		return p, nil
	} else if err != nil {
		return nil, err
	}

	c.completeTotal(p)
	p.Banned = map[string]bool{}
	for _, e := range p.Clients {
		p.Banned[e.ID] = e.State == admin.Offline && c.Admin.FindBan(e.ID, e.User, netip.Addr{}) != nil
	}
	return p, nil
}

// completeTotal takes the total from the overview if the fleet is too large to be counted, so that
// both pages agree.
func (c *Console) completeTotal(p *clientsPage) {
	isPartial := p.Coverage != nil && !p.Coverage.Complete
	if p.TotalIs == admin.Exact || isPartial || p.ClientFilter != (admin.ClientFilter{State: p.State, OnlyDevices: true}) {
		return
	}
	overview, _ := c.Admin.Cluster().Overview()
	load := overview.Total()
	online, offline := load.Devices(), c.Admin.OfflineDevices(&overview)
	if total, known := map[string]int64{"": online + offline, "connected": online, "offline": offline}[p.State]; known {
		p.Total, p.TotalIs = int(total), admin.Estimate
	}
}

// IsFiltered reports whether the list is limited to some clients.
func (p *clientsPage) IsFiltered() bool {
	return p.ClientFilter != admin.ClientFilter{OnlyDevices: true}
}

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
