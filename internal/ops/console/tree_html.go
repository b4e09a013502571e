package console

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *topicsPage) render(isOperator bool) content {
	t := p.Tree
	title, isLive := cmp.Or(t.Selected, t.Branch, "Topics"), p.Topic == nil || p.Topic.Live
	detail := p.start(isOperator)
	if p.Topic != nil {
		detail = p.Topic.render(isOperator)
	}
	return content{
		title: title, menu: "/topics", charts: p.Topic != nil,
		body: el(either(p.Topic != nil, "div.explorer.selected", "div.explorer"),
			el("section.pane", attr("aria-label", "Topic tree"),
				when(p.Topic == nil, el("h1.unseen", title)),
				el("form.bar", local("action", "/topics"), attr("role", "search"), attr("aria-label", "Topics"),
					el("input", attr("type", "search"), attr("name", "search"), attr("value", t.Search), verbatim(),
						attr("placeholder", "Topic or filter"), attr("aria-label", "Any part of a topic, or a filter with + or #")),
					el("button.quiet", "Search"), when(isLive, pauseButton())),
				when(t.Branch != "", breadcrumbs(t.Branch)),
				el("div#live-tree", when(isLive, live()),
					each(p.Coverage.Notes, func(note *string) node { return el("p.banner.look", *note) }), t.render(p.Coverage.Enabled),
					coverageNotice(p.Nodes))),
			el("div.detail", detail),
		),
	}
}

// start stands beside the tree while no topic is selected.
func (p *topicsPage) start(isOperator bool) node {
	branch := p.Tree.Branch
	return group(
		el("section#live-busiest", live(), when(p.Coverage.Enabled, p.busiest()),
			when(p.Coverage.Clustered,
				el("p.note", "The tree has the retained messages of all nodes, and the other messages that this node's "+
					"clients publish or subscribe to. Opening a topic shows its messages from all nodes."))),
		el("div.actions.start",
			el("a.button", href("/topics", "filter", branch+"#"), either(branch != "", "Watch this branch", "Watch all messages")),
			when(isOperator && branch != "", el("a.button", href("/retained/clear", "filter", branch+"#"), "Clear retained messages…"))),
		when(isOperator, publishForm("", "")))
}

func (t *tree) render(isEnabled bool) node {
	total := group(termtext.Plural(t.Totals.Topics, "topic"), ", ", when(t.Branch != "", count(t.Totals.Retained), " retained, "),
		rate(t.Totals.Rate), " messages/s")
	switch {
	case t.Search != "" && len(t.Rows) == 0:
		return group(empty("No topic in the tree contains ", el("q", t.Search), "."), suggestions(t.Similar),
			el("p", el("a", href("/topics", "filter", t.Search), "Open it as a topic, and look in the log")))
	case t.Search != "":
		total = group(termtext.Plural(t.Totals.Topics, "matching topic"), " · ", el("a", href("/topics"), "Back to the tree"))
	case t.Totals.Topics == 0:
		total = when(isEnabled, "No topics here yet. They appear as messages arrive.")
	}
	return group(el("p.faint.total", total),
		when(len(t.Rows) > 0, el("ul#tree.tree", each(t.Rows, t.renderRow))),
		when(t.After+t.Next != "", pageLinks(t.After, t.Link("after", ""), t.Next, t.Link("after", t.Next), "Next page")))
}

func (t *tree) renderRow(r *treeRow) node {
	indent, branch := group(slices.Repeat([]any{el("i.indent")}, r.Depth)...), href("/topics", "branch", r.Path+"/")
	if r.IsRest {
		return el("li", indent, el("i.twist"), el("a.rest", branch, "Browse all ", count(r.Below), " topics in this branch"))
	}

	twist, toggle := el("i.twist"), group(href(r.Toggle), when(!r.OwnPage, inPlace()))
	if r.Below != 0 {
		twist = el("a.twist", attr("id", r.ID), toggle, attr("aria-expanded", strconv.FormatBool(r.Expanded)),
			attr("aria-label", "Topics below "+showText(r.Path)))
	}
	// The arrow serves the keyboard, so the name of a branch is not another stop.
	name := el("a.name.branch", toggle, attr("tabindex", "-1"), levelName(r.Level))
	var value, last node
	if r.Topic != nil {
		name = el("a.name", href(t.linkTo(r.Path)), levelName(r.Level))
		value = payloadPreview(&r.Topic.Last, false)
	}
	if at := r.Totals.Last; at != nil {
		last = el("time", datetime(*at), attr("title", "Last message at "+moment(*at)), ago(*at))
	}
	return el("li", current(r.Topic != nil && r.Path == t.Selected), indent, twist, name,
		when(r.Below != 0, el("a.below", branch, attr("title", "Open this branch"), termtext.Plural(r.Below, "topic"))),
		el("span.value", value), when(r.Topic != nil && r.Topic.Retained, el("abbr.tag", attr("title", "retained"), "R")), last)
}

func (p *topicsPage) busiest() node {
	list := el("p.card.empty", whyNoBusyTopics(&p.Coverage),
		when(p.Tree.Totals.Topics > 0, " Select a topic to see its value and history."))
	if len(p.Busiest) > 0 {
		list = table("table.rows", group(headings("Topic", "Last value"), numberHeadings(either(p.ByBytes, "Payload", "Messages"))),
			each(p.Busiest, func(t **admin.TopicInfo) node {
				return el("tr", el("td.what", topicLink((*t).Topic)), el("td.value", payloadPreview(&(*t).Last, false)),
					el("td.n", either(p.ByBytes, size((*t).ByteRate), rate((*t).Rate)), "/s"))
			}))
	}
	return group(el("div.head", el("h2", "Busiest topics"), el("span.switch",
		el("a#by-messages", href(p.Tree.Link("by", "")), inPlace(), current(!p.ByBytes), "Messages"),
		el("a#by-bytes", href(p.Tree.Link("by", "bytes")), inPlace(), current(p.ByBytes), "Bytes"))), list)
}

// breadcrumbs links to the branches that contain a topic.
func breadcrumbs(name string) node {
	return el("nav.crumbs", attr("aria-label", "Branches"), el("a", href("/topics"), "Topics"),
		each(prefixes(name), func(a *ancestor) node {
			return el("a.name", href("/topics", "branch", a.Prefix), levelName(a.Level))
		}))
}

func levelName(level string) node {
	return either(level == "", el("i.faint", "(empty)"), group(showSpaces(level)))
}

// suggestions links to topics whose names are close to an unknown one.
func suggestions(names []string) node {
	return when(len(names) > 0, el("p", "Did you mean ", each(names, func(name *string) node {
		return group(when(name != &names[0], " or "), el("a.name", href("/topics", "filter", *name), showSpaces(*name)))
	}), "?"))
}
