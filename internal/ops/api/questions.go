package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type nothing struct{}

// questions are those about the node.
func (api *API) questions() {
	route(api, operator.See, http.MethodGet, "/overview", "How this node is: problems with what to do, figures, rates", func(context.Context, *nothing) (admin.Overview, error) {
		return api.admin.Overview(), nil
	})
	route(api, operator.See, http.MethodGet, "/nodes", "The nodes that share the store", func(context.Context, *nothing) ([]admin.Node, error) {
		return api.admin.Nodes(), nil
	})
	route(api, operator.See, http.MethodGet, "/storage", "Where messages are kept, and how that is", func(context.Context, *nothing) (admin.Storage, error) {
		return api.admin.Storage(), nil
	})
	type queues struct {
		Topic string `query:"topic" doc:"Topic of RocketMQ; all, when it is missing."`
		Limit int    `query:"limit" minimum:"1" maximum:"10000" default:"1000"`
	}
	route(api, operator.See, http.MethodGet, "/queues", "Queues of RocketMQ that this node reads, and how far", func(_ context.Context, in *queues) ([]admin.Queue, error) {
		return api.admin.Queues(in.Topic, in.Limit), nil
	})
	route(api, operator.See, http.MethodGet, "/config", "The settings that are in effect, and where they come from", func(context.Context, *nothing) ([]admin.Setting, error) {
		return api.admin.Settings(), nil
	})
	route(api, operator.See, http.MethodGet, "/groups", "Shared subscriptions", func(context.Context, *nothing) ([]admin.Group, error) {
		return api.admin.Groups()
	})
	type span struct {
		Span string `query:"span" enum:"hour,day" default:"hour" doc:"The last hour in steps of 10 s, or the last day in steps of a minute."`
	}
	route(api, operator.See, http.MethodGet, "/history", "How it was: series of figures", func(_ context.Context, in *span) (admin.Series, error) {
		return api.admin.Series(in.Span == "day"), nil
	})
	type events struct {
		Client  string `query:"client" doc:"Client id."`
		Address string `query:"address" doc:"The beginning of an address."`
		What    string `query:"what" doc:"A part of what happened, such as refused."`
		Before  int64  `query:"before" minimum:"0" doc:"What next of the page before said."`
		Limit   int    `query:"limit" minimum:"1" maximum:"1000" default:"50"`
	}
	route(api, operator.See, http.MethodGet, "/events", "Why clients left or were refused, and what operators did, the newest first", func(_ context.Context, in *events) (admin.EventPage, error) {
		return api.admin.Events(admin.EventQuery(*in)), nil
	})
	type loud struct {
		By    string `query:"by" enum:"messages,bytes" default:"messages"`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20"`
	}
	route(api, operator.See, http.MethodGet, "/topics/top", "The topics that clients of this node publish most to", func(_ context.Context, in *loud) ([]admin.Loud, error) {
		return api.admin.Loudest(in.By == "bytes", in.Limit), nil
	})
}
