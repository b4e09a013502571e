package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// explainRoutes registers the route that diagnoses why a message does not arrive.
func (api *API) explainRoutes() {
	type query struct {
		Topic  string `query:"topic" doc:"The topic, without wildcards. If omitted, only the client is checked."`
		Client string `query:"client" doc:"The subscriber's client ID or, if no client has that ID, its user name. Without client and user, only the topic is checked."`
		User   string `query:"user" doc:"The subscriber's user name, in place of client. One client of this user is checked."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/explain",
		summary: "Explain step by step why messages on a topic do not reach a client",
		errors:  causes{invalid: "No parameter is set, both client and user are, or the topic is invalid.", unavailable: storeDown},
	}, func(ctx context.Context, in *query) (*admin.Explanation, error) {
		return api.admin.Cluster().Explain(ctx, in.Topic, in.Client, in.User)
	})
}
