package console

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (p *treePage) render(isOperator bool) content {
	title, inBranch := cmp.Or(p.Branch, "Topics"), p.Branch != ""
	leave := el("a", href("/topics", "filter", p.Branch+"#"), either(inBranch, "Watch this branch", "Watch all messages"))
	if p.Search != "" {
		leave = el("a", href("/topics"), "Back to the tree")
	}
	return content{title: title, menu: "/topics", body: group(
		when(inBranch, breadcrumbs(p.Branch)),
		el("div.head.title", el(either(inBranch, "h1.name", "h1"), title), pauseButton()),
		el("form.bar", attr("action", "/topics"), attr("role", "search"),
			textField("Any part of a topic, or a filter with + or #", "search", p.Search, "kitchen temp", attr("type", "search")),
			el("button", "Search"),
			el("span.faint.links", leave,
				when(isOperator && inBranch, el("a", href("/retained/clear", "filter", p.Branch+"#"), "Clear retained messages…")),
				el("a", href("/try"), "Test client"))),
		el("section#live-tree", live(),
			each(p.Coverage.Notes, func(note *string) node { return el("p.banner.look", *note) }),
			when(p.Coverage.Clustered, el("p.note", "This node sees what its own clients publish. It sees other messages only on the "+
				"first-level topics that one of its clients or an open page subscribes to. Retained messages of all nodes are included.")),
			coverageNotice(p.Nodes), p.tree(),
			when(p.After+p.Next != "", pageLinks(p.After, p.Link("after", ""), p.Next, p.Link("after", p.Next), "Next page")),
			when(p.IsStart() && p.Coverage.Enabled, p.busiest()),
			coverageNote(&p.Coverage)),
		when(isOperator, publishForm("", "")),
	)}
}

func (p *treePage) tree() node {
	switch t := &p.Totals; {
	case len(p.Rows) > 0:
		total := group(termtext.Plural(t.Topics, "topic"), ", ", count(t.Retained), " retained, ", rate(t.Rate), " messages per second",
			when(p.Branch == "", ", including $SYS"))
		return group(el("p.faint", either(p.Search != "", group(termtext.Plural(t.Topics, "matching topic")), total)),
			table("table.rows.tree",
				group(el("th.what", "Topic"), headings("Last value"), el("th.n.wide", "Last message"), numberHeadings("Rate", "Messages")),
				each(p.Rows, (*treeRow).render)))
	case p.Search != "":
		return group(empty("No topic in the tree contains ", el("q", p.Search), "."), suggestions(p.Similar),
			el("p", el("a", href("/topics", "filter", p.Search), "Open it as a topic, and look in the log")))
	}
	return when(p.Coverage.Enabled, empty("No topics here yet. They appear as messages arrive."))
}

func (r *treeRow) render() node {
	indent, branch := group(slices.Repeat([]any{el("i.indent")}, r.Depth)...), href("/topics", "branch", r.Path+"/")
	if r.IsRest {
		return el("tr", el("td.what", attr("colspan", "5"),
			el("div.node", indent, el("i.twist"), el("a", branch, "Browse all ", count(r.Below), " topics in this branch"))))
	}
	twist, toggle := el("i.twist"), group(href(r.Toggle), when(!r.OwnPage, inPlace()))
	if r.Below != 0 {
		twist = el("a.twist", attr("id", r.ID), toggle, attr("aria-expanded", strconv.FormatBool(r.Expanded)),
			attr("aria-label", "Topics below "+showText(r.Path)))
	}
	name := el("a.name.branch", toggle, attr("tabindex", "-1"), levelName(r.Level))
	value := when(r.Totals.Retained != 0, faint(count(r.Totals.Retained), " retained"))
	if r.Topic != nil {
		name = el("a.name", href("/topics", "filter", r.Path), levelName(r.Level))
		value = payloadPreview(&r.Topic.Last, r.Topic.Retained)
	}
	var last node
	if t := r.Totals.Last; t != nil {
		last = el("time", datetime(*t), attr("title", moment(*t)), age(*t))
	}
	return el("tr",
		el("td.what", el("div.node", indent, twist, name,
			when(r.Below != 0, el("a.below", branch, attr("title", "Open this branch"), termtext.Plural(r.Below, "topic"))))),
		el("td.value", value), el("td.n", last), el("td.n", rate(r.Totals.Rate), "/s"),
		el("td.n", attr("data-before", "messages: "), count(r.Totals.Messages)))
}

func (p *treePage) busiest() node {
	list := empty(either(p.ByBytes, "No payload bytes in the last "+rateWindow(&p.Coverage)+".", whyNoBusyTopics(&p.Coverage)))
	if len(p.Busiest) > 0 {
		list = table("table.rows", group(headings("Topic"), numberHeadings("Messages", "Payload")),
			each(p.Busiest, func(t *admin.Loud) node {
				return el("tr", el("td.what", topicLink(t.Topic)), el("td.n", rate(t.Messages), "/s"), el("td.n", size(t.Bytes), "/s"))
			}))
	}
	return group(el("div.head", el("h2", "Busiest topics"), el("span.switch",
		el("a#by-messages", href(p.Link("by", "")), inPlace(), current(!p.ByBytes), "Messages"),
		el("a#by-bytes", href(p.Link("by", "bytes")), inPlace(), current(p.ByBytes), "Bytes"))), list)
}

func coverageNote(c *admin.Coverage) node {
	if !c.Enabled {
		return nil
	}
	return el("p.note", "The tree counts messages at every QoS since ", moment(c.Since), ", and includes stored retained messages. "+
		"Rates are averages over the last ", rateWindow(c), ". It uses ", size(c.Bytes), ", or ", 100*c.Bytes/c.MaxBytes,
		"% of maxTopicTreeBytes.")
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
