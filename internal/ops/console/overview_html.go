package console

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *overviewPage) render(isOperator bool) content {
	return content{title: "Overview", menu: "/", charts: true, body: el("div#live-overview", live(),
		clusterLine(p.Cluster), p.health(isOperator), p.figures(), p.history(),
		el("div.columns", el("section", p.topClients(), p.linkToAllClients()),
			el("section", el("h2", "Busiest topics"), p.topTopics())),
		el("p.foot", p.Version, ", started ", ago(p.Started), " ago. ", capital(p.Durability),
			". The rates at the top are averages over the last ", seconds(p.Rates.Seconds), ".",
			when(p.Cluster != nil, " Persistent sessions are counted across all nodes.")),
	)}
}

func (p *overviewPage) health(isOperator bool) node {
	title := "This node is unavailable"
	switch p.Health {
	case admin.HealthOK:
		title = "This node is healthy"
	case admin.HealthWarning:
		title = "This node needs attention"
	}
	return el("section", attr("class", "health "+p.Health), el("h1", title),
		el("p", count(p.Clients), either(p.Clients == 1, " client is", " clients are"), " online. Messages per second: ",
			rate(p.Rates.Received), " in, ", rate(p.Rates.Sent), " out."),
		each(p.Problems, func(problem *admin.Problem) node {
			name := string(problem.Name)
			return el("div.problem", attr("data-problem", name), el("b", capital(problem.Text)),
				serverResponse(problem.Response, isOperator), remedy("p", problem.Hint),
				el("p", el("a", href(problem.Link), attr("aria-label", "Details of "+name), "Details"), " ",
					el("small", el("a", href("/docs/operate/troubleshooting.md#health-problems"), name))))
		}),
		when(len(p.Problems) == 0,
			el("p.faint", "It found no problem with its store, its configuration, refusals, reconnects, lag or dropped messages.")))
}

func (p *overviewPage) figures() node {
	perSecond := func(v float64) node { return group(rate(v), el("i", "/s")) }
	online := func(order string, n int64) node {
		return el("a", href("/clients", "state", "online", "sort", order), count(n))
	}
	r := &p.Rates
	return el("dl.numbers",
		figure("Clients online", el("a", href("/clients", "state", "online"), count(p.Clients)),
			termtext.Plural(p.Sessions, "persistent session"), ", ", count(p.Offline), " offline"),
		figure("Messages in", perSecond(r.Received), size(r.ReceivedBytes), "/s"),
		figure("Messages out", perSecond(r.Sent), size(r.SentBytes), "/s"),
		figure("Unacknowledged", online("unacknowledged", p.Unacknowledged), "outgoing QoS 1 and 2"),
		el("div", when(p.Behind != 0, attr("class", "look")), figureParts("Catching up", online("lag", p.Behind),
			either(p.Behind != 0, "at most "+count(p.Lag)+" log records behind", "no connected client is behind"))),
		el("div", when(r.Refused+r.PublishesRefused+r.Dropped > 0, attr("class", "look")),
			figureParts("Connects refused", perSecond(r.Refused),
				"publishes refused ", rate(r.PublishesRefused), "/s, messages dropped ", rate(r.Dropped), "/s")),
	)
}

func (p *overviewPage) history() node {
	charts := empty("The charts appear ", either(p.Day, "2 min", "20 s"), " after startup.")
	if len(p.Charts) > 0 {
		charts = el("div.plots", each(p.Charts, func(c **chart) node { return el("figure", el("figcaption", (*c).Title), (*c).render()) }))
	}
	return el("section", attr("aria-labelledby", "past"),
		el("div.head", el("h2#past", either(p.Day, "Last day", "Last hour")),
			el("span.switch", el("a", href("/"), current(!p.Day), "Hour"), el("a", href("/", "span", "day"), current(p.Day), "Day"))),
		charts)
}

func (p *overviewPage) topClients() node {
	if len(p.Slowest) > 0 {
		return group(el("h2", "Furthest behind"),
			table("table.list", group(headings("Client"), numberHeadings("Records behind", "Unacknowledged")),
				each(p.Slowest, func(c *admin.Busy) node {
					return el("tr", cell("Client", clientLink(c.ID)), numberCell("Records behind", count(c.Lag)),
						numberCell("Unacknowledged", count(c.Unacknowledged), " of ", count(c.Window)))
				})))
	}
	title := el("h2", "Busiest subscribers")
	if len(p.Busiest) == 0 {
		return group(title, empty("No client is receiving messages."))
	}
	return group(title,
		table("table.list", group(headings("Client"), numberHeadings("In", "Out")), each(p.Busiest, func(c *admin.Busy) node {
			return el("tr", cell("Client", clientLink(c.ID)), numberCell("In", rate(c.Received), "/s"),
				numberCell("Out", rate(c.Sent), "/s"))
		})),
		el("p.faint", "Averages since the previous refresh or, at first, since each client connected."))
}

func (p *overviewPage) linkToAllClients() node {
	return when(p.Cluster != nil, el("p.faint",
		el("a", href("/clients", "state", "connected", "sort", "lag"), "Rank the clients of all nodes")))
}

func (p *overviewPage) topTopics() node {
	if len(p.TopTopics) == 0 {
		return empty(whyNoBusyTopics(&p.Coverage))
	}
	return group(
		table("table.list", group(headings("Topic"), numberHeadings("Messages", "Payload")), each(p.TopTopics, func(t *admin.Loud) node {
			return el("tr", cell("Topic", topicLink(t.Topic)), numberCell("Messages", rate(t.Messages), "/s"),
				numberCell("Payload", size(t.Bytes), "/s"))
		})),
		el("p.faint", "Averages over the last ", seconds(p.Coverage.RateSeconds), ".", sentences(p.Coverage.Notes)))
}

func whyNoBusyTopics(c *admin.Coverage) string {
	if !c.Enabled {
		return "Topics are not counted, because maxTopicTreeBytes is 0."
	}
	return "No messages in the last " + rateWindow(c) +
		either(c.Clustered, " from the clients of this node or on the topics that it consumes.", ".")
}

// rateWindow formats the period over which the topic tree averages its rates.
func rateWindow(c *admin.Coverage) string { return fmt.Sprintf("%.1f s", c.RateSeconds) }
