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
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/overview",
		summary: "Get this node's health, problems, counts and rates, and the totals of its cluster",
	}, func(ctx context.Context, _ *nothing) (admin.Overview, error) {
		overview, _ := api.admin.Cluster().Overview()
		return guardOverview(ctx, overview), nil
	})
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/nodes",
		summary: "List the nodes that share the store",
	}, func(context.Context, *nothing) ([]admin.Node, error) {
		return api.admin.Cluster().Nodes(), nil
	})
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/storage",
		summary: "Get the state of the message store",
		errors:  causes{invalid: severalNodes},
	}, func(ctx context.Context, in *OneNodeQuery) (admin.Storage, error) {
		found, err := api.admin.Cluster().Storage(ctx, in.Node)
		setCoverage(ctx, found.Coverage)
		return found, err
	})
	type queues struct {
		OneNodeQuery
		Topic string `query:"topic" doc:"A RocketMQ topic. If omitted, the queues of all topics are listed."`
		Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"1000" doc:"The maximum number of queues."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/queues",
		summary: "List the RocketMQ queues that a node reads, with their offsets",
		errors:  causes{invalid: "The topic is an unescaped plus sign. " + severalNodes},
	}, func(ctx context.Context, in *queues) ([]admin.Queue, error) {
		found, coverage, err := api.admin.Cluster().Queues(ctx, in.Node, in.Topic, in.Limit)
		setCoverage(ctx, coverage)
		return found, err
	})
	route(api, operation{
		scope: thisNode,
		right: operator.View, method: http.MethodGet, path: "/config",
		summary: "List the effective settings and their sources",
	}, func(context.Context, *nothing) ([]admin.Setting, error) {
		return api.admin.Settings(), nil
	})
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/groups",
		summary: "List the shared subscription groups",
		errors:  causes{unavailable: storeDown},
	}, func(ctx context.Context, in *NodeQuery) ([]admin.Group, error) {
		all, coverage, err := api.admin.Cluster().Groups(ctx, in.Node)
		setCoverage(ctx, coverage)
		return all, err
	})
}

// statisticsRoutes registers the routes that report on the traffic of a node.
func (api *API) statisticsRoutes() {
	type span struct {
		OneNodeQuery
		Span string `query:"span" enum:"hour,day" default:"hour" doc:"The last hour at 10 s resolution, or the last day at one-minute resolution."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/history",
		summary: "Get time series for the last hour or day",
		errors:  causes{invalid: severalNodes},
	}, func(ctx context.Context, in *span) (admin.Series, error) {
		found, err := api.admin.Cluster().Series(ctx, in.Node, in.Span == "day")
		setCoverage(ctx, found.Coverage)
		return found, err
	})
	type topTopics struct {
		OneNodeQuery
		By    string `query:"by" enum:"messages,bytes" default:"messages" doc:"Whether to rank by messages or by payload bytes."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20" doc:"The maximum number of topics."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/topics/top",
		summary: "List the busiest topics of the topic tree",
		errors:  causes{invalid: severalNodes},
	}, func(ctx context.Context, in *topTopics) ([]admin.Loud, error) {
		found, coverage, err := api.admin.Cluster().TopTopics(ctx, in.Node, in.By == "bytes", in.Limit)
		setCoverage(ctx, coverage)
		return found, err
	})
}
