package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) retireRoutes() {
	type request struct{ Body admin.Retire }
	route(api, operator.Manage, http.MethodPost, "/retire", "Retire a RocketMQ broker, which rules out a rollback to version 0.4",
		func(ctx context.Context, in *request) (admin.Retirement, error) {
			return api.admin.Retire(ctx, &in.Body)
		})
}
