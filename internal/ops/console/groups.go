package console

import (
	"net/http"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type groupsPage struct {
	Groups      []admin.Group
	Name        string // if set, only this group is shown, with all its listed members
	After, Next string
	Nodes       nodeChoice
	Coverage    *admin.NodeCoverage
	Incomplete  bool // the node may have more groups than it lists
}

func (c *Console) groups(r *http.Request) (page, error) {
	nodes := c.chooseNodes(r)
	all, coverage, err := c.Admin.Cluster().Groups(r.Context(), nodes.Selected)
	q := r.URL.Query()
	p := &groupsPage{Name: q.Get("name"), After: q.Get("after"), Nodes: nodes, Coverage: coverage}
	p.Incomplete = len(all) == admin.MaxPageSize
	p.Groups = slices.DeleteFunc(all, func(g admin.Group) bool { return g.Name <= p.After || (p.Name != "" && g.Name != p.Name) })
	if len(p.Groups) > pageRows {
		p.Groups, p.Next = p.Groups[:pageRows], p.Groups[pageRows-1].Name
	}
	return p, err
}

func (p *groupsPage) isPartial() bool { return p.Coverage != nil && !p.Coverage.Complete }

func (p *groupsPage) render(isOperator bool) content {
	var footer node
	switch {
	case len(p.Groups) > 0:
		footer = when(p.isPartial(),
			el("p.note", "For the nodes that are not covered, only the members with a persistent session are counted."))
	case p.Name != "":
		footer = empty("The group ", el("span.name", p.Name), " was not found.")
	case p.After != "":
		footer = empty("No more groups.")
	default:
		footer = remedy("p.card.empty", "There are no groups. Clients that subscribe to $share/NAME/FILTER form a group, "+
			"and share its messages; see docs/guides/shared-subscriptions.md.")
	}
	return content{title: "Groups", menu: "/groups", body: group(
		el("h1", "Shared subscription groups"), p.Nodes.form("/groups"),
		el("div#live-groups", live(), coverageNotice(p.Coverage),
			each(p.Groups, func(g *admin.Group) node { return p.section(g, isOperator) }), footer,
			when(p.Incomplete, el("p.note", "Only the first ", count(admin.MaxPageSize), " groups are listed.")),
			pageLinks(p.After, p.Nodes.address("/groups"), p.Next, p.Nodes.address("/groups", "after", p.Next), "Next page")),
	)}
}

func (p *groupsPage) section(g *admin.Group, isOperator bool) node {
	members := g.MembersByLoad()
	if p.Name == "" {
		members = members[:min(len(members), fewRows)]
	}
	return el("section.group",
		el("div.head", el("h2.name", g.Name), when(g.Ordered, el("span.tag", "ordered")),
			when(isOperator, el("div.actions", rewindLink("group", g.Name)))),
		el("p.faint", termtext.Plural(g.Count, "member"), ", ", count(g.Connected), " connected, ", count(g.Pending), " unacknowledged, ",
			groupLag(g), "."),
		when(g.LagIncomplete, el("p.note", "This node is still counting the group's messages, or cannot read a part of the log.")),
		when(len(g.Nodes) > 1, table("table.list.inline.nodes",
			group(headings("Node"), numberHeadings("Members", "Unacknowledged", "Records behind")), each(g.Nodes, groupNodeRow))),
		when(len(members) > 0, table("table.list.inline", group(headings("Member", "State"), numberHeadings("Unacknowledged")),
			each(members, func(id *string) node { return p.memberRow(g, *id) }))),
		when(len(members) < g.Count, el("p.note", "These are the ", len(members), " members with the most unacknowledged messages. ",
			either(p.Name == "", el("a", href(p.Nodes.address("/groups", "name", g.Name)), "Show more"),
				el("a", href("/clients", "subscription", g.Name), "List all members")))))
}

// groupLag stresses a lag unless all of its messages are with connected members.
func groupLag(g *admin.Group) node {
	if g.Lag == 0 {
		return group(either(g.LagIncomplete, "an unknown lag", "no lag"))
	}
	text := group("a lag of ", when(g.LagIncomplete, "at least "), count(g.Lag), either(g.Lag == 1, " message", " messages"))
	return either(g.Connected == 0 || g.Lag > int64(g.Pending), el("b.warn", text), text)
}

func groupNodeRow(n *admin.GroupNode) node {
	return el("tr", el("td.who", n.Label()), numberCell("Members", count(n.Count)),
		numberCell("Unacknowledged", count(n.Pending)), numberCell("Records behind", count(n.Lag)))
}

func (p *groupsPage) memberRow(g *admin.Group, id string) node {
	var at admin.NodeRef
	for _, n := range g.Nodes {
		if slices.Contains(n.Members, id) {
			at = n.NodeRef
		}
	}

	n, isOnline := g.Unacknowledged[id]
	absent := el("span.state", either(p.isPartial(), "offline or on a node that is not covered", "offline"))
	return el("tr", el("td.who", clientLink(id)), el("td", either(isOnline, onlineAt(at, ""), absent)),
		numberCell("Unacknowledged", when(isOnline, count(n))))
}
