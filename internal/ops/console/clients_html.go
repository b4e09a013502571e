package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *clientsPage) render(bool) content {
	return content{title: "Clients", menu: "/clients", body: group(el("h1", "Clients"), p.filters(), p.results())}
}

var clientOrders = []option{
	{"", "client ID"},
	{"lag", "lag"},
	{admin.ByBacklog, "backlog"},
	{"unacknowledged", "unacknowledged"},
	{"traffic", "all messages"},
	{"received", "messages in"},
	{"sent", "messages out"},
	{"newest", "newest connection"},
	{"oldest", "oldest connection"},
}

func (p *clientsPage) filters() node {
	clustered, half, name := len(p.Nodes.options) > 0, attr("class", "half"), attr("class", "name")
	states, state := []option{{"", "any"}, {"connected", "online"}}, p.State
	switch {
	case state == string(admin.Offline):
		state = "offline"
	case state == "online" && !clustered:
		state = "connected"
	}
	if clustered {
		states = append(states, option{"online", "online on this node"}, option{"elsewhere", "online on another node"})
	}
	states = append(states, option{"offline", "offline"}, option{"persistent", "persistent session"})
	return el("form.filters", local("action", "/clients"),
		el("div.bar",
			textField("Client ID", "search", p.Search, "pump-  or  *7*", attr("title", "A prefix, or *text* to match anywhere in the ID")),
			dropDown("State", "state", state, states, half), dropDown("Sort by", "sort", p.Sort, clientOrders, half),
			el("button", "Search"), when(p.IsFiltered(), el("a.reset", href("/clients"), "Clear filters"))),
		el("details", when(p.HasMoreFilters(), attr("open")),
			el("summary", "Filter by user, address, subscription or listener", when(clustered, ", or by node")),
			el("div.bar",
				textField("User", "user", p.User, "", name),
				textField("Address or network", "address", p.Address, "10.0.0.0/8", name),
				textField("Subscribed to", "subscription", p.Subscription, "fleet/7/set", name),
				textField("Listener", "listener", p.Listener, "tls", name),
				dropDown("Password", "oldPassword", either(p.OldPassword, "true", ""), []option{{"", "any"}, {"true", "old"}}),
				p.Nodes.field())))
}

func (p *clientsPage) results() node {
	if p.Fault != nil {
		return el("p.banner.ill", attr("role", "alert"), capital(p.Fault.Error()), ". ", remedy("span", p.Fault.Hint), ".")
	}
	var list node
	switch {
	case len(p.Clients) > 0:
		list = table("table.list.inline.clients", group(
			p.heading("Client", admin.SortByID), headings("State", "User", "Address"), p.heading("In", "received"),
			p.heading("Out", "sent"), p.heading("Unacknowledged", "unacknowledged"), p.heading("Lag", "lag"),
			p.heading("Connected for", "newest"),
		), each(p.Clients, p.row))
	case p.Next != "":
		list = empty("No match among the clients searched so far.")
	case p.After != "":
		list = empty("No more clients.")
	case !p.IsFiltered():
		return group(coverageNotice(p.Coverage),
			el("p.card.empty", "No clients are connected, and there are no stored sessions. ",
				el("a", href("/connect"), "Connect a device")))
	}
	return group(
		coverageNotice(p.Coverage),
		el("p.faint.total", when(p.TotalIs == admin.Estimate, "About "), when(p.TotalIs == admin.Minimum, "At least "),
			termtext.Plural(p.Total, either(p.IsFiltered(), "matching client", "client")),
			".", sentences(p.Notes)),
		list,
		pageLinks(p.After, p.Link("after", ""), p.Next, p.Link("after", p.Next),
			either(len(p.Clients) > 0, "Next page", "Continue searching")))
}

// heading returns the heading of a column by which the list can be sorted.
func (p *clientsPage) heading(title, order string) node {
	link, direction := p.Link("sort", order), ""
	switch {
	case order == "newest" && p.Sort == "oldest":
		direction = "descending"
	case order != p.Sort:
	case order == "newest":
		link, direction = p.Link("sort", "oldest"), "ascending"
	case order == admin.SortByID:
		direction = "ascending"
	default:
		direction = "descending"
	}
	return el(either(order == admin.SortByID, "th", "th.n"), when(direction != "", attr("aria-sort", direction)),
		el("a", href(link), title))
}

// onlineAt shows the state of a connected client and, in a cluster, its node.
func onlineAt(n admin.NodeRef, bridge string) node {
	return group(stateBadge(admin.Online, bridge), when(n.ID != "", " ", el("small", "on ", nodeTag(n.ID, n.Name))))
}

func (p *clientsPage) row(c *admin.ClientEntry) node {
	state := stateBadge(c.State, c.Bridge)
	if c.NodeID != "" {
		state = onlineAt(admin.NodeRef{ID: c.NodeID, Name: c.NodeName}, c.Bridge)
	} else if p.Banned[c.ID] {
		state = userBadge(admin.UserBanned)
	}
	identity := group(el("td.who", clientLink(c.ID)), el("td", state),
		cell("User", when(c.User != "" && !admin.IsConsumer(c.ID, c.User), userLink(c.User))))
	if conn := c.Connection; conn != nil {
		return el("tr", identity,
			el("td.whole", either(hasPort(conn.Address), conn.Address, "in-process"), " ", el("small", conn.Protocol, ", ", conn.Listener)),
			numberCell("In", count(conn.Received)), numberCell("Out", count(conn.Sent)),
			numberCell("Unacknowledged",
				el(either(conn.Window > 0 && conn.Unacknowledged >= conn.Window, "b.warn", "span"), count(conn.Unacknowledged))),
			numberCell("Lag", either(conn.Behind, el("b.warn", count(conn.Lag)), group("0"))),
			numberCell("Connected for", when(c.Bridge == "", ago(conn.Since))))
	}
	remark := group("no details from its node")
	if c.State == admin.Offline {
		remark = group("session ", when(c.Expires != nil, "expires "), timestampOr(c.Expires, "never expires"))
	}
	if b := c.Backlog; b != nil && b.Messages > 0 {
		remark = group(termtext.Plural(b.Messages, "message"), " pending, ", size(b.Bytes), "; ", remark)
	}
	return el("tr", identity, el("td.faint", attr("colspan", "6"), remark))
}
