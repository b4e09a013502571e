package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// DelayedParameters select delayed messages. The type is exported because huma ignores the fields
// of an unexported embedded type.
type DelayedParameters struct {
	Filter string `query:"filter" doc:"A topic filter for the topic that the message will be published to, without the $delayed prefix."`
	Client string `query:"client" doc:"The client ID of the publisher."`
}

type delayedCount struct {
	Count int `json:"count" doc:"The number of pending messages that match."`
}

// delayedRoutes registers the routes of delayed messages.
func (api *API) delayedRoutes() {
	type list struct {
		DelayedParameters
		After string `query:"after" doc:"The value of next from the previous page."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"The maximum number of messages."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/delayed",
		summary: "List the pending delayed messages of all nodes; only operators see payloads",
		errors:  causes{invalid: badPage, unavailable: storeDown},
	}, func(ctx context.Context, in *list) (*admin.DelayedPage, error) {
		page, err := api.admin.Delayed(admin.DelayedSelector(in.DelayedParameters), in.After, in.Limit)
		if err != nil {
			return nil, err
		}
		messages := make([]*admin.Seen, len(page.Messages))
		for i := range messages {
			messages[i] = &page.Messages[i].Message
		}
		GuardContent(ctx, api.throttledLog, "delayed messages "+in.Filter, messages...)
		return page, nil
	})
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/delayed/count",
		summary: "Count the pending delayed messages",
		errors:  causes{invalid: badFilter, unavailable: storeDown},
	}, func(ctx context.Context, in *DelayedParameters) (delayedCount, error) {
		n, err := api.admin.CountDelayed(ctx, admin.DelayedSelector(*in))
		return delayedCount{n}, err
	})
	type one struct {
		ID string `query:"id" required:"true" minLength:"1" doc:"The id of a listed message."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/delayed/message",
		summary: "Show one pending delayed message; only operators see its payload",
		errors:  causes{notFound: noDelayed, unavailable: storeDown},
	}, func(ctx context.Context, in *one) (*admin.DelayedMessage, error) {
		found, err := api.admin.DelayedByID(in.ID)
		if err == nil {
			GuardContent(ctx, api.throttledLog, "delayed message "+in.ID, &found.Message)
		}
		return found, err
	})
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/delayed/message",
		summary: "Cancel one delayed message",
		errors:  causes{notFound: noDelayed, unavailable: storeDown},
	}, func(ctx context.Context, in *one) (admin.DelayedCancellation, error) {
		return api.admin.CancelDelayed(ctx, in.ID)
	})
	type many struct {
		DelayedParameters
		Expect int `query:"expect" required:"true" minimum:"0" doc:"The result of GET /delayed/count. If more messages match, none is canceled."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/delayed",
		summary: "Cancel all delayed messages that match",
		errors:  causes{invalid: badFilter, conflict: "More messages match than expect allows.", unavailable: storeDown},
	}, func(ctx context.Context, in *many) (admin.DelayedCancellation, error) {
		return api.admin.CancelAllDelayed(ctx, admin.DelayedSelector(in.DelayedParameters), in.Expect)
	})
}
