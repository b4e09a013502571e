package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// explanations are those of why a message does not arrive.
func (api *API) explanations() {
	type way struct {
		Topic  string `query:"topic" doc:"Topic of the messages, without wildcards. Without it only the client is looked at."`
		Client string `query:"client" doc:"Client id of the receiver. Without it only the topic is looked at."`
	}
	route(api, operator.See, http.MethodGet, "/explain", "Why messages of a topic do not reach a client: each step, and the first that stops them", func(_ context.Context, in *way) (*admin.Explanation, error) {
		return api.admin.Explain(in.Topic, in.Client)
	})
}
