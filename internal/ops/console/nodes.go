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

func (p *nodesPage) render(bool) content {
	t := p.Cluster
	columns := group(headings("Node", "State"), numberHeadings("Clients", "In", "Out"), headings("Version", "Console"))
	return content{title: "Nodes", menu: nodesPath, body: group(el("h1", "Nodes"), el("div#live-nodes", live(),
		sentence("p.banner.look", t.Error),
		el("p.lead", t.Summary(), ".", omittedNodes(t)),
		el("dl.numbers",
			figure("Clients online", count(t.Clients), termtext.Plural(t.Subscriptions, "subscription")),
			figure("Persistent sessions", count(p.Sessions), count(p.Offline), " offline"),
			figure("Messages in", group(rate(t.Rates.Received), el("i", "/s")), size(t.Rates.ReceivedBytes), "/s"),
			figure("Messages out", group(rate(t.Rates.Sent), el("i", "/s")), size(t.Rates.SentBytes), "/s"),
			figure("Unacknowledged", count(t.Unacknowledged), "outgoing QoS 1 and 2"),
			figure("Catching up", count(t.Behind),
				either(t.Behind > 0, "at most "+termtext.Plural(t.Lag, "log record")+" behind", "no connected client is behind"))),
		table("table.list.nodes", columns, each(p.Nodes, nodeRow)),
		differencesSection(t.Comparison),
		each(p.Nodes, nodeProblems),
		remedy("p.foot", "The other nodes announce their figures every 5 s. See docs/operate/nodes.md for the states."),
	))}
}

// clusterLine summarizes the cluster on the overview of one node.
func clusterLine(t *admin.ClusterTotals) node {
	if t == nil {
		return nil
	}

	differs := t.Comparison != nil && len(t.Comparison.Differences) > 0
	needsAttention := t.Unhealthy+t.Dead+len(t.Omitted) > 0 || t.Error != "" || differs
	return el(either(needsAttention, "p#cluster.banner.look", "p#cluster.banner.well"),
		"The cluster has ", el("a", href(nodesPath), t.Summary()), ". In total: ", termtext.Plural(t.Clients, "client"), " online, ",
		rate(t.Rates.Received), " messages per second in, ", rate(t.Rates.Sent), " out.", omittedNodes(t),
		when(differs, " ", el("a", href(nodesPath+"#differences"), "Settings differ between the nodes"), "."),
		when(t.Error != "", " ", capital(t.Error), "."), when(t.Nodes > 1, " The rest of this page describes only this node."))
}

func omittedNodes(t *admin.ClusterTotals) node {
	return when(len(t.Omitted) > 0, " The totals omit ", t.OmittedLabels(), ".")
}

func nodeRow(n *admin.Node) node {
	clients, in, out := group("–"), "–", "–"
	var started node
	if l := n.Load; l != nil && !n.Stale {
		clients = el("a", href("/clients", "node", n.ID), attr("aria-label", "Clients of "+n.Ref().Label()+": "+count(l.Clients)),
			count(l.Clients))
		in, out = rate(l.Rates.Received)+"/s", rate(l.Rates.Sent)+"/s"
	}
	if n.Started != nil {
		started = el("small", "started ", ago(*n.Started), " ago")
	}

	console := group(cmp.Or(n.ConsoleText(), "–"))
	if url := n.ReachableConsole(); url != "" && n.State != admin.NodeDead {
		console = el("a.name", attr("href", url), attr("rel", "noreferrer"), url)
	}
	return el("tr",
		cell("Node", el("span", el("b.name", cmp.Or(n.NodeName, n.ID)),
			when(n.NodeName != "", el("small", n.ID, when(n.Self, ", this node"))))),
		cell("State", nodeState(n)), numberCell("Clients", clients), numberCell("In", in), numberCell("Out", out),
		cell("Version", el("span", cmp.Or(n.Version, "–"), started)), cell("Console", console))
}

func nodeState(n *admin.Node) node {
	badge := el("span.state", n.State.Text())
	switch {
	case n.State == admin.NodeDead || n.State == admin.NodeImpaired:
		badge = el("span.state.ill", n.State.Text())
	case n.Health == admin.HealthOK:
		badge = el("span.state.online", "healthy")
	case n.Health != "":
		badge = el("span.state.ill", either(n.Health == admin.HealthWarning, "needs attention", "unavailable"))
	}

	var last node
	switch {
	case n.Stale && n.Load != nil:
		last = el("small", "Last report ", ago(*n.Announced), " ago, with ", termtext.Plural(n.Load.Clients, "client"))
	case n.Announced == nil && n.Seen != nil:
		last = el("small", "Last heartbeat ", ago(*n.Seen), " ago")
	}

	remark := either(n.State == admin.NodeTooOld, "upgrade it, or use its own console", n.Reason)
	return el("span", badge, when(!n.Self, sentence("small", remark)), last)
}

func nodeProblems(n *admin.Node) node {
	return when(len(n.Problems) > 0, el("section",
		el("h2", either(n.Stale, "Last known problems of ", "Problems of "), n.Ref().Label()),
		each(n.Problems, func(p *admin.Problem) node {
			return el("div.problem", el("b", capital(p.Text)),
				el("small", el("a", href("/docs/operate/troubleshooting.md#health-problems"), p.Name)), remedy("p", p.Hint))
		}),
		when(n.ProblemsOmitted > 0, el("p.faint", "The node's own console shows ", n.ProblemsOmitted, " more."))))
}
