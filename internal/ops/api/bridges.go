package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) bridgeRoutes() {
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/bridges",
		summary: "List the bridges and webhooks with their state and lag",
	}, func(ctx context.Context, in *NodeQuery) ([]admin.Bridge, error) {
		all, coverage, err := api.admin.Cluster().Bridges(ctx, in.Node)
		setCoverage(ctx, coverage)
		return guardBridges(ctx, all), err
	})
	type selection struct {
		Name   string `query:"name" required:"true" doc:"The name of the bridge."`
		Filter string `query:"filter" doc:"Only messages whose local topic matches this filter."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/bridge/set-aside",
		summary: "Discard the messages that a bridge has set aside",
		errors: causes{
			invalid:     badFilter,
			notFound:    "This node has no such bridge, and no other node runs it.",
			conflict:    "The bridge is not running.",
			unavailable: "The node that runs the bridge did not answer.",
		},
	}, func(ctx context.Context, in *selection) (admin.BridgeDiscard, error) {
		return api.admin.Cluster().DiscardSetAside(ctx, in.Name, in.Filter)
	})
}
