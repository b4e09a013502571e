package console

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *delayedPage) render(isOperator bool) content {
	list := when(p.Pending != 0, empty("No pending message matches", when(p.Next != "", " so far"), "."))
	if len(p.Messages) > 0 {
		list = table("table.rows", group(
			el("th.when", "Due"), headings("Topic", "Payload", "Publisher"), el("th.n.tiny", "QoS"),
			when(isOperator, el("th.n", el("span.unseen", "Action"))),
		), each(p.Messages, func(m *admin.DelayedMessage) node { return delayedRow(m, isOperator) }))
	}
	first := address("/delayed", "filter", p.Filter, "client", p.Client)
	next := address("/delayed", "filter", p.Filter, "client", p.Client, "after", p.Next)
	return content{title: "Delayed messages", menu: "/delayed", body: group(
		el("div.head.title", el("h1", "Delayed messages"), pauseButton()),
		when(!p.Enabled, el("p.faint.intro",
			"This node accepts no new delayed messages. Set delayedPublish=true to let clients publish to $delayed/SECONDS/TOPIC.")),
		el("form.bar", local("action", "/delayed"),
			textField("Topic or filter", "filter", p.Filter, "fleet/+/set"), textField("Publisher's client ID", "client", p.Client, ""),
			el("button", "Show")),
		el("div#live-delayed", live(),
			el("p.head.total", faint(termtext.Plural(p.Pending, "message"), " pending in total, ", size(p.Bytes)),
				when(isOperator && len(p.Messages) > 0, el("a.aside", href("/delayed/cancel?"+delayedQuery(p.DelayedSelector).Encode()),
					"Cancel all", when(p.Filter+p.Client != "", " that match"), "…"))),
			list, pageLinks(p.After, first, p.Next, next, "Next page")),
	)}
}

func delayedRow(m *admin.DelayedMessage, isOperator bool) node {
	return el("tr",
		el("td.when", attr("data-before", "due "), timestamp(m.Due)),
		el("td.what", topicLink(m.Message.Topic)),
		el("td.value", payloadPreview(&m.Message, m.Message.Retained)),
		el("td", attr("data-before", "from "), either(m.Client != "", clientLink(m.Client), faint("an operator"))),
		qosCell(m.Message.QoS),
		when(isOperator, el("td.n", el("a", href("/delayed/cancel", "id", m.ID), "Cancel…"))))
}
