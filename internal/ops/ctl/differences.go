package ctl

import "github.com/rocketmqtt/rocketmqtt/internal/ops/admin"

// addDifferences adds the settings on which the nodes disagree. c may be nil.
func (d *details) addDifferences(c *admin.Comparison) {
	if c == nil {
		return
	}

	for _, difference := range c.Differences {
		d.addf("Setting differs", "%s, noticed %s ago", difference.Key, age(&difference.Since))
		for _, v := range difference.Values {
			var nodes []string
			for _, n := range v.Nodes {
				nodes = append(nodes, n.Label())
			}
			d.addf("  Value", "%s on %s", v.Text(), join(", ", nodes...))
		}
	}
	d.add("Settings check", c.Note())
}
