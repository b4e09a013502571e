package console

import (
	"cmp"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// nodesPath is a page that only a cluster has.
const nodesPath = "/nodes"

type nodesPage struct {
	admin.Overview
	Nodes []admin.Node
}

func (c *Console) nodes(*http.Request) (page, error) {
	overview, nodes := c.Admin.Cluster().Overview()
	return &nodesPage{overview, nodes}, nil
}

func (p *nodesPage) render(isOperator bool) content {
	t := p.Cluster
	return content{title: "Nodes", menu: nodesPath, body: group(el("h1", "Nodes"), el("div#live-nodes", live(),
		el("p.faint.total", t.Summary(), "."), clusterNotices(t), nodeTable(p.Nodes, true, isOperator),
		differencesSection(t.Comparison),
		each(p.Nodes, nodeProblems),
		remedy("p.foot", "See docs/rocketmq/nodes.md for the states."),
	))}
}

// needsAttention reports whether a cluster has a fault that no node lists as a problem. t may be
// nil.
func needsAttention(t *admin.ClusterTotals) bool {
	return t != nil && (t.Dead+len(t.Omitted) > 0 || t.Error != "" || settingsDiffer(t))
}

func settingsDiffer(t *admin.ClusterTotals) bool {
	return t.Comparison != nil && len(t.Comparison.Differences) > 0
}

func clusterNotices(t *admin.ClusterTotals) node {
	return group(
		sentence("p.banner.look", t.Error),
		when(len(t.Omitted) > 0, el("p.banner.look", "The totals omit ", t.OmittedLabels(), ".")),
		when(settingsDiffer(t), el("p.banner.look", el("a", href(nodesPath+"#differences"), "Settings differ between the nodes"), ".")))
}

func nodeTable(nodes []admin.Node, withDetails, withActions bool) node {
	columns := group(headings("Node", "State"), numberHeadings("Devices", "In", "Out"), when(withDetails, headings("Version", "Console")),
		when(withActions, unlabeled("Actions")))
	return table("table.list.inline.nodes", columns, each(nodes, func(n *admin.Node) node { return nodeRow(n, withDetails, withActions) }))
}

func nodeRow(n *admin.Node, withDetails, withActions bool) node {
	clients, in, out := group("–"), "–", "–"
	var started node
	if l := n.Load; l != nil && !n.Stale {
		clients = el("a", href("/clients", "node", n.ID), attr("aria-label", "Clients of "+n.Ref().Label()+": "+count(l.Devices())),
			count(l.Devices()))
		in, out = rate(l.Rates.Received)+"/s", rate(l.Rates.Sent)+"/s"
	}
	if n.Started != nil {
		started = el("small", "started ", ago(*n.Started), " ago")
	}

	console := group(cmp.Or(n.ConsoleText(), "–"))
	if url := n.ReachableConsole(); url != "" && n.State != admin.NodeDead {
		console = el("a.name", consoleOfNode(url), url)
	}
	return el("tr",
		el("td.who", el("b.name", cmp.Or(n.NodeName, n.ID)), when(n.Self, " ", tag("this node")),
			when(withDetails && n.NodeName != "", el("small", n.ID))),
		el("td.whole", nodeState(n)), numberCell("Devices", clients), numberCell("In", in), numberCell("Out", out),
		when(withDetails, cell("Version", el("span", cmp.Or(n.Version, "–"), started)), cell("Console", console)),
		when(withActions, el("td", drainButton(n))))
}

func nodeState(n *admin.Node) node {
	badge := el("span.state", n.State.Text())
	switch {
	case n.State == admin.NodeDead || n.State == admin.NodeImpaired:
		badge = el("span.state.ill", n.State.Text())
	case n.State == admin.NodeDraining && n.Health == admin.HealthOK: // neither good nor bad
	case n.Health == admin.HealthOK:
		badge = el("span.state.online", "healthy")
	case n.Health != "":
		badge = either(n.Health == admin.HealthWarning, el("span.state.look", "needs attention"), el("span.state.ill", "unavailable"))
	}

	var last node
	switch {
	case n.Stale && n.Load != nil:
		last = el("small", "Last report ", ago(*n.Announced), " ago, with ", termtext.Plural(n.Load.Devices(), "device"))
	case n.Announced == nil && n.Seen != nil:
		last = el("small", "Last heartbeat ", ago(*n.Seen), " ago")
	}

	remark := either(n.State == admin.NodeTooOld, "upgrade it, or use its own console", n.Reason)
	return el("span", badge, when(!n.Self, sentence("small", remark)), sentence("small", n.Drain.Text()), last)
}

func nodeProblems(n *admin.Node) node {
	return when(len(n.Problems) > 0, el("section",
		el("h2", either(n.Stale, "Last known problems of ", "Problems of "), n.Ref().Label()),
		el("div.problems", each(n.Problems, func(p *admin.Problem) node { return (&problem{Problem: *p}).render(false) })),
		when(n.ProblemsOmitted > 0, el("p.faint", "The node's own console shows ", n.ProblemsOmitted, " more."))))
}
