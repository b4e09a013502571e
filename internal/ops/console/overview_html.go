package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *overviewPage) render(isOperator bool) content {
	problems := when(len(p.Problems) > 0, el("section.problems", attr("aria-label", "Problems"),
		each(p.Problems, func(one *problem) node { return one.render(isOperator) })))
	summary := group(problems, p.figures())
	if p.Cluster != nil {
		summary = group(p.figures(), p.nodes(), problems)
	}
	return content{title: "Overview", menu: "/", charts: true, body: el("div#live-overview", live(),
		p.headline(), summary, p.trouble(), p.welcome(), p.history(),
		el("div.columns", el("section", p.busiest()), el("section", el("h2", "Busiest topics", p.onThisNode()), p.topTopics())),
		el("p.foot", "Version ", p.Version, ", running for ", ago(p.Started), ". ", capital(p.Durability), "."),
	)}
}

func (p *overviewPage) headline() node {
	subject, state := either(p.Cluster != nil, "The cluster", "The broker"), admin.HealthWarning
	title := subject + " needs attention"
	switch {
	case p.Health == admin.HealthCritical:
		state, title = p.Health, either(p.Cluster != nil, "This node", subject)+" is unavailable"
	case len(p.Problems) == 0 && !needsAttention(p.Cluster):
		state, title = admin.HealthOK, subject+" is healthy"
	}
	return el("div", attr("class", "headline "+state), el("h1", title),
		when(len(p.Problems) > 0, faint(termtext.Plural(len(p.Problems), "problem"))))
}

func (p *overviewPage) figures() node {
	perSecond := func(v float64) node { return group(rate(v), el("i", "/s")) }
	l, r := &p.Load, &p.Load.Rates
	behind, lagging := "nobody is behind", href("/clients", "state", "connected", "sort", "lag")
	switch {
	case l.ConsumerLag > l.Lag:
		behind, lagging = "of a bridge or webhook", href("/bridges")
	case l.Behind > 0:
		behind = termtext.Plural(l.Behind, "subscriber") + " behind"
	}
	// A banned device that keeps trying is counted, but is no cause for alarm.
	isRefusing := r.Refused > 0 && len(p.Refusals)+len(p.Problems) > 0
	return el("dl.numbers",
		figure("Devices online", el("a", href("/clients", "state", "connected"), count(l.Devices())),
			el("a", href("/clients", "state", "offline"), count(p.OfflineDevices), " offline with a session")),
		figure("Messages in", perSecond(r.Received), size(r.ReceivedBytes), "/s"),
		figure("Messages out", perSecond(r.Sent), size(r.SentBytes), "/s"),
		figure("Largest lag", el("a", lagging, count(l.LargestLag())), behind),
		alarmingFigure(isRefusing || r.PublishesRefused+r.Dropped > 0, "Connects refused",
			el("a", href("/activity", "what", "refused"), perSecond(r.Refused)),
			when(r.PublishesRefused > 0, el("p", "publishes refused: ", rate(r.PublishesRefused), "/s")),
			when(r.Dropped > 0, el("p", "messages dropped: ", rate(r.Dropped), "/s")),
			when(r.PublishesRefused+r.Dropped == 0, "no message refused")),
	)
}

func (p *overviewPage) nodes() node {
	return el("section#cluster",
		el("div.head", el("h2", p.Cluster.Summary()), el("a.aside", href(nodesPath), "Details of the nodes")),
		clusterNotices(p.Cluster), nodeTable(p.Nodes, false, false))
}

// welcome shows the next step on a broker that has no devices.
func (p *overviewPage) welcome() node {
	return when(p.Load.Devices()+p.OfflineDevices == 0 && len(p.Refusals) == 0, el("section.card.welcome",
		el("div", el("h2", "No device is connected"),
			el("p.faint", "Copy the settings for your client, or send a message from this browser.")),
		el("div.actions", el("a.button.primary", href("/connect"), "Connect a device"),
			el("a.button", href("/try"), "Open the test client"))))
}

func (p *overviewPage) history() node {
	charts := el("p.card.empty", "The charts appear ", either(p.Day, "2 min", "20 s"), " after startup.")
	if len(p.Charts) > 0 {
		charts = el("div.plots", each(p.Charts, func(c **chart) node { return el("figure", el("figcaption", (*c).Title), (*c).render()) }))
	}
	link := func(title string, day, resources bool) node {
		to := href("/", "span", either(day, "day", "hour"), "charts", either(resources, "resources", "traffic"))
		return el("a", attr("id", "show-"+title), to, inPlace(), current(day == p.Day && resources == p.Resources), title)
	}
	return el("section",
		el("div.head", el("h2", either(p.Day, "Last day", "Last hour"), when(p.Resources, p.onThisNode())),
			el("span.switch", link("Traffic", p.Day, false), link("Resources", p.Day, true)),
			el("span.switch", link("Hour", false, p.Resources), link("Day", true, p.Resources))),
		charts)
}

// onThisNode completes the heading of a part that does not cover the whole cluster.
func (p *overviewPage) onThisNode() node {
	return when(p.Cluster != nil && p.Cluster.Nodes > 1, el("span.scope", " on ", p.Node))
}

// localHeading is for a list of this node's devices. allNodes is the page that covers the cluster.
func (p *overviewPage) localHeading(title, allNodes string) node {
	return el("div.head", el("h2", title, p.onThisNode()), when(p.Cluster != nil, el("a.aside", href(allNodes), "All nodes")))
}

// trouble lists the devices that the broker does not serve well.
func (p *overviewPage) trouble() node {
	allNodes := either(len(p.Refusals) > 0, "/activity?what=refused", "/clients?state=connected&sort=lag")
	return when(len(p.Refusals)+len(p.Slowest) > 0, el("section", p.localHeading("Refused or behind", allNodes),
		table("table.list.stacked.trouble", headings("Device", "Cause"), group(each(p.Refusals, refusalRow), each(p.Slowest, laggingRow)))))
}

func (p *overviewPage) busiest() node {
	list := el("p.card.empty", "No device is receiving messages.")
	if len(p.Busiest) > 0 {
		list = table("table.list.compact", group(headings("Device"), numberHeadings("In", "Out")),
			each(p.Busiest, func(c *admin.Busy) node {
				return el("tr", el("td", clientLink(c.ID)), el("td.n", rate(c.Received), "/s"), el("td.n", rate(c.Sent), "/s"))
			}))
	}
	return group(p.localHeading("Busiest subscribers", "/clients?state=connected&sort=sent"), list)
}

func refusalRow(r *admin.Refusal) node {
	who := subjectLink(r.Subject, r.Subject.Name)
	if r.Subject.Name == "" {
		who = el("span.name", r.Address)
	}
	return el("tr", el("td", who, when(r.Others > 0, el("small", "and ", termtext.Plural(r.Others, "other ID"), " of its user"))),
		el("td", capital(r.Operation), " refused: ", r.Reason, small("", r.Subject.Topic)))
}

func laggingRow(c *admin.Busy) node {
	return el("tr", el("td", clientLink(c.ID)), el("td", "Lag of ", count(c.Lag), ", with ", count(c.Unacknowledged), " unacknowledged"))
}

func (p *overviewPage) topTopics() node {
	if len(p.TopTopics) == 0 {
		return el("p.card.empty", whyNoBusyTopics(&p.Coverage))
	}
	return table("table.list.compact", group(headings("Topic"), numberHeadings("Messages", "Payload")),
		each(p.TopTopics, func(t *admin.Loud) node {
			return el("tr", el("td", topicLink(t.Topic)), el("td.n", rate(t.Messages), "/s"), el("td.n", size(t.Bytes), "/s"))
		}))
}

func whyNoBusyTopics(c *admin.Coverage) string {
	if !c.Enabled {
		return "Topics are not counted, because maxTopicTreeBytes is 0."
	}
	return "No recent messages."
}
