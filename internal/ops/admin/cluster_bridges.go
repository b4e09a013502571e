package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var opBridges = remote[struct{}, []Bridge]{name: "bridges", right: operator.View, run: (*Admin).reportBridges}

func (a *Admin) reportBridges(ctx context.Context, _ struct{}) ([]Bridge, error) {
	all := a.localBridges()
	if operator.CallerOf(ctx).Via != "" {
		for i := range all {
			all[i].withholdContent()
		}
	}
	return all, nil
}

// withholdContent removes what must not leave the node. A response may quote a payload.
func (b *Bridge) withholdContent() {
	b.Response, b.ResponseWithheld = "", b.Response != ""
}

// IsStandby reports whether the entry is from a node that leaves the bridge to another one.
func (b *Bridge) IsStandby() bool { return b.State == "standby" }

// Bridges lists the bridges of the selected nodes, sorted by name. A bridge is described by the
// node that runs it. If that node is not covered, one standby entry names it.
func (c *Cluster) Bridges(ctx context.Context, selector string) ([]Bridge, *NodeCoverage, error) {
	answers, coverage, err := opBridges.gather(ctx, c, selector, struct{}{})
	if err != nil {
		return nil, nil, err
	}
	if c.IsStandalone() {
		return answers[0].value, nil, nil
	}

	all, listed := []Bridge{}, map[string]bool{}
	add := func(b Bridge, node member) {
		b.NodeID, b.NodeName = node.ID, node.Name
		all, listed[b.Name] = append(all, b), true
	}
	var standbys []Bridge
	for _, a := range answers {
		for _, b := range a.value {
			if b.IsStandby() {
				standbys = append(standbys, b)
			} else {
				add(b, a.node)
			}
		}
	}
	for _, b := range standbys {
		if !listed[b.Name] {
			runner, _ := c.ownerOf(b.Session)
			add(b, runner)
		}
	}

	slices.SortStableFunc(all, func(a, b Bridge) int { return cmp.Compare(a.Name, b.Name) })
	return all, coverage, nil
}

type discardRequest struct {
	Bridge string `json:"bridge"`
	Filter string `json:"filter,omitempty"`
}

var opDiscardSetAside = remote[discardRequest, BridgeDiscard]{
	name: "bridge.discard", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, r discardRequest) (BridgeDiscard, error) {
		return a.discardLocally(ctx, r.Bridge, r.Filter)
	},
}

// DiscardSetAside discards the messages that a bridge has set aside, on the node that runs it.
// filter may be empty.
func (c *Cluster) DiscardSetAside(ctx context.Context, name, filter string) (BridgeDiscard, error) {
	runner, isElsewhere := c.ownerOf(store.ConsumerPrefix + name)
	if !isElsewhere {
		return c.local.discardLocally(ctx, name, filter)
	}

	done, err := opDiscardSetAside.askOne(ctx, c, runner, discardRequest{name, filter})
	c.local.auditDiscard(ctx, name, filter, done, err)
	return done, err
}
