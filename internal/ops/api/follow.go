package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// followed is which messages to follow.
type followed struct {
	Body struct {
		Client  string `json:"client,omitempty" maxLength:"65535" doc:"Publisher or subscriber."`
		Filter  string `json:"filter,omitempty" maxLength:"65535" doc:"Topic filter."`
		Minutes int    `json:"minutes,omitempty" minimum:"1" maximum:"60" default:"10"`
	}
}

// following is about the way of single messages.
func (api *API) following() {
	type list struct {
		Limit int `query:"limit" minimum:"1" maximum:"1000" default:"50" doc:"Most messages."`
	}
	route(api, operator.See, http.MethodGet, "/follow", "The way of messages that are followed: each station with its time", func(_ context.Context, in *list) (admin.Following, error) {
		return api.admin.Following(in.Limit), nil
	})
	route(api, operator.Act, http.MethodPost, "/follow", "Follow the messages of a client, or to a topic, for some minutes", func(ctx context.Context, in *followed) (admin.FollowRule, error) {
		r, err := api.admin.Follow(in.Body.Client, in.Body.Filter, in.Body.Minutes)
		api.audit(ctx, "follow", strings.TrimSpace(in.Body.Client+" "+in.Body.Filter), err)
		return r, err
	})
	type end struct {
		Client string `query:"client"`
		Filter string `query:"filter"`
	}
	type ended struct {
		Following []admin.FollowRule `json:"following" doc:"What is followed still."`
	}
	route(api, operator.Act, http.MethodDelete, "/follow", "Follow them no longer", func(ctx context.Context, in *end) (ended, error) {
		api.admin.Unfollow(in.Client, in.Filter)
		api.audit(ctx, "follow no longer", strings.TrimSpace(in.Client+" "+in.Filter), nil)
		return ended{api.admin.Following(1).Rules}, nil
	})
}
