package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) rewindRoutes() {
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/rewind",
		summary: "Move a session, a group, a bridge or a webhook to a point in time",
		errors: causes{
			invalid:     "The time is malformed or in the future.",
			notFound:    "There is no such persistent session, group, bridge or webhook.",
			conflict:    "The session has no subscription to move, its will is about to be published, or its client keeps reconnecting.",
			unavailable: storeDown,
		},
	}, func(ctx context.Context, in *request[admin.Rewind]) (admin.Rewound, error) {
		return api.admin.Rewind(ctx, &in.Body)
	})
}
