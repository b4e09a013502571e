package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// oneClient is a query that identifies one client.
type oneClient struct {
	ID string `query:"id" required:"true" minLength:"1" doc:"The client ID."`
}

// done is the response to an action.
type done struct {
	Done bool `json:"done"`
}

// clientRoutes registers the routes that inspect and manage clients.
func (api *API) clientRoutes() {
	type list struct {
		Search string `query:"search" doc:"A client ID prefix, or *text* to search for a substring. A substring search stops after 100 ms; use next to continue it."`
		After  string `query:"after" doc:"The value of next from the previous page."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"50"`
	}
	route(api, operator.View, http.MethodGet, "/clients", "List the connected clients and the stored sessions of all nodes",
		func(_ context.Context, in *list) (*admin.ClientPage, error) {
			return api.admin.Clients(in.Search, in.After, in.Limit)
		})
	route(api, operator.View, http.MethodGet, "/client", "Get a client's connection, session and subscriptions",
		func(_ context.Context, in *oneClient) (*admin.Client, error) {
			return api.admin.Client(in.ID)
		})
	type top struct {
		By    string `query:"by" enum:"lag,received,sent,unacknowledged" default:"lag"`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20"`
	}
	route(api, operator.View, http.MethodGet, "/clients/top", "List this node's busiest clients, or those with the most lag",
		func(_ context.Context, in *top) ([]admin.Busy, error) {
			return api.admin.Top(in.By, in.Limit), nil
		})
	type named struct {
		Body struct {
			ID string `json:"id" minLength:"1" doc:"The client ID."`
		}
	}
	route(api, operator.Manage, http.MethodPost, "/client/disconnect", "Disconnect a client with reason code 0x98, and keep its session",
		func(ctx context.Context, in *named) (done, error) {
			err := api.admin.Disconnect(in.Body.ID)
			api.audit(ctx, "disconnect", in.Body.ID, err)
			return done{err == nil}, err
		})
	route(api, operator.Manage, http.MethodDelete, "/client", "Disconnect a client, and delete its session and pending messages",
		func(ctx context.Context, in *oneClient) (done, error) {
			err := api.admin.EndSession(ctx, in.ID)
			api.audit(ctx, "delete session", in.ID, err)
			return done{err == nil}, err
		})
}
