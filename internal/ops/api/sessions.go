package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// SessionsBody is the request to delete selected sessions.
type SessionsBody struct {
	Sessions []admin.SelectedSession `json:"sessions" maxItems:"1000" doc:"Sessions from one page of GET /sessions, unchanged."`
	Next     string                  `json:"next,omitempty" doc:"Ignored, so that the whole page can be sent."`
}

// sessionRoutes registers the routes that delete many sessions.
func (api *API) sessionRoutes() {
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/sessions",
		summary:  "Select the persistent sessions to delete, without those of bridges and webhooks",
		notEmpty: []string{"search", "user", "subscription", "offline"},
		errors:   causes{invalid: badFilter, unavailable: storeDown},
	}, func(_ context.Context, in *admin.SessionQuery) (*admin.SessionSelection, error) {
		return api.admin.SelectSessions(in)
	})
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/sessions/delete",
		summary: "Delete selected sessions, except for those that have changed since",
		timeout: actionTimeout,
		errors:  causes{unavailable: storeDown + " Some of the sessions may have been deleted."},
	}, func(ctx context.Context, in *request[SessionsBody]) (admin.SessionDeletion, error) {
		return api.admin.Cluster().DeleteSessions(ctx, in.Body.Sessions)
	})
}
