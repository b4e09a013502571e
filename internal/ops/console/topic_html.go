package console

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *topicPage) render(isOperator bool) content {
	below := href("/topics", "branch", p.Filter+"/")
	retained := empty(either(p.IsSystem(), "The node keeps its $SYS values in memory. They cannot be cleared.", "No retained message."))
	if len(p.Retained.Messages) > 0 {
		retained = messageTable(p.Retained.Messages)
	} else if p.RetainedError != "" {
		retained = p.retainedList()
	}
	return content{title: p.Filter, menu: "/topics", charts: true, body: group(
		p.heading(),
		el("div#live-state", p.live(), p.facts(),
			when(p.Below != 0, el("p.lead", el("a", below, "Browse ", termtext.Plural(p.Below, "topic"), " below this one"))),
			suggestions(p.Similar)),
		el("div#live-selected", p.live(), p.selection()),
		el("div#live-plot", p.live(), p.plot()),
		el("h2", "History"),
		el("div#live-messages.scroll", p.live(), p.history(isOperator)),
		p.historyLinks(),
		el("section#live-retained", p.live(), el("div.head", p.retainedHeading(isOperator, "Clear…")), retained),
		el("section#live-receivers", p.live(), el("h2", "Subscribers"), coverageNotice(p.Receivers.Coverage), subscribers(&p.Receivers)),
		el("p.links", el("a", href("/why", "topic", p.Filter), "Why is a client not receiving this topic?"),
			el("a", href("/follow", "filter", p.Filter), "Trace messages"), el("a", below, "Topics below this one")),
		when(isOperator, publishForm("", p.Filter)),
	)}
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
		fact("Last message", last, ", QoS ", t.Last.QoS),
		fact("Rate over the last "+rateWindow(&p.Coverage), rate(t.Rate), "/s, ", size(t.ByteRate), "/s"),
		fact("Messages counted by this node", when(p.Coverage.Evicted != 0, "at least "), count(t.Messages)),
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

// selection shows the selected message next to its properties and what has changed.
func (p *topicPage) selection() node {
	var title string
	switch {
	case p.Pinned:
		title = "Selected message"
	case p.Selected == nil:
		return nil
	case len(p.Messages) == 0:
		title = "Retained message"
	default:
		title = either(p.Live, "Newest message", "Newest message on this page")
	}
	message, aside := empty("This message is no longer available."), node(nil)
	if p.Selected != nil {
		message = p.messageCard(p.Selected)
		aside = group(properties(p.Selected), el("h2", "Difference to the previous message"), differenceCard(p.Diff))
	}
	return el("div.columns.detail",
		el("section", el("div.head", el("h2", title), when(p.Pinned, el("a.aside", href(p.Link("message", "")), "Show the newest"))),
			message),
		el("section", aside))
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
		either(m.Size != 0, el(either(binary, "pre.hex", "pre"), lines(p.Body)), empty("The payload is empty.")))
}

func properties(m *admin.Seen) node {
	if m.Properties == nil && m.Expires == nil {
		return nil
	}
	entry := func(name, selector string, value ...any) node { return group(el("dt", name), el(selector, value...)) }
	var expires node
	if m.Expires != nil {
		expires = entry("Expires", "dd", moment(*m.Expires))
	}
	p := cmp.Or(m.Properties, &admin.MessageProperties{})
	return group(el("h2", "MQTT 5 properties"), el("dl.card.properties", expires,
		when(p.Omitted, entry("Properties", "dd", "too large to show")),
		when(p.ContentType != "", entry("Content type", "dd.name", p.ContentType)),
		when(p.PayloadFormat != "", entry("Payload format", "dd", either(p.PayloadFormat == "utf8", "UTF-8", "bytes"))),
		when(p.ResponseTopic != "", entry("Response topic", "dd", topicLink(p.ResponseTopic))),
		when(p.CorrelationEncoding != "",
			entry("Correlation data", "dd.name", when(p.CorrelationEncoding == "hex", tag("hex"), " "), p.CorrelationData)),
		each(p.User, func(u *admin.UserProperty) node {
			return entry("User property", "dd.name", el("b", u.Name), " = ", u.Value)
		})))
}

func differenceCard(d *difference) node {
	var changes node
	switch {
	case d == nil:
		return empty("The previous message is not on this page.")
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
	return el("div.card.diff", changes, when(d.Partial, el("p.warn", "A payload is cut, so only the beginnings were compared.")))
}

func (p *topicPage) plot() node {
	if p.Chart == nil {
		return nil
	}
	fields := each(p.Fields, func(name *string) node {
		return el("a.name", attr("id", "field-"+strconv.Itoa(slices.Index(p.Fields, *name))), href(p.Link("field", *name)),
			when(p.Live, inPlace()), current(*name == p.Field), *name)
	})
	return group(el("h2", "Plot"), el("figure", when(len(p.Fields) > 1, el("figcaption.fields", fields)), p.Chart.render()))
}

func (p *topicPage) history(isOperator bool) node {
	if len(p.Messages) == 0 {
		return empty(either(p.Live, "No messages found. New messages appear here as they arrive.", "No older messages found."))
	}
	return table("table.rows", group(el("th.when", "Time"), messageHeadings()), each(p.Messages, func(m *admin.Seen) node {
		at := messageTime(m)
		if isOperator && m.ID != "" {
			at = el("a", href(p.Link("message", m.ID)), at)
		}
		return el("tr", current(m.ID != "" && p.Selected != nil && m.ID == p.Selected.ID), el("td.when", at), messageCells(m))
	}))
}

func subscribers(r *admin.Receivers) node {
	if r.Count == 0 {
		return empty(either(r.Coverage != nil, "No connected client", "No client on this node") + " has a matching subscription. " +
			"Topics are case-sensitive, and spaces and leading slashes matter.")
	}
	return group(
		el("ul.names", each(r.Clients, func(id *string) node { return el("li", clientLink(*id)) }),
			each(r.Groups, func(name *string) node { return el("li", el("span.name", *name)) })),
		when(r.Count > len(r.Clients), el("p.faint", count(r.Count), " in total.")))
}
