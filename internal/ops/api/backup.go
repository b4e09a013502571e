package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

func (api *API) backupRoutes() {
	streamRoute(api, operation{
		scope: thisNode,
		right: operator.Manage, method: http.MethodGet, path: "/backup", produces: "application/x-tar",
		summary: "Download a consistent archive of a standalone node's data directory, including the password hashes of its users",
		errors:  causes{invalid: "The node runs on RocketMQ, so it has no data of its own."},
	}, func(ctx context.Context, _ *nothing, s *stream) error {
		return api.admin.Backup(ctx, s)
	})
}
