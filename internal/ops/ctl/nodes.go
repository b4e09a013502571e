package ctl

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Nodes holds the nodes commands.
type Nodes struct {
	List  nodesList  `cmd:"" default:"withargs" aliases:"ls" help:"List the nodes that share the store (the default)."`
	Drain nodesDrain `cmd:"" help:"Move devices off a node, to even out the cluster or to take the node out of service."`
}

type nodesList struct{}

// Execute implements Command.
func (*nodesList) Execute(ctx context.Context, e *Env) error {
	var all []object[admin.Node]
	if err := e.API.Get(ctx, "/nodes", nil, &all); err != nil {
		return err
	}
	// A standalone broker and a node of version 0.5 report no state.
	if e.JSON || len(all) == 0 || all[0].value.State == "" {
		return view[admin.Node]{"NODE SELF LAST-SEEN", func(n *admin.Node) []string {
			return []string{n.Name + when(n.ID != "", " ("+n.ID+")"), yesNo(n.Self), timestamp(n.Seen)}
		}, "No nodes."}.printAll(e, all)
	}

	var nodes []admin.Node
	for i := range all {
		nodes = append(nodes, all[i].value)
	}
	return e.printCluster(nodes, nil)
}

// printCluster prints a table of the nodes, followed by the totals and what is wrong with each
// node. It omits the problems of the answering node that were already shown. Behind a load
// balancer, an earlier request may have gone to another node.
func (e *Env) printCluster(nodes []admin.Node, shown []admin.Problem) error {
	totals := admin.TotalsOf(nodes)
	var d details
	d.add("Cluster", totals.Summary())
	d.addf("Total", "%s with %s; messages in %s/s, out %s/s", termtext.Plural(totals.Clients, "client"),
		termtext.Plural(totals.Subscriptions, "subscription"), perSecond(totals.Rates.Received), perSecond(totals.Rates.Sent))
	d.add("Not counted", totals.OmittedLabels())
	d.addDifferences(totals.Comparison)

	explained := map[string]bool{}
	var t table
	t.add("NODE", "SELF", "STATE", "HEALTH", "CLIENTS", "IN/s", "OUT/s", "VERSION", "UPTIME", "LAST-SEEN", "CONSOLE")
	for i := range nodes {
		n := &nodes[i]
		t.add(nodeCells(n)...)
		d.add("Note", when(n.Reason != "" && n.State != admin.NodeTooOld, n.Ref().Label()+": "+n.Reason))
		d.add("Draining", when(n.Drain != nil, n.Ref().Label()+": "+n.Drain.Text()))
		if n.Stale && n.Load != nil {
			d.addf("  Last report", "%s ago, with %s", age(n.Announced), termtext.Plural(n.Load.Clients, "client"))
		}
		if !n.Self || !slices.EqualFunc(n.Problems, shown, func(a, b admin.Problem) bool { return a.Name == b.Name }) {
			d.addNodeProblems(n, explained)
		}
	}
	if slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.State == admin.NodeTooOld }) {
		d.add("Note", "upgrade the nodes that are too old, or select one with --console; rocketmqtt nodes shows its ID there")
	}

	if err := e.write(t.flush() + "\n"); err != nil {
		return err
	}
	return e.describe(nodes, d)
}

func nodeCells(n *admin.Node) []string {
	var clients, in, out, uptime string
	if l := n.Load; l != nil && !n.Stale {
		clients, in, out, uptime = number(l.Clients), perSecond(l.Rates.Received), perSecond(l.Rates.Sent), age(n.Started)
	}
	health := map[string]string{admin.HealthOK: "healthy", admin.HealthWarning: "degraded", admin.HealthCritical: "failing"}[n.Health]
	return []string{
		n.Ref().Label(), yesNo(n.Self), n.State.Text(), health, clients, in, out, n.Version, uptime, age(n.Seen), n.ConsoleText(),
	}
}

// addNodeProblems gives the text and the remedy of each problem once, because many problems affect
// all nodes. It records them in explained.
func (d *details) addNodeProblems(n *admin.Node, explained map[string]bool) {
	label := "Problem on"
	if n.Stale {
		label = "Past problem on"
	}
	for _, p := range n.Problems {
		key := p.Name + p.Text + p.Hint
		if explained[key] {
			d.addf(label, "%s: %s, as above", n.Ref().Label(), p.Name)
			continue
		}

		explained[key] = true
		d.add(label, join(": ", n.Ref().Label(), p.Name, p.Text))
		d.add("  Remedy", p.Hint)
	}
	d.add(label, when(n.ProblemsOmitted > 0, fmt.Sprintf("%s: %d more; run rocketmqtt status there", n.Ref().Label(), n.ProblemsOmitted)))
}
