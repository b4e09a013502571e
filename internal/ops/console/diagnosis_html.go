package console

import (
	"cmp"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *whyPage) render(bool) content {
	const title = "Why are messages not arriving?"
	answer := empty("Enter a topic, a client, or both. Name the client by its ID or by its user. The node checks each step " +
		"from the publisher to the client, and reports the first one that blocks the message.")
	if p.Explanation != nil {
		checked := cmp.Or(p.Explanation.Client, p.Client)
		answer = group(conclusion(p.Explanation),
			table("table.list.steps", headings("Check", "Result"), each(p.Steps, func(s *admin.Step) node {
				return el("tr", el("td.whole", el("b", s.About)), el("td", s.Text))
			})),
			when(checked != "", el("p.pages", el("a", href(clientPath(checked)), "View client"))))
	}
	return content{title: title, menu: "/why", body: group(
		el("h1", title),
		el("form.bar", attr("action", "/why"),
			textField("Topic", "topic", p.Topic, "fleet/7/set"), textField("Client ID", "client", p.Client, "pump-7"),
			textField("Or user", "user", p.User, ""), el("button", "Explain")),
		answer,
	)}
}

func conclusion(e *admin.Explanation) node {
	who := either(e.Coverage != nil, "The cluster", "This node")
	switch {
	case e.Cause != "":
		return el("section.health.look", el("h2", capital(e.Cause)), remedy("p", e.Remedy), sentence("p.faint", e.Unknown))
	case e.Unknown != "":
		return el("section.health", el("h2", who, " cannot tell"), sentence("p", e.Unknown))
	}
	return el("section.health", el("h2", who, " found no problem"))
}

func (p *tracePage) render(isOperator bool) content {
	const title = "Trace messages"
	return content{title: title, menu: "/follow", body: group(
		el("h1", title),
		when(isOperator, el("form.bar", postTo("/follow"),
			textField("Topic or filter", "filter", p.Filter, "fleet/7/#"), textField("Client ID", "client", p.Client, "pump-7"),
			el("button", "Start trace"), faint("Enter a topic, a client ID, or both. A trace runs for ten minutes."))),
		when(len(p.Rules) > 0, table("table.list", headings("Topics", "Client", "Until", ""),
			each(p.Rules, func(r *admin.FollowRule) node { return traceRow(r, isOperator) }))),
		el("div#live-follow", live(), coverageNotice(p.Coverage), each(p.Messages, tracedMessage),
			when(len(p.Messages) == 0, empty(either(len(p.Rules) > 0, "No matching message has arrived yet.",
				"Start a trace to see each step of a message: who published it, where it is stored, who received it, "+
					"and why other subscribers did not.")))),
	)}
}

func traceRow(r *admin.FollowRule, isOperator bool) node {
	stop := el("form", postTo("/follow/end"), hiddenField("filter", r.Filter), hiddenField("client", r.Client), el("button.quiet", "Stop"))
	return el("tr",
		cell("Topics", either(r.Filter != "", topicLink(r.Filter), group("all"))),
		cell("Client", either(r.Client != "", clientLink(r.Client), group("all"))),
		cell("Until", moment(r.Until)), el("td", when(isOperator, stop)))
}

func tracedMessage(m *admin.FollowedMessage) node {
	start := m.Steps[0].Time
	return el("section",
		el("div.head", el("h2", either(m.Topic != "", topicLink(m.Topic), group("Client event"))),
			faint(moment(start), when(m.From != "", " from ", clientLink(m.From)), when(m.Place != "", ", ", m.Place))),
		table("table.list", group(headings("Step", "Client"), numberHeadings("Elapsed"), headings("")),
			each(m.Steps, func(s *admin.FollowedStep) node {
				return el("tr", cell("Step", s.Kind, when(s.NodeID != "", " ", el("small", "on ", nodeTag(s.NodeID, s.NodeName)))),
					cell("Client", when(s.Client != "", clientLink(s.Client))),
					numberCell("Elapsed", fmt.Sprintf("%+.1f ms", float64(s.Time.Sub(start).Microseconds())/1000)),
					el("td.faint", s.Detail))
			})))
}
