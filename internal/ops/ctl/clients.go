package ctl

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// Clients holds the clients commands.
type Clients struct {
	List       clientsList       `cmd:"" default:"withargs" aliases:"ls" help:"List the connected clients and the offline sessions (the default)."`
	Show       clientsShow       `cmd:"" aliases:"get" help:"Show a client's connection, session and subscriptions."`
	Disconnect clientsDisconnect `cmd:"" aliases:"kick" help:"Close a client's connection. The client may reconnect."`
}

// clientFilters holds the filters that apply to both clients and sessions.
type clientFilters struct {
	limited
	Search       string `arg:"" optional:"" mayBeEmpty:"" help:"Beginning of the client ID, or *text* for any part of it."`
	User         string `placeholder:"NAME" mayBeEmpty:"" help:"Only clients of this user."`
	Subscription string `placeholder:"FILTER" mayBeEmpty:"" help:"Only clients that subscribe to this filter, or to a filter that matches this topic."`
}

// pages returns the list of the clients that match both f and the given parameters.
func (f *clientFilters) pages(more ...string) pages {
	query := params(append(more, "search", f.Search, "user", f.User, "subscription", f.Subscription)...)
	return pages{path: "/clients", query: query, field: "clients", size: admin.MaxPageSize, limit: f.Limit}
}

type clientsList struct {
	clientFilters
	State       string `enum:"all,connected,online,elsewhere,offline" default:"all" help:"Only clients that are connected (to any node), online (on this node), elsewhere or offline."`
	Address     string `placeholder:"IP[/BITS]" mayBeEmpty:"" help:"Only connections from this address or network."`
	Listener    string `placeholder:"NAME" mayBeEmpty:"" help:"Only connections on this listener, such as tcp, tls, ws or wss."`
	Node        string `placeholder:"NAME" help:"Only clients on the node with this name or ID; see rocketmqtt nodes."`
	OldPassword bool   `help:"Only connections with a password that a rotation has replaced, or with previousSecretKey."`
	Sort        string `enum:"id,lag,unacknowledged,received,sent,traffic,newest,oldest" default:"id" help:"Sort by id, lag, unacknowledged, received, sent, traffic, newest or oldest."`
}

// Help returns the text that is printed after the usage line.
func (*clientsList) Help() string {
	return "A client must match all filters. The list covers all nodes, except with --state online; use connected instead. " +
		"IN and OUT count the messages from and to the client on its current connection."
}

// Execute implements Command.
func (c *clientsList) Execute(ctx context.Context, e *Env) error {
	list := c.pages("state", when(c.State != "all", c.State), "sort", when(c.Sort != "id", c.Sort),
		"address", c.Address, "listener", c.Listener, "node", when(c.Node != admin.AllNodes, c.Node),
		"oldPassword", when(c.OldPassword, "true"))
	empty := "No clients" + when(c.Search != "", fmt.Sprintf(" like %q", c.Search)) + " were found." +
		when(c.OldPassword, " Offline devices may still have an old password.")
	return view[admin.ClientEntry]{"CLIENT STATE USER NODE ADDRESS LISTENER AGE IN OUT UNACKED LAG", func(c *admin.ClientEntry) []string {
		row := []string{c.ID, stateName(c.State, c.Bridge), c.User, clientNode(c)}
		if n := c.Connection; n != nil {
			return append(row, n.Address, n.Listener, age(&n.Since), number(n.Received), number(n.Sent),
				number(n.Unacknowledged), number(n.Lag))
		}
		return append(row, make([]string, 7)...)
	}, empty}.printPages(ctx, e, list)
}

// stateName prefers the state of a session's bridge or webhook, unless that works.
func stateName(s admin.ClientState, bridge string) string {
	if s != admin.Offline && bridge != "" && bridge != "connected" && bridge != "standby" {
		return bridge
	}
	if s == admin.Offline {
		return "offline"
	}
	return string(s)
}

type clientsShow struct {
	ID string `arg:"" help:"Client ID."`
}

// Execute implements Command.
func (c *clientsShow) Execute(ctx context.Context, e *Env) error {
	var found object[admin.Client]
	if err := e.API.Get(ctx, "/client", params("id", c.ID), &found); err != nil {
		return err
	}
	client := &found.value
	var d details
	d.add("Client", client.ID)
	d.add("State", stateName(client.State, client.Bridge))
	d.add("Bridge", when(client.State == admin.Elsewhere && client.Connection != nil, client.Bridge))
	d.add("Node", client.Node().Label())
	d.add("User", client.User)
	if n := client.Connection; n != nil {
		d.add("Password", when(n.OldCredentials, "old; the client is disconnected when it ends"))
		d.addf("Connection", "%s from %s on %s", n.Protocol, n.Address, n.Listener)
		d.addf("Connected", "%s (%s ago)", timestamp(&n.Since), age(&n.Since))
		d.addf("Keep alive", "%d s", n.KeepAlive)
		d.add("Will topic", n.WillTopic)
		d.addf("Messages", "in %s, out %s", number(n.Received), number(n.Sent))
		d.addf("Unacknowledged", "%s of at most %s", number(n.Unacknowledged), number(n.Window))
		d.add("Lag", join("; ", termtext.Plural(n.Lag, "log record"), when(n.Behind, "catching up"), when(n.Full, "reads too slowly")))
	}
	switch s := client.Session; {
	case s == nil:
		d.add("Session", "ends with the connection")
	case s.Expiry == math.MaxUint32:
		d.addf("Session", "created %s, never expires", timestamp(&s.Created))
	default:
		d.addf("Session", "created %s, expires after %s offline", timestamp(&s.Created), span(time.Duration(s.Expiry)*time.Second))
		d.add("Expires", timestamp(s.Expires))
	}
	for _, f := range client.Filters {
		d.addf("Subscription", "%s (%s)", f.Filter, join(", ", "QoS "+qos(f.QoS), when(f.NoLocal, "no local"),
			when(f.RetainAsPublished, "retain as published"), when(f.Identifier != 0, fmt.Sprint("identifier ", f.Identifier)),
			when(f.Given, "implicit"), when(f.Partly, "limited by permissions")))
	}
	if client.Coverage != nil {
		defer e.notes([]string{client.Coverage.Note})
	}
	if client.State == admin.Elsewhere && client.Session == nil && client.Connection == nil {
		defer e.notes([]string{"Only the node that this client is connected to knows its subscriptions."})
	}
	return e.describe(found, d)
}

type clientsDisconnect struct {
	confirmation
	ID string `arg:"" help:"Client ID."`
}

// Help returns the text that is printed after the usage line.
func (*clientsDisconnect) Help() string {
	return "A persistent session is kept. To keep the client from reconnecting, use rocketmqtt bans add."
}

// Execute implements Command.
func (c *clientsDisconnect) Execute(ctx context.Context, e *Env) error {
	if err := c.confirm(ctx, e, fmt.Sprintf("disconnect client %q", c.ID)); err != nil {
		return err
	}
	var response object[admin.NodeRef]
	if err := e.API.Post(ctx, "/client/disconnect", api.NamedBody{ID: c.ID}, &response); err != nil {
		return err
	}
	return e.report(response, "disconnected client %q%s", c.ID, onNode(response.value))
}

// onNode returns a suffix that names a node of a cluster, or "" if there is none.
func onNode(node admin.NodeRef) string {
	return when(node.ID != "", " on node "+node.Label())
}
