package api

import (
	"context"
	"net/http"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// oneClient names a client in the query.
type oneClient struct {
	ID string `query:"id" required:"true" minLength:"1" doc:"Client id."`
}

// done is the answer to an action.
type done struct {
	Done bool `json:"done"`
}

// clients are questions about clients, and what can be done to them.
func (api *API) clients() {
	type list struct {
		Search string `query:"search" doc:"The beginning of client ids, or *part* for a part in the middle. That one looks for 100 ms; next says where it goes on."`
		After  string `query:"after" doc:"What next of the page before said."`
		Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"50"`
	}
	route(api, operator.See, http.MethodGet, "/clients", "Clients of all nodes, connected or with a session", func(_ context.Context, in *list) (*admin.ClientPage, error) {
		return api.admin.Clients(in.Search, in.After, in.Limit)
	})
	route(api, operator.See, http.MethodGet, "/client", "One client: connection, session, subscriptions", func(_ context.Context, in *oneClient) (*admin.Client, error) {
		return api.admin.Client(in.ID)
	})
	type top struct {
		By    string `query:"by" enum:"lag,received,sent,unacknowledged" default:"lag"`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20"`
	}
	route(api, operator.See, http.MethodGet, "/clients/top", "The clients of this node that are furthest behind, or busiest", func(_ context.Context, in *top) ([]admin.Busy, error) {
		return api.admin.Top(in.By, in.Limit), nil
	})
	type named struct {
		Body struct {
			ID string `json:"id" minLength:"1" doc:"Client id."`
		}
	}
	route(api, operator.Act, http.MethodPost, "/client/disconnect", "End the connection of a client (0x98); its session stays", func(ctx context.Context, in *named) (done, error) {
		err := api.admin.Disconnect(in.Body.ID)
		api.audit(ctx, "disconnect", in.Body.ID, err)
		return done{err == nil}, err
	})
	route(api, operator.Act, http.MethodDelete, "/client", "End the connection and the session of a client, with all messages that wait for it", func(ctx context.Context, in *oneClient) (done, error) {
		err := api.admin.EndSession(ctx, in.ID)
		api.audit(ctx, "delete session", in.ID, err)
		return done{err == nil}, err
	})
}
