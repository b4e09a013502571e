package ctl

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Bridges holds the bridges commands.
type Bridges struct {
	List    bridgesList    `cmd:"" default:"withargs" aliases:"ls" help:"List the bridges and webhooks (the default)."`
	Discard bridgesDiscard `cmd:"" help:"Discard the messages that a bridge has set aside."`
}

type bridgesList struct{ nodesFlag }

// Help returns the text that is printed after the usage line.
func (*bridgesList) Help() string {
	return "In a cluster, NODE is the node that runs the bridge. The state is standby if that node was not selected or did not answer."
}

// Execute implements Command.
func (c *bridgesList) Execute(ctx context.Context, e *Env) error {
	list := view[admin.Bridge]{"BRIDGE STATE FOR ADDRESS LAG SENT RECEIVED DROPPED ERROR", func(b *admin.Bridge) []string {
		problem := join(": ", b.Error, b.Response, when(b.ResponseWithheld, "only that node shows the response"))
		if len(b.OldestSetAside) > 0 {
			m := &b.OldestSetAside[0]
			problem += when(problem != "", "; ") +
				fmt.Sprintf("%s set aside, the first on %q: %s", termtext.Plural(b.SetAside, "message"), m.Topic, m.Reason)
		}
		state := b.State + when(b.Lagging, ",lagging") + when(b.Rate > 0, ",throttled") + when(b.Fallback != "", ",mqtt-3.1.1")
		return []string{
			b.Name, state, age(&b.Since), b.Address,
			number(b.Lag), number(b.Sent), number(b.Received), number(b.Dropped), problem,
		}
	}, "No bridges are configured."}
	list = list.withNodes(func(b *admin.Bridge) string { return nodeLabel(b.NodeID, b.NodeName) })
	return list.printArray(ctx, e, "/bridges", params("node", c.selector(e)))
}

type bridgesDiscard struct {
	confirmation
	Name   string `arg:"" help:"Name of the bridge."`
	Filter string `arg:"" optional:"" help:"Only messages whose local topic matches this filter."`
}

// Execute implements Command.
func (c *bridgesDiscard) Execute(ctx context.Context, e *Env) error {
	if err := c.confirm(ctx, e, fmt.Sprintf("discard the messages that bridge %q has set aside", c.Name)); err != nil {
		return err
	}
	var done object[admin.BridgeDiscard]
	if err := e.API.Delete(ctx, "/bridge/set-aside", params("name", c.Name, "filter", c.Filter), &done); err != nil {
		return err
	}
	return e.report(done, "discarded %s", termtext.Plural(done.value.Discarded, "message"))
}
