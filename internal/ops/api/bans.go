package api

import (
	"context"
	"net/http"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// NewBanBody is the request to add a ban.
type NewBanBody struct {
	Kind    string `json:"kind" enum:"client,user,address" doc:"What value is."`
	Value   string `json:"value" minLength:"1" doc:"A client ID, a user name, or an IP address or network such as 10.0.0.0/8."`
	Reason  string `json:"reason,omitempty" doc:"A note for operators, up to 256 bytes. It is not sent to the client."`
	Seconds uint32 `json:"seconds,omitempty" doc:"The duration of the ban. With 0, it lasts until it is lifted."`
	Purge   bool   `json:"purge,omitempty" doc:"Also discard the wills and delayed messages of the client or user, and clear its retained messages."`
}

func (api *API) banRoutes() {
	type list struct {
		After string `query:"after" doc:"The value of next from the previous page."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"The maximum number of bans."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/bans",
		summary: "List the active bans",
	}, func(_ context.Context, in *list) (admin.BanPage, error) {
		return api.admin.Bans(in.After, in.Limit), nil
	})
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/bans",
		summary: "Ban a client ID, a user or a network on all nodes, and disconnect its clients",
		timeout: actionTimeout, // for a purge
		errors:  causes{invalid: "The value or the reason is invalid.", conflict: "There are too many bans.", unavailable: notShared},
	}, func(ctx context.Context, in *request[NewBanBody]) (admin.Ban, error) {
		b := &in.Body
		return api.admin.Ban(ctx, admin.NewBan{
			Kind: b.Kind, Value: b.Value, Reason: b.Reason, Duration: time.Duration(b.Seconds) * time.Second, Purge: b.Purge,
		})
	})
	type key struct {
		Kind  string `query:"kind" required:"true" enum:"client,user,address" doc:"What value is."`
		Value string `query:"value" required:"true" minLength:"1" doc:"The banned client ID, user name, address or network, as listed."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/bans",
		summary: "Lift a ban",
		errors:  causes{invalid: "The value is invalid.", notFound: "There is no such ban.", unavailable: notShared},
	}, func(ctx context.Context, in *key) (done, error) {
		err := api.admin.LiftBan(ctx, in.Kind, in.Value)
		return done{Done: err == nil}, err
	})
}
