package console

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *whyPage) render(bool) content {
	const title = "Why are messages not arriving?"
	answer := el("p.card.empty", "Enter a topic, a client, or both. Name the client by its ID or by its user. The node checks each step "+
		"from the publisher to the client, and reports the first one that blocks the message.")
	if p.Explanation != nil {
		checked := cmp.Or(p.Explanation.Client, p.Client)
		answer = group(conclusion(p.Explanation),
			table("table.list.stacked.steps", headings("Check", "Result"), each(p.Steps, func(s *admin.Step) node {
				return el("tr", el("td.whole", el("b", capital(s.About))), el("td", s.Text))
			})),
			when(checked != "", el("p.pages", el("a", href(clientPath(checked)), "Open this device"))))
	}
	return content{title: title, menu: "/why", body: group(
		el("h1", title),
		el("form.bar", local("action", "/why"),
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
		el("div.head.title", el("h1", title), pauseButton()),
		when(isOperator, el("form.bar", postTo("/follow"),
			textField("Topic or filter", "filter", p.Filter, "fleet/7/#"), textField("Client ID", "client", p.Client, "pump-7"),
			el("button", "Start trace"), faint("Enter a topic, a client ID, or both. A trace runs for ten minutes."))),
		when(len(p.Rules) > 0, table("table.list", group(headings("Topics", "Client", "Until"), unlabeled("Action")),
			each(p.Rules, func(r *admin.FollowRule) node { return traceRow(r, isOperator) }))),
		el("div#live-follow", live(), coverageNotice(p.Coverage),
			when(len(p.Messages) > 0, el("h2", "Newest messages"), el("div.traces", each(p.Messages, tracedMessage))),
			when(len(p.Messages) == 0, el("p.card.empty", either(len(p.Rules) > 0, "No matching message has arrived yet.",
				"Start a trace to see each step of a message: who published it, where it is stored, who received it, "+
					"and why other subscribers did not.")))),
	)}
}

func traceRow(r *admin.FollowRule, isOperator bool) node {
	stop := el("form", postTo("/follow/end"), hiddenField("filter", r.Filter), hiddenField("client", r.Client), el("button.quiet", "Stop"))
	return el("tr",
		cell("Topics", either(r.Filter != "", topicLink(r.Filter), group("all"))),
		cell("Client", either(r.Client != "", clientLink(r.Client), group("all"))),
		cell("Until", moment(r.Until)), el("td.n", when(isOperator, stop)))
}

// tracedMessage summarizes a message in one row, which opens to show its steps.
func tracedMessage(m *admin.FollowedMessage) node {
	start := m.Steps[0].Time
	return el("details", attr("id", fmt.Sprint("trace-", start.UnixNano())),
		el("summary", el("time", datetime(start), instant(start)), " ", el("span.name", cmp.Or(m.Topic, "Client event")), " ",
			el("span.outcomes", summarizeSteps(m.Steps))),
		el("p.faint", when(m.Topic != "", topicLink(m.Topic), " "), when(m.From != "", "from ", clientLink(m.From)),
			when(m.Place != "", ", ", m.Place)),
		table("table.list.inline", group(headings("Step", "Client"), numberHeadings("Elapsed"), headings("Details")),
			each(m.Steps, func(s *admin.FollowedStep) node {
				return el("tr", el("td", el("b", s.Kind), when(s.NodeID != "", " ", el("small", "on ", nodeTag(s.NodeID, s.NodeName)))),
					el("td", when(s.Client != "", clientLink(s.Client))),
					el("td.n", fmt.Sprintf("%+.1f ms", float64(s.Time.Sub(start).Microseconds())/1000)),
					el("td.faint", s.Detail))
			})))
}

// summarizeSteps counts the steps of each kind, and highlights those that keep a message from
// someone.
func summarizeSteps(steps []admin.FollowedStep) node {
	var kinds []string
	counts := map[string]int{}
	for _, s := range steps {
		if counts[s.Kind] == 0 {
			kinds = append(kinds, s.Kind)
		}
		counts[s.Kind]++
	}

	return each(kinds, func(kind *string) node {
		isNormal := slices.Contains([]string{"received", "stored", "sent", "acknowledged"}, *kind)
		return group(el(either(isNormal, "span.tag", "span.tag.warn"), *kind, when(counts[*kind] > 1, " ×", count(counts[*kind]))), " ")
	})
}
