package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type nothing struct{}

// nodeRoutes registers the routes that report on the node.
func (api *API) nodeRoutes() {
	route(api, operator.View, http.MethodGet, "/overview", "Get this node's health, problems, counts and rates",
		func(ctx context.Context, _ *nothing) (admin.Overview, error) {
			return guardOverview(ctx, api.admin.Overview()), nil
		})
	route(api, operator.View, http.MethodGet, "/nodes", "List the nodes that share the store",
		func(context.Context, *nothing) ([]admin.Node, error) {
			return api.admin.Nodes(), nil
		})
	route(api, operator.View, http.MethodGet, "/storage", "Get the state of the message store",
		func(context.Context, *nothing) (admin.Storage, error) {
			return api.admin.Storage(), nil
		})
	type queues struct {
		Topic string `query:"topic" doc:"A RocketMQ topic. If omitted, the queues of all topics are listed."`
		Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"1000" doc:"The maximum number of queues."`
	}
	route(api, operator.View, http.MethodGet, "/queues", "List the RocketMQ queues that this node reads, with their offsets",
		func(_ context.Context, in *queues) ([]admin.Queue, error) {
			return api.admin.Queues(in.Topic, in.Limit), nil
		})
	route(api, operator.View, http.MethodGet, "/config", "List the effective settings and their sources",
		func(context.Context, *nothing) ([]admin.Setting, error) {
			return api.admin.Settings(), nil
		})
	route(api, operator.View, http.MethodGet, "/groups", "List the shared subscription groups",
		func(context.Context, *nothing) ([]admin.Group, error) {
			return api.admin.Groups()
		})
	type span struct {
		Span string `query:"span" enum:"hour,day" default:"hour" doc:"The last hour at 10 s resolution, or the last day at one-minute resolution."`
	}
	route(api, operator.View, http.MethodGet, "/history", "Get time series for the last hour or day",
		func(_ context.Context, in *span) (admin.Series, error) {
			return api.admin.Series(in.Span == "day"), nil
		})
	type events struct {
		Client  string `query:"client" doc:"The client ID."`
		Address string `query:"address" doc:"An address prefix."`
		What    string `query:"what" doc:"A substring of the event's what field, such as refused."`
		Before  int64  `query:"before" minimum:"0" doc:"The value of next from the previous page."`
		Limit   int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The maximum number of events."`
		Fold    bool   `query:"fold" doc:"Merge all repeats of a disconnect or a refusal of one client into the newest event."`
	}
	route(api, operator.View, http.MethodGet, "/events", "List disconnects, refusals and operator actions, newest first",
		func(_ context.Context, in *events) (admin.EventPage, error) {
			return api.admin.Events(admin.EventQuery(*in)), nil
		})
	type topTopics struct {
		By    string `query:"by" enum:"messages,bytes" default:"messages" doc:"Whether to rank by messages or by payload bytes."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20" doc:"The maximum number of topics."`
	}
	route(api, operator.View, http.MethodGet, "/topics/top", "List the busiest topics of the topic tree",
		func(_ context.Context, in *topTopics) ([]admin.Loud, error) {
			return api.admin.TopTopics(in.By == "bytes", in.Limit), nil
		})
}
