package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Selectable returns the nodes that a selector can name, beginning with this one.
func (c *Cluster) Selectable() []NodeRef {
	var all []NodeRef
	for _, m := range c.members() {
		all = append(all, m.NodeRef)
	}
	return all
}

// LocalCoverage describes a result that a node has only for itself, and does not pass to another
// node. It is nil on a standalone broker.
func (c *Cluster) LocalCoverage() *NodeCoverage {
	all := c.members()
	return c.coverOne(all[0].NodeRef, len(all), "use a node's own console, whose URL is in the list of nodes")
}

// coverOne describes a result for one of total nodes. remedy says how to get it for another one.
func (c *Cluster) coverOne(node NodeRef, total int, remedy string) *NodeCoverage {
	if c.IsStandalone() {
		return nil
	}

	coverage := &NodeCoverage{Complete: true, Nodes: []NodeRef{node}}
	if total > 1 {
		coverage.addGap("This covers only %s. The cluster has %s; %s.", node.Label(), plural(total-1, "other node"), remedy)
	}
	return coverage
}

// addGap marks the result as incomplete, with sentences that say what it lacks.
func (c *NodeCoverage) addGap(format string, args ...any) {
	c.Complete, c.Note = false, strings.TrimSpace(c.Note+" "+fmt.Sprintf(format, args...))
}

// askSelected runs the operation on the one node that a selector names.
func (op remote[In, Out]) askSelected(ctx context.Context, c *Cluster, selector string, in In) (out Out, _ *NodeCoverage, _ error) {
	all := c.members()
	chosen, err := choose(all, selector)
	if err != nil {
		return out, nil, err
	}
	if len(chosen) > 1 {
		return out, nil, &Error{
			Kind: Invalid, Title: "this describes one node at a time",
			Detail: fmt.Sprintf("%.100q selects %d nodes", selector, len(chosen)),
			Hint:   "select one by its ID; rocketmqtt nodes lists the nodes",
		}
	}

	out, err = op.askOne(ctx, c, chosen[0], in)
	if err != nil {
		return out, nil, err
	}
	return out, c.coverOne(chosen[0].NodeRef, len(all), "select one by its name or ID"), nil
}

// auditMissing takes the result of remote.gather for an action, and records the nodes that did not
// confirm it. The nodes that ran it have written their own records.
func (c *Cluster) auditMissing(ctx context.Context, action, text string, coverage *NodeCoverage, err error) {
	if _, silent := errors.AsType[*noAnswerError](err); silent {
		c.local.audit(ctx, action, about(text), err)
	} else if coverage != nil && len(coverage.Missing) > 0 {
		c.local.audit(ctx, action, about(text), errors.New(coverage.Note))
	}
}
