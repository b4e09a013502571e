package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func (api *API) eventRoutes() {
	type events struct {
		NodeQuery
		Client  string `query:"client" doc:"The client ID."`
		Address string `query:"address" doc:"An address prefix."`
		What    string `query:"what" doc:"A substring of the event's what field, such as refused."`
		Before  int64  `query:"before" minimum:"0" doc:"The value of next from the previous page."`
		Older   string `query:"older" doc:"The value of older from the previous page. Keep the other parameters."`
		Newer   string `query:"newer" doc:"The value of newer from the previous response. Keep the other parameters."`
		Limit   int    `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"The maximum number of events."`
		Fold    bool   `query:"fold" doc:"Merge all repeats of a disconnect or a refusal of one client into the newest event."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/events",
		summary: "List disconnects, refusals and operator actions, newest first",
		errors:  causes{invalid: "A cursor is invalid, or does not suit the other parameters."},
	}, func(ctx context.Context, in *events) (admin.EventPage, error) {
		q := admin.EventQuery{Client: in.Client, Address: in.Address, What: in.What, Before: in.Before, Limit: in.Limit, Fold: in.Fold}
		p, err := api.admin.Cluster().Events(ctx, admin.ClusterEventQuery{EventQuery: q, Node: in.Node, Older: in.Older, Newer: in.Newer})
		setCoverage(ctx, p.Coverage)
		return p, err
	})
}
