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
	Done bool `json:"done" doc:"Always true, because a failure returns an error instead."`
}

// clientRoutes registers the routes that inspect and manage clients.
func (api *API) clientRoutes() {
	route(api, operator.View, http.MethodGet, "/clients", "List the connected clients and the stored sessions of all nodes",
		func(_ context.Context, in *admin.ClientQuery) (*admin.ClientPage, error) {
			return api.admin.Clients(in)
		})
	route(api, operator.View, http.MethodGet, "/client", "Get a client's connection, session and subscriptions",
		func(_ context.Context, in *oneClient) (*admin.Client, error) {
			return api.admin.Client(in.ID)
		})
	type backlog struct {
		ID    string `query:"id" required:"true" minLength:"1" doc:"The client ID."`
		Limit int    `query:"limit" minimum:"0" maximum:"1000" default:"20" doc:"The maximum number of messages to return. It does not affect the count."`
	}
	route(api, operator.View, http.MethodGet, "/client/backlog", "List an offline client's pending messages; only operators see payloads",
		func(ctx context.Context, in *backlog) (*admin.Backlog, error) {
			found, err := api.admin.Backlog(in.ID, in.Limit)
			if err == nil {
				GuardContent(ctx, api.throttledLog, "backlog of "+in.ID, EachMessage(found.Messages)...)
			}
			return found, err
		})
	type top struct {
		By    string `query:"by" enum:"lag,received,sent,unacknowledged" default:"lag" doc:"The value to rank by."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20" doc:"The maximum number of clients."`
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
			err := api.admin.Disconnect(ctx, in.Body.ID)
			return done{err == nil}, err
		})
	route(api, operator.Manage, http.MethodDelete, "/client", "Disconnect a client, and delete its session and pending messages",
		func(ctx context.Context, in *oneClient) (done, error) {
			err := api.admin.EndSession(ctx, in.ID)
			return done{err == nil}, err
		})
}
