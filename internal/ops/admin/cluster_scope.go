package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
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
	if c.IsStandalone() {
		return nil
	}

	all := c.Selectable()
	coverage := &NodeCoverage{Complete: len(all) == 1, Nodes: all[:1]}
	if !coverage.Complete {
		coverage.Note = fmt.Sprintf("This covers only %s. The cluster has %s; use a node's own console, whose URL is in the list of nodes.",
			all[0].Label(), plural(len(all)-1, "other node"))
	}
	return coverage
}

// maxListBytes leaves a quarter of an answer for what surrounds a list.
const maxListBytes = 768 << 10

// countFitting returns how many of the first items fit into the answer to a request. There is no
// limit unless the request comes from another node.
func countFitting[T any](ctx context.Context, items []T) int {
	if operator.CallerOf(ctx).Via == "" {
		return len(items)
	}

	size := 0
	for i := range items {
		text, _ := json.Marshal(&items[i]) // an error recurs when the answer is encoded
		size += len(text) + len(",")
		if size > maxListBytes {
			return i
		}
	}
	return len(items)
}
