package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

type bridgesPage struct {
	Bridges  []admin.Bridge
	Others   []admin.ClientEntry // the sessions of removed bridges, and of an embedding program
	Nodes    nodeChoice
	Coverage *admin.NodeCoverage
}

func (c *Console) bridges(r *http.Request) (_ page, err error) {
	p := &bridgesPage{Nodes: c.chooseNodes(r)}
	p.Bridges, p.Coverage, err = c.Admin.Cluster().Bridges(r.Context(), p.Nodes.Selected)
	if err != nil {
		return nil, err
	}

	filter := admin.ClientFilter{Search: store.ConsumerPrefix, User: store.ConsumerPrincipal}
	sessions, err := c.Admin.Cluster().Clients(r.Context(), &admin.ClientQuery{ClientFilter: filter, Limit: admin.MaxPageSize, Brief: true})
	if err == nil { // the bridges themselves help to find out what is wrong with the store
		p.Others = slices.DeleteFunc(sessions.Clients, func(e admin.ClientEntry) bool {
			return e.Bridge != "" || slices.ContainsFunc(p.Bridges, func(b admin.Bridge) bool { return b.Session == e.ID })
		})
	}
	return p, nil
}

func bridgeAnchor(name string) string { return "bridge-" + url.PathEscape(name) }

func bridgePath(name string) string { return "/bridges#" + bridgeAnchor(name) }

func discardAction(bridge string) action {
	return action{"Discard…", address("/bridges/discard", "name", bridge)}
}

func (*Console) confirmDiscard(r *http.Request) (page, error) {
	return ask(r, &question{
		Title: "Discard the messages that this bridge has set aside?", Name: r.FormValue("name"), Button: "Discard", Back: "/bridges",
		Text: "The remote broker will never get them. This cannot be undone.",
	})
}

func (c *Console) discardSetAside(r *http.Request) (string, error) {
	_, err := c.Admin.Cluster().DiscardSetAside(r.Context(), r.FormValue("name"), "")
	return "/bridges?note=discarded", err
}

func (p *bridgesPage) render(isOperator bool) content {
	var footer node
	if len(p.Bridges) == 0 {
		footer = remedy("p.card.empty", "No bridge is configured on "+either(p.Coverage == nil, "this node", "the covered nodes")+". "+
			"A bridge forwards topics to and from another MQTT broker; see docs/guides/bridges.md. "+
			"Webhooks, which post messages to an HTTP server, appear here too.")
	}
	return content{title: "Bridges", menu: "/bridges", body: group(
		el("h1", "Bridges and webhooks"), p.Nodes.form("/bridges"),
		el("div#live-bridges", live(), coverageNotice(p.Coverage),
			each(p.Bridges, func(b *admin.Bridge) node { return bridgeSection(b, isOperator) }), footer, p.otherSessions()),
	)}
}

func (p *bridgesPage) otherSessions() node {
	return when(len(p.Others) > 0, el("h2", "Other sessions of the broker"),
		table("table.list", headings("Session", "State"), each(p.Others, func(e *admin.ClientEntry) node {
			isRemoved := e.State == admin.Offline && store.KindOf(e.ID) != store.KindProgram
			return el("tr", cell("Session", clientLink(e.ID)),
				cell("State", either(isRemoved, el("span.state", "not configured"), stateBadge(e.State, ""))))
		})))
}

func bridgeSection(b *admin.Bridge, isOperator bool) node {
	discard := discardAction(b.Name)
	return el("section.bridge", attr("id", bridgeAnchor(b.Name)),
		el("div.head", el("h2", either(b.Webhook, "Webhook ", "Bridge "), strings.TrimPrefix(b.Name, store.WebhookPrefix)),
			bridgeBadge(b.Condition()),
			faint("since ", timestamp(b.Since)), when(isOperator,
				el("div.actions", when(b.SetAside > 0, discard.render()), rewindLink("bridge", b.Name)))),
		when(b.Error != "", el("p.banner.ill", b.Error)), serverResponse(b.Response, isOperator),
		when(isOperator && b.ResponseWithheld, el("p.response", "The server's response is shown only in that node's own console.")),
		when(b.Lagging, el("p.banner.look", "It has been behind for more than a minute.")),
		el("dl.facts",
			when(b.NodeID != "", fact("Node", admin.NodeRef{ID: b.NodeID, Name: b.NodeName}.Label())),
			when(b.Address != "", fact(either(b.Webhook, "URL", "Remote broker"), b.Address)),
			when(!b.Webhook, fact("Remote client ID", attr("class", "name"), b.ClientID)),
			when(b.ProtocolVersion != "", fact("MQTT version", b.ProtocolVersion,
				when(b.Fallback != "", " (MQTT 5 failed: ", b.Fallback, ")"))),
			el("div", el("dt", "Topic rules"), each(b.Topics, func(rule *string) node { return el("dd.name", *rule) })),
			when(!b.IsStandby(), fact("Lag", either(b.Lag != 0, count(b.Lag), "none"))),
			fact("Messages", count(b.Sent), " out", when(!b.Webhook, ", ", count(b.Received), " in")),
			when(b.Rate > 0, fact("Throttled to", count(int64(b.Rate)), " per second")),
			when(b.SetAside > 0, el("div", el("dt", "Set aside: ", count(int64(b.SetAside))),
				each(b.OldestSetAside, func(m *admin.SetAsideMessage) node { return el("dd", m.Topic, ": ", m.Reason) }))),
			fact("Dropped", count(b.Dropped)),
			when(!b.Webhook, fact("Connects", count(b.Connects))),
			fact("Session", el("a", href(clientPath(b.Session)), "Subscriptions and events"))))
}
