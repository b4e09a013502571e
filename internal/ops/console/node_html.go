package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *storagePage) render(bool) content {
	heading := group(el("h1", "Storage"), p.Node.form("/storage"))
	return content{title: "Storage", menu: "/storage", body: group(heading, el("div#live-storage", live(),
		coverageNotice(p.Coverage),
		el("p.lead", capital(p.Durability), "."),
		logFigures(p.Log),
		when(len(p.Brokers) > 0, el("h2", "RocketMQ brokers"),
			table("table.list", headings("Broker", "Address", "State"), each(p.Brokers, brokerRow)),
			el("p.faint", "Since startup: ", count(p.Refused), " messages refused, ", count(p.Resent), " requests resent.")),
	))}
}

func logFigures(l *admin.Log) node {
	if l == nil {
		return nil
	}
	deleted := "to its creation; nothing has been deleted"
	if l.Trimmed {
		deleted = "older records were deleted" + either(l.Kept != 0, ", except "+count(l.Kept)+" pending for sessions", "")
	}
	return group(
		when(l.Full, el("p.banner.ill", either(l.InMemory, "The store has reached maxMemoryStoreBytes", "The disk is full"),
			", so publishes are being refused.")),
		el("dl.numbers",
			figure(either(l.InMemory, "Write time", "Disk wait time"), either(l.Wait != 0, seconds(l.Wait), "–"),
				"on average, until a publish is acknowledged"),
			figure("Log", size(l.Bytes), count(l.Messages), " records, including session changes"),
			figure("Log reaches back", ago(l.Oldest), deleted),
			figure(either(l.InMemory, "Free store memory", "Free disk space"), either(l.IsFreeSpaceKnown(), size(l.DiskFree), "–"),
				size(l.DiskReserve), " reserved"),
			figure("Retained", count(l.Retained), "messages")))
}

func brokerRow(b *admin.Broker) node {
	state := el("span.state.ill", either(b.State == "away", "unavailable", b.State))
	if b.State == "takes messages" {
		state = el("span.state.online", "available")
	}
	return el("tr", cell("Broker", el("b", b.Name)), cell("Address", b.Address), cell("State", state))
}

func (p *settingsPage) render(bool) content {
	return content{title: "Settings", menu: "/settings", body: group(
		el("h1", "Settings"),
		remedy("p.faint", "The settings that are in effect on this node. Secrets are masked. "+
			"See docs/reference/configuration.md for what each key does."),
		differencesSection(p.Comparison),
		el("section", el("h2", "Configured"), coverageNotice(p.Coverage),
			either(len(p.Set) > 0, settingsTable(p.Set), empty("All settings have their default values."))),
		el("section", el("h2", "Defaults"), settingsTable(p.Default)),
	)}
}

func settingsTable(settings []admin.Setting) node {
	return table("table.list.settings", headings("Key", "Value", "Source"), each(settings, func(s *admin.Setting) node {
		return el("tr", cell("Key", el("b", s.Key)),
			cell("Value", el("span", el("span.name", s.Value), when(s.RestartRequired, el("small.warn", "changes at the next restart")))),
			cell("Source", attr("class", "faint"), s.Source))
	}))
}

func (p *bridgesPage) render(isOperator bool) content {
	footer := el("p.note", "The counts are for ", either(p.Coverage == nil, "this node", "the node that reports them"),
		", since it started.")
	if len(p.Bridges) == 0 {
		footer = remedy("p.empty", "No bridge is configured on "+either(p.Coverage == nil, "this node", "the covered nodes")+". "+
			"A bridge forwards topics to and from another MQTT broker; see docs/guides/bridges.md. "+
			"Webhooks, which post messages to an HTTP server, appear here too.")
	}
	return content{title: "Bridges", menu: "/bridges", body: group(
		el("h1", "Bridges"), p.Nodes.form("/bridges"),
		el("div#live-bridges", live(), coverageNotice(p.Coverage),
			each(p.Bridges, func(b *admin.Bridge) node { return bridgeSection(b, isOperator) }), footer),
	)}
}

func bridgeSection(b *admin.Bridge, isOperator bool) node {
	return el("section.bridge",
		el("div.head", el("h2.name", b.Name), bridgeBadge(b.Condition()),
			faint("since ", timestamp(b.Since)), when(isOperator, el("div.actions", rewindLink("bridge", b.Name)))),
		when(b.Error != "", el("p.banner.ill", b.Error)), serverResponse(b.Response, isOperator),
		when(isOperator && b.ResponseWithheld, el("p.response", "The server's response is shown only in that node's own console.")),
		when(b.Lagging, el("p.banner.look", "This bridge has been behind for more than a minute.")),
		el("dl.facts",
			when(b.NodeID != "", fact("Node", admin.NodeRef{ID: b.NodeID, Name: b.NodeName}.Label())),
			when(b.Address != "", fact(either(b.Webhook, "URL", "Remote broker"), b.Address)),
			when(!b.Webhook, fact("Remote client ID", attr("class", "name"), b.ClientID)),
			fact("Local session", clientLink(b.Session)),
			el("div", el("dt", "Topic rules"), each(b.Topics, func(rule *string) node { return el("dd.name", *rule) })),
			when(!b.IsStandby(), fact("Lag", either(b.Lag != 0, "at most "+termtext.Plural(b.Lag, "message"), "none"))),
			fact("Messages", count(b.Sent), " out", when(!b.Webhook, ", ", count(b.Received), " in")),
			when(b.Rate > 0, fact("Throttled to", count(int64(b.Rate)), " per second")),
			when(b.SetAside > 0, el("div", el("dt", "Set aside: ", count(int64(b.SetAside))),
				each(b.OldestSetAside, func(m *admin.SetAsideMessage) node { return el("dd", m.Topic, ": ", m.Reason) }))),
			fact("Dropped", count(b.Dropped)),
			fact("Connects", count(b.Connects))))
}
