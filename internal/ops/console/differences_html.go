package console

import "github.com/rocketmqtt/rocketmqtt/internal/ops/admin"

// differencesSection shows the settings on which the nodes disagree. It is empty on a standalone
// broker.
func differencesSection(c *admin.Comparison) node {
	if c == nil {
		return nil
	}
	return el("section#differences", el("h2", "Differences between the nodes"),
		either(len(c.Differences) > 0,
			table("table.list", headings("Key", "Values", "Noticed"), each(c.Differences, differenceRow)),
			remedy("p.empty", "The compared nodes agree. See docs/rocketmq/nodes.md for the settings that they compare.")),
		when(c.Note() != "", el("p.note", c.Note())))
}

func differenceRow(d *admin.Difference) node {
	return el("tr", cell("Key", el("b", d.Key)),
		cell("Values", el("div", each(d.Values, func(v *admin.SettingValue) node {
			return el("div", el("span.name", v.Text()), each(v.Nodes, func(n *admin.NodeRef) node { return el("small", n.Label()) }))
		}))),
		cell("Noticed", el("span", ago(d.Since)+" ago", when(d.Overdue, el("small.warn", "too long for a rollout")))))
}
