package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) rewindRoutes() {
	type request struct{ Body admin.Rewind }
	route(api, operator.Manage, http.MethodPost, "/rewind", "Move a session, a group, a bridge or a webhook to a point in time",
		func(ctx context.Context, in *request) (admin.Rewound, error) {
			return api.admin.Rewind(ctx, &in.Body)
		})
}
