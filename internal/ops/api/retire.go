package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) retireRoutes() {
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/retire",
		summary: "Retire a RocketMQ broker, which rules out a rollback to version 0.4",
		timeout: actionTimeout,
		errors: causes{
			invalid:     "The node does not run on RocketMQ.",
			notFound:    "The name servers list no such broker.",
			conflict:    "An old node is running, this node keeps no retained messages, or the target is missing or unsuitable.",
			unavailable: "A broker or a node did not answer.",
		},
	}, func(ctx context.Context, in *request[admin.Retire]) (admin.Retirement, error) {
		return api.admin.Retire(ctx, &in.Body)
	})
}
