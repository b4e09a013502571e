package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) bridgeRoutes() {
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/bridges",
		summary: "List this node's bridges and webhooks with their state and lag",
	}, func(ctx context.Context, _ *nothing) ([]admin.Bridge, error) {
		return guardBridges(ctx, api.admin.Bridges()), nil
	})
	type selection struct {
		Name   string `query:"name" required:"true" doc:"The name of the bridge."`
		Filter string `query:"filter" doc:"Only messages whose local topic matches this filter."`
	}
	route(api, operation{
		scope: thisNode,
		right: operator.Manage, method: http.MethodDelete, path: "/bridge/set-aside",
		summary: "Discard the messages that a bridge has set aside",
		errors: causes{
			invalid:  badFilter,
			notFound: "This node has no such bridge.",
			conflict: "This node is not running the bridge.",
		},
	}, func(ctx context.Context, in *selection) (admin.BridgeDiscard, error) {
		return api.admin.DiscardSetAside(ctx, in.Name, in.Filter)
	})
}
