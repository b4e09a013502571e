package admin

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

var opGroups = remote[struct{}, groupParts]{name: "groups", right: operator.View, run: (*Admin).reportGroups}

// reportGroups lists fewer members if the answer would be too large for another node.
func (a *Admin) reportGroups(ctx context.Context, _ struct{}) (groupParts, error) {
	stored, err := a.storedMembers()
	if err != nil {
		return groupParts{}, err
	}

	parts := a.groupParts(stored)
	for operator.CallerOf(ctx).Via != "" && parts.MaxMembers > 0 && jsonSize(parts) > maxAnsweredListBytes {
		parts.limitMembers(parts.MaxMembers/2, stored)
	}
	return parts, nil
}

// Groups returns up to MaxPageSize shared subscription groups, sorted by name. It covers the store
// and the selected nodes.
func (c *Cluster) Groups(ctx context.Context, selector string) ([]Group, *NodeCoverage, error) {
	answers, coverage, err := opGroups.gather(ctx, c, selector, struct{}{})
	if err != nil {
		return nil, nil, err
	}
	stored, err := c.local.storedMembers()
	if err != nil {
		return nil, nil, err
	}

	all := mergeGroups(stored, answers)
	if err := c.groups.describe(ctx, all, coverage == nil || coverage.Complete); err != nil {
		return nil, nil, storeError(err)
	}
	return all, coverage, nil
}
