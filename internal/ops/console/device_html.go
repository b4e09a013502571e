package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func (p *devicePage) render(isOperator bool) content {
	title, menu := either(p.ByUser, p.Account.Name, p.ID), either(p.ByUser, usersPath, "/clients")
	if p.isConsumer() {
		title, menu = capital(consumerLabel(p.ID)), "/bridges"
	}
	return content{title: title, menu: menu, body: group(
		el("div#live-client", live(),
			el("div.head.device", el(either(p.isConsumer(), "h1", "h1.name"), title), p.badge(), el("div.actions", p.actions(isOperator))),
			p.notices(isOperator),
			el("div.cards", when(!p.isConsumer(), p.userCard(isOperator), p.connectionCard(isOperator)), p.sessionCard(isOperator))),
		el("div#live-backlog", live(), p.backlog()),
		el("div#live-subscriptions.columns", live(), p.subscriptions(), when(!p.isConsumer(), permissionsSection(&p.Permissions))),
		el("div#live-connections", live(), p.otherConnections()),
		el("section#live-events", live(), p.events()),
	)}
}

func (p *devicePage) badge() node {
	switch {
	case p.isConsumer() && p.Client.Bridge != "":
		return el("a", href(bridgePath(strings.TrimPrefix(p.ID, store.ConsumerPrefix))), bridgeBadge(p.Client.Bridge))
	case p.isConnected():
		return userBadge(admin.UserOnline)
	case p.Ban != nil:
		return userBadge(admin.UserBanned)
	case p.Refusal != nil:
		return userBadge(admin.UserRefused)
	case p.Client == nil && p.lastAttempt() == nil:
		return userBadge(admin.UserUnseen)
	}
	return userBadge(admin.UserOffline)
}

func (p *devicePage) actions(isOperator bool) node {
	explain, ban := href("/why", "client", p.ID), href("/bans/add", "client", p.ID)
	if p.ByUser {
		explain = either(p.Client != nil, explain, href("/why", "user", p.Account.Name))
		ban = href("/bans/add", "kind", "user", "value", p.Account.Name)
	}
	return group(when(!p.isConsumer(), el("a.button", href(p.topicsPath()), "Topics")),
		el("a.button", explain, "Why no messages?"), when(p.ID != "", el("a.button", href("/follow", "client", p.ID), "Trace")),
		when(isOperator && p.Ban == nil && !p.isConsumer(), el("a.button", ban, "Ban…")))
}

// topicsPath returns the page of the topics that the permissions reserve for the device or, without
// such a rule, of the topics that contain its name.
func (p *devicePage) topicsPath() string {
	isOwn := func(level string) bool { return level != "" && (level == p.ID || level == p.Account.Name) }
	for _, set := range p.Permissions.AnyOf {
		for _, r := range set.Rules {
			if r.Allow && r.Publish && slices.ContainsFunc(strings.Split(r.Filter, "/"), isOwn) {
				return address("/topics", "filter", r.Filter)
			}
		}
	}
	return address("/topics", "search", either(p.ByUser, p.Account.Name, p.ID))
}

func (p *devicePage) notices(isOperator bool) node {
	coverage, warning := coverageNotice(p.Coverage), node(nil)
	if p.Client != nil && p.Client.Coverage != nil {
		coverage = coverageNotice(p.Client.Coverage)
	}
	if c := p.connection(); c != nil && len(p.Problems) == 0 && !p.isConsumer() {
		warning = sentence("p.banner.look", connectionWarning(c))
	}
	return group(coverage, warning, when(p.Ban != nil || p.Refusal != nil || len(p.Problems) > 0,
		el("div.problems", p.banNotice(isOperator), p.refusalNotice(isOperator),
			each(p.Problems, func(one *problem) node { return one.render(isOperator) }))))
}

func (p *devicePage) banNotice(isOperator bool) node {
	b := p.Ban
	if b == nil {
		return nil
	}
	what := map[string]string{"client": "This client ID", "user": "This user", "address": "Its address"}[b.Kind]
	return el("div.problem.ill",
		el("div", el("p.title", what, " is banned until ", timestampOr(b.Expires, "the ban is lifted")), banNote(b)),
		when(isOperator, el("div.actions", el("a.button", href(liftPath(b)), "Lift the ban…"))))
}

func (p *devicePage) refusalNotice(isOperator bool) node {
	e := p.Refusal
	if e == nil {
		return nil
	}
	return el("div.problem",
		el("div", el("p.title", "An attempt to connect was refused ", recently(e.Latest()), ": ", e.Reason),
			sentence("p.faint", eventDetails(e)), remedy("p.faint", fillIn(e.Hint, e.User))),
		when(isOperator, el("div.actions", each(p.Remedy, remedyButton))))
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

func (p *devicePage) otherConnections() node {
	all := p.Connections
	if all == nil || all.Total == 0 || (all.Total == 1 && all.Clients[0].ID == p.ID) {
		return nil
	}
	return el("section",
		el("div.head", el("h2", termtext.Plural(all.Total, "connection"), " of this user"),
			el("a.aside", href("/clients", "user", p.Account.Name), "List its clients")),
		table("table.list.inline", group(headings("Client", "State", "Address"), numberHeadings("Connected for")),
			each(all.Clients, func(e *admin.ClientEntry) node {
				return el("tr", current(e.ID == p.ID), el("td.who", clientLink(e.ID)),
					el("td", onlineAt(admin.NodeRef{ID: e.NodeID, Name: e.NodeName}, "")),
					el("td", e.Connection.Address), numberCell("Connected for", ago(e.Connection.Since)))
			})))
}

func (p *devicePage) backlog() node {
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
			" The client receives them when it resumes its session.",
			when(b.Count > len(b.Messages) && len(b.Messages) > 0, " These are the first ", len(b.Messages), "."))
	}
	return group(title, el("p.total", total, sentences(b.Notes)),
		when(len(b.Messages) > 0, el("div#backlog-list.scroll", scrollable("Backlog"), messageTable(b.Messages))))
}

func (p *devicePage) subscriptions() node {
	list, c := el("p.card.empty", "None, so it receives no messages."), cmp.Or(p.Client, &admin.Client{})
	switch {
	case len(c.Filters) > 0:
		list = table("table.list.compact", group(headings("Filter"), numberHeadings("QoS", "Since")),
			each(c.Filters, func(f *admin.Filter) node {
				return el("tr",
					el("td", topicLink(f.Filter), when(f.Given, " ", tag("implicit")), when(f.NoLocal, " ", tag("No Local")),
						when(f.Partly, " ", tag("restricted by permissions"))),
					el("td.n", f.QoS), el("td.n", recently(f.Since)))
			}))
	case c.State == admin.Elsewhere && c.Session == nil && c.Connection == nil:
		list = el("p.card.empty", "Only the node that this client is connected to knows its subscriptions.")
	}
	return el("section", el("h2", "Subscriptions"), list)
}

func (p *devicePage) events() node {
	all := href("/activity", "client", p.ID, "repeats", "each")
	if p.ByUser {
		all = href("/activity", "user", p.Account.Name, "repeats", "each")
	}
	return group(el("div.head", el("h2", "Recent events"), when(len(p.History.Events) > 0, el("a.aside", all, "List each event"))),
		coverageNotice(p.History.Coverage), eventTable(p.History.Events, "No recent refusal, disconnect or action of an operator."))
}
