package admin

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

type topQuery struct {
	By    string `json:"by"`
	Limit int    `json:"limit"`
}

var opTop = remote[topQuery, []Busy]{
	name: "top", right: operator.View,
	run: func(a *Admin, _ context.Context, q topQuery) ([]Busy, error) { return a.localTop(q.By, q.Limit), nil },
}

// Top returns up to limit of the clients of the selected nodes that rank highest in the given
// order.
func (c *Cluster) Top(ctx context.Context, selector, by string, limit int) ([]Busy, *NodeCoverage, error) {
	answers, coverage, err := opTop.gather(ctx, c, selector, topQuery{by, limit})
	if err != nil {
		return nil, nil, err
	}
	if c.IsStandalone() {
		return answers[0].value, nil, nil
	}

	var all []Busy
	for _, a := range answers {
		for _, b := range a.value {
			b.NodeID, b.NodeName = a.node.ID, a.node.Name
			all = append(all, b)
		}
	}

	// A node reuses its scan for a second, so it may still report a client that has moved.
	seen := map[string]bool{}
	all = slices.DeleteFunc(busiest(all, by, len(all)), func(b Busy) bool {
		isRepeat := seen[b.ID]
		seen[b.ID] = true
		return isRepeat
	})
	return all[:min(len(all), max(limit, 0))], coverage, nil
}
