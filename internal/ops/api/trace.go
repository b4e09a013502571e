package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// FollowedBody is the request to start a trace.
type FollowedBody struct {
	Client  string `json:"client,omitempty" minLength:"1" maxLength:"65535" doc:"The client ID of a publisher or a subscriber."`
	Filter  string `json:"filter,omitempty" minLength:"1" maxLength:"65535" doc:"A topic filter."`
	Minutes int    `json:"minutes,omitempty" minimum:"1" maximum:"60" default:"10" doc:"The duration of the trace."`
}

// traceRoutes registers the routes for message tracing.
func (api *API) traceRoutes() {
	type list struct {
		AllNodesQuery
		Limit int `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The maximum number of messages."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/follow",
		summary: "List the traced messages, with a timestamp for each step",
	}, func(ctx context.Context, in *list) (admin.Following, error) {
		found, err := api.admin.Cluster().Traces(ctx, in.Node, in.Limit)
		setCoverage(ctx, found.Coverage)
		return found, err
	})
	type start struct {
		AllNodesQuery
		Body FollowedBody
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.Manage, method: http.MethodPost, path: "/follow",
		summary: "Trace the messages of a client or a topic for a few minutes",
		errors:  causes{invalid: "The rule is empty or invalid, or too many traces are active."},
	}, func(ctx context.Context, in *start) (admin.FollowRule, error) {
		rule, err := api.admin.Cluster().StartTrace(ctx, in.Node, in.Body.Client, in.Body.Filter, in.Body.Minutes)
		setCoverage(ctx, rule.Coverage)
		return rule, err
	})
	type end struct {
		AllNodesQuery
		Client string `query:"client" doc:"The client ID with which the trace was started, if any."`
		Filter string `query:"filter" doc:"The topic filter with which the trace was started, if any."`
	}
	type ended struct {
		Following []admin.FollowRule  `json:"following" doc:"The trace rules that are still active."`
		Coverage  *admin.NodeCoverage `json:"coverage,omitempty" doc:"The nodes that have stopped the trace. Absent on a standalone broker."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.Manage, method: http.MethodDelete, path: "/follow",
		summary: "Stop a trace",
		errors:  causes{invalid: "The filter has an unescaped plus sign as a level."},
	}, func(ctx context.Context, in *end) (ended, error) {
		rules, coverage, err := api.admin.Cluster().StopTrace(ctx, in.Node, in.Client, in.Filter)
		setCoverage(ctx, coverage)
		return ended{rules, coverage}, err
	})
}
