package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) bridgeRoutes() {
	route(api, operator.View, http.MethodGet, "/bridges", "List this node's bridges and webhooks with their state and lag",
		func(ctx context.Context, _ *nothing) ([]admin.Bridge, error) {
			return guardBridges(ctx, api.admin.Bridges()), nil
		})
	type selection struct {
		Name   string `query:"name" required:"true" doc:"The name of the bridge."`
		Filter string `query:"filter" doc:"Only messages whose local topic matches this filter."`
	}
	route(api, operator.Manage, http.MethodDelete, "/bridge/set-aside", "Discard the messages that a bridge has set aside",
		func(ctx context.Context, in *selection) (admin.BridgeDiscard, error) {
			return api.admin.DiscardSetAside(ctx, in.Name, in.Filter)
		})
}
