package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) bridgeRoutes() {
	route(api, operator.View, http.MethodGet, "/bridges", "List this node's outgoing bridges with their state and lag",
		func(context.Context, *nothing) ([]admin.Bridge, error) {
			return api.admin.Bridges(), nil
		})
}
