package console

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *topicPage) render(isOperator bool) node {
	below := href("/topics", "branch", p.Filter+"/")
	message, changes := p.selection()
	return group(
		el("div.head.title", el("h1.name", showSpaces(p.Filter)), el("a.aside.to-tree", href("#tree"), "Tree")),
		el("div#live-state", p.live(), p.facts(),
			when(p.Below != 0, el("p.lead", el("a", below, "Browse ", termtext.Plural(p.Below, "topic"), " below this one"))),
			suggestions(p.Similar)),
		el("div#live-selected", p.live(), message),
		el("div#live-plot", p.live(), p.plot()),
		el("div#live-changes", p.live(), changes),
		when(isOperator, publishForm("", p.Filter)),
		el("h2", "History"),
		el("div#live-messages.scroll", p.live(), scrollable("History"), p.history(isOperator)),
		p.historyLinks(p.Info == nil || p.Info.Last.QoS == 0),
		el("section#live-retained", p.live(), p.retained(isOperator)),
		el("section#live-receivers", p.live(), el("h2", "Subscribers"), coverageNotice(p.Receivers.Coverage), subscribers(&p.Receivers)),
		el("div.actions.start", el("a.button", href("/why", "topic", p.Filter), "Why does a client not get this?"),
			el("a.button", href("/follow", "filter", p.Filter), "Trace")),
	)
}

func (p *topicPage) facts() node {
	t := p.Info
	if t == nil {
		return nil
	}
	last := "unknown"
	if t.Last.Time != nil {
		last = age(*t.Last.Time)
	}
	return el("dl.facts.brief",
		fact("Last message", last),
		fact("Rate", rate(t.Rate), "/s, ", size(t.ByteRate), "/s"),
		fact("Since startup", when(p.Coverage.Evicted != 0, "at least "), termtext.Plural(t.Messages, "message")),
		fact("Retained message", p.describeRetained()))
}

func (p *topicPage) describeRetained() string {
	switch {
	case len(p.Retained.Messages) > 0:
		return "yes"
	case p.IsSystem():
		return "kept in memory"
	case p.RetainedError != "":
		return "unknown"
	}
	return "no"
}

// selection returns the selected message, and separately its properties and what has changed.
func (p *topicPage) selection() (message, details node) {
	var title string
	switch {
	case p.Pinned:
		title = "Selected message"
	case p.Selected == nil:
		return nil, nil
	case len(p.Messages) == 0:
		title = "Retained message"
	default:
		title = either(p.Live, "Newest message", "Newest message on this page")
	}
	message = empty("This message is no longer available.")
	if p.Selected != nil {
		message = p.messageCard(p.Selected)
		details = el("div.columns", differenceSection(p.Diff), properties(p.Selected))
	}
	heading := el("div.head", el("h2", title), when(p.Pinned, el("a.aside", href(p.Link("message", "")), "Show the newest")))
	return el("section", heading, message), details
}

func (p *topicPage) messageCard(m *admin.Seen) node {
	binary := m.Encoding == "hex"
	return el("div.card",
		el("p.meta", messageTime(m), el("span", "QoS ", m.QoS),
			el("span", size(m.Size), either(p.IsJSON, " of JSON", either(binary, " of binary data", ""))),
			when(m.Client != "", el("span.from", "from ", publisher(m))), when(m.Retained, tag("retained")), when(m.Will, tag("will")),
			when(m.ID != "" && m.Size != 0, el("a.aside", href("/payload", "topic", m.Topic, "id", m.ID), "Download"))),
		when(m.Truncated, el("p.warn", "The payload is cut. ",
			either(m.ID != "", "Download it to see all "+size(m.Size)+".", "The node has kept only its beginning."))),
		either(m.Size != 0, el(either(binary, "pre#payload.hex", "pre#payload"), scrollable("Payload"), lines(p.Body)),
			empty("The payload is empty.")))
}

func properties(m *admin.Seen) node {
	if m.Properties == nil && m.Expires == nil {
		return nil
	}
	name := attr("class", "name")
	var expires node
	if m.Expires != nil {
		expires = property("Expires", moment(*m.Expires))
	}
	p := cmp.Or(m.Properties, &admin.MessageProperties{})
	return el("section", el("h2", "MQTT 5 properties"), el("div#properties.card", scrollable("Properties"), el("dl.properties", expires,
		when(p.Omitted, property("Properties", "too large to show")),
		when(p.ContentType != "", property("Content type", name, p.ContentType)),
		when(p.PayloadFormat != "", property("Payload format", either(p.PayloadFormat == "utf8", "UTF-8", "bytes"))),
		when(p.ResponseTopic != "", property("Response topic", topicLink(p.ResponseTopic))),
		when(p.CorrelationEncoding != "",
			property("Correlation data", name, when(p.CorrelationEncoding == "hex", tag("hex"), " "), p.CorrelationData)),
		each(p.User, func(u *admin.UserProperty) node {
			return property("User property", name, el("b", u.Name), " = ", u.Value)
		}))))
}

func differenceSection(d *difference) node {
	var changes node
	switch {
	case d == nil:
		return nil
	case d.Same:
		changes = empty(either(d.Partial, "The beginnings of the payloads are the same.", "No value has changed."))
	case len(d.Changes) > 0:
		changes = el("dl.properties", each(d.Changes, func(c *change) node {
			return group(el("dt.name", cmp.Or(c.Path, "value")),
				el("dd.name", when(c.Old != "", el("del", c.Old), " "), when(c.New != "", el("ins", c.New))))
		}))
	default:
		changes = el("pre", lines(d.Before), when(d.Removed != "", el("del", lines(d.Removed))),
			when(d.Added != "", el("ins", lines(d.Added))), lines(d.After))
	}
	return el("section", el("h2", "Difference to the previous message"), el("div#difference.card.diff", scrollable("Difference"),
		changes, when(d.Partial, el("p.warn", "A payload is cut, so only the beginnings were compared."))))
}

func (p *topicPage) plot() node {
	if p.Chart == nil {
		return nil
	}
	fields := each(p.Fields, func(name *string) node {
		return el("a.name", attr("id", "field-"+strconv.Itoa(slices.Index(p.Fields, *name))), href(p.Link("field", *name)),
			when(p.Live, inPlace()), current(*name == p.Field), *name)
	})
	return el("figure", el("figcaption.fields", either(len(p.Fields) > 1, fields, group("Plot"))), p.Chart.render())
}

func (p *topicPage) history(isOperator bool) node {
	if len(p.Messages) == 0 {
		return el("p.card.empty", either(p.Live, "No messages found. New messages appear here as they arrive.", "No older messages found."))
	}
	return p.messageTable(p.Messages, isOperator)
}

func (p *topicPage) retained(isOperator bool) node {
	heading := el("div.head", p.retainedHeading(isOperator, "Clear…"))
	if p.RetainedError != "" {
		return group(heading, p.retainedList())
	}
	return when(len(p.Retained.Messages) > 0, heading, p.messageTable(p.Retained.Messages, isOperator))
}

// messageTable is narrower than a filter's table. A message's time links to its other details.
func (p *topicPage) messageTable(messages []admin.Seen, isOperator bool) node {
	columns := group(el("th.when", "Time"), headings("Payload"), el("th.from", "Publisher"), el("th.n.tiny", "QoS"))
	return table("table.rows", columns, each(messages, func(m *admin.Seen) node {
		at := messageTime(m)
		if isOperator && m.ID != "" {
			at = el("a", href(p.Link("message", m.ID)), at)
		}
		return el("tr", current(m.ID != "" && p.Selected != nil && m.ID == p.Selected.ID), el("td.when", at),
			el("td.value", payloadPreview(m, false)), el("td.from", attr("data-before", "from "), publisher(m)), qosCell(m.QoS))
	}))
}

func subscribers(r *admin.Receivers) node {
	if r.Count == 0 {
		return el("p.card.empty", "No connected client has a matching subscription.")
	}
	return group(
		el("ul.names", each(r.Clients, func(id *string) node { return el("li", clientLink(*id)) }),
			each(r.Groups, func(name *string) node { return el("li", el("span.name", *name)) })),
		when(r.Count > len(r.Clients), el("p.faint", count(r.Count), " in total.")))
}
