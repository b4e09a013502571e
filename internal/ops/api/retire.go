package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) retireRoutes() {
	type request struct{ Body admin.Retire }
	route(api, operator.Manage, http.MethodPost, "/retire", "Retire a RocketMQ broker, which rules out a rollback to version 0.4",
		func(ctx context.Context, in *request) (admin.Retirement, error) {
			status, err := api.admin.Retire(ctx, &in.Body)
			outcome := cmp.Or(status.State, "failed")
			if in.Body.IgnoreScheduled {
				outcome += ", ignoring scheduled messages"
			}
			api.audit(ctx, "retire broker", fmt.Sprintf("%q to %q: %s", in.Body.Broker, in.Body.To, outcome), err)
			return status, err
		})
}
