package console

import (
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *clientPage) render(isOperator bool) content {
	id := p.RequestedID
	badge, details := el("span.state.away", "no session"), empty("This client is not connected and has no session.")
	var actions, subscriptions node
	if p.Client != nil {
		badge, details, subscriptions = stateBadge(p.State, p.Bridge), p.details(), p.subscriptions()
		actions = group(
			when(p.State != admin.Offline, el("a.button", href("/client/disconnect", "id", p.ID), "Disconnect…")),
			when(p.Session != nil, rewindLink("session", p.ID)),
			when(p.Session != nil, el("a.button", href("/client/delete", "id", p.ID), "Delete session…")))
	}
	return content{title: id, menu: "/clients", body: group(
		el("div#live-client", live(),
			el("div.head", el("h1.name", id), badge,
				when(isOperator, el("div.actions", actions, el("a.button", href("/bans/add", "client", id), "Ban…")))),
			p.banNotice(isOperator), details,
			el("p.links", el("a", href("/why", "client", id), "Why is it not receiving messages?"),
				el("a", href("/follow", "client", id), "Trace its messages"))),
		el("div#live-backlog", live(), p.backlog()),
		el("div#live-subscriptions", live(), subscriptions),
		el("section#live-events", live(),
			el("div.head", el("h2", "History"),
				when(len(p.History.Events) > 0, el("a.aside", href("/activity", "client", id, "repeats", "each"), "List each event"))),
			coverageNotice(p.History.Coverage),
			eventTable(p.History.Events,
				either(p.History.Coverage != nil, "There is", "This node has")+" no record of a refusal or a disconnect.")),
	)}
}

func (p *clientPage) banNotice(isOperator bool) node {
	b := p.Ban
	if b == nil {
		return nil
	}
	return el("p.banner.ill", either(b.Kind == "client", "This client ID", "This client's user"), " is banned until ",
		timestampOr(b.Expires, "the ban is lifted"), when(b.Reason != "", ": ", b.Reason), ".",
		when(isOperator, " ", el("a", liftLink(b), "Lift the ban…")))
}

func (p *clientPage) details() node {
	var warning, connection node
	if c := p.Connection; c != nil {
		warning, connection = sentence("p.banner.look", connectionWarning(c)), connectionFacts(c)
	}
	return group(coverageNotice(p.Coverage), warning, el("dl.facts",
		when(p.NodeID != "", fact("Node", el("a", href(nodesPath), p.Node().Label()))),
		when(p.User != "", fact("User", el("a", href("/clients", "user", p.User), attr("title", "List the clients of this user"), p.User))),
		connection, fact("Session", sessionLifetime(p.Session))))
}

func connectionWarning(c *admin.Connection) string {
	switch {
	case c.Full:
		return "This client is reading too slowly. Its QoS 0 messages are dropped, and its other messages wait."
	case c.Window != 0 && c.Unacknowledged >= c.Window:
		return "This client has too many unacknowledged messages. Delivery is paused until it acknowledges some."
	case c.Behind:
		return "This client is behind and is catching up from the log."
	}
	return ""
}

func connectionFacts(c *admin.Connection) node {
	return group(
		when(hasPort(c.Address), fact("Address", c.Address)),
		fact("Connected", timestamp(c.Since), ", ", age(c.Since)),
		when(c.OldCredentials, fact("Password", "old; the client is disconnected when it ends")),
		fact("Protocol", c.Protocol, ", ", c.Listener),
		fact("Keep-alive", either(c.KeepAlive != 0, seconds(float64(c.KeepAlive)), "none")),
		fact("Messages in", count(c.Received)),
		fact("Messages out", count(c.Sent)),
		fact("Unacknowledged", count(c.Unacknowledged), " of ", count(c.Window)),
		fact("Lag", either(c.Behind, count(c.Lag)+" records", "none")),
		when(c.WillTopic != "", fact("Will topic", topicLink(c.WillTopic))))
}

func sessionLifetime(s *admin.Session) string {
	if s == nil {
		return "ends with the connection"
	}
	text := either(s.Expiry == math.MaxUint32, "never expires", "kept "+seconds(float64(s.Expiry))+" after disconnecting")
	if s.Expires != nil {
		text += ", until " + moment(*s.Expires)
	}
	return text
}

func (p *clientPage) backlog() node {
	title, b := el("h2", "Backlog"), p.Backlog
	if p.BacklogFault != nil {
		return group(title, el("p.banner.look", "The backlog could not be read: ", p.BacklogFault.Error()))
	}
	if b == nil {
		return nil
	}
	total := group(either(b.Exact, "No messages are pending.", "The number of pending messages is unknown."))
	if b.Count != 0 {
		total = group(when(!b.Exact, "At least "), el("b", termtext.Plural(b.Count, "message")), " pending, ", size(b.Bytes),
			when(b.Unacknowledged != 0, ", including ", count(b.Unacknowledged), " sent but not acknowledged"), ".",
			when(!b.Exact && b.Count == b.Bound, " Counting stops there."))
	}
	return group(title, el("p.total", total, sentences(b.Notes)), when(len(b.Messages) > 0,
		el("div.scroll", messageTable(b.Messages)),
		el("p.note", when(b.Count > len(b.Messages), "These are the first ", len(b.Messages), ". "),
			"The client receives them when it reconnects with clean start off, if its permissions allow. QoS 0 messages are not kept.")))
}

func (p *clientPage) subscriptions() node {
	list := empty("This client has no subscriptions, so it receives no messages.")
	switch {
	case len(p.Filters) > 0:
		list = table("table.list", group(headings("Filter"), numberHeadings("QoS"), headings("Since", "")),
			each(p.Filters, func(f *admin.Filter) node {
				return el("tr", cell("Filter", topicLink(f.Filter)), numberCell("QoS", f.QoS), cell("Since", age(f.Since)),
					el("td.faint", when(f.Given, "implicit"), when(f.Partly, " restricted by permissions"), when(f.NoLocal, " No Local")))
			}))
	case p.State == admin.Elsewhere && p.Session == nil && p.Connection == nil:
		list = empty("Only the node that this client is connected to knows its subscriptions.")
	}
	return el("section", el("h2", "Subscriptions"), list)
}
