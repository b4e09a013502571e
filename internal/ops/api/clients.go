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

// NamedBody is a request that identifies one client.
type NamedBody struct {
	ID string `json:"id" minLength:"1" doc:"The client ID."`
}

// done is the response to an action. For a client in a cluster, it names the node that acted.
type done struct {
	Done bool `json:"done" doc:"Always true, because a failure returns an error instead."`
	admin.NodeRef
}

const mayHaveActed = storeDown + " Or the client's node did not answer, and may have acted."

// clientRoutes registers the routes that inspect and manage clients.
func (api *API) clientRoutes() {
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/clients",
		summary: "List the connected clients and the stored sessions of all nodes",
		errors:  causes{invalid: "A filter or the page cursor is invalid.", unavailable: storeDown},
	}, func(ctx context.Context, in *admin.ClientQuery) (*admin.ClientPage, error) {
		page, err := api.admin.Cluster().Clients(ctx, in)
		if err == nil {
			setCoverage(ctx, page.Coverage)
		}
		return page, err
	})
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/client",
		summary: "Get a client's connection, session and subscriptions",
		errors:  causes{notFound: noClient, unavailable: storeDown},
	}, func(ctx context.Context, in *oneClient) (*admin.Client, error) {
		return api.admin.Cluster().Client(ctx, in.ID)
	})
	type backlog struct {
		ID    string `query:"id" required:"true" minLength:"1" doc:"The client ID."`
		Limit int    `query:"limit" minimum:"0" maximum:"1000" default:"20" doc:"The maximum number of messages to return. It does not affect the count."`
	}
	route(api, operation{
		scope: shared,
		right: operator.View, method: http.MethodGet, path: "/client/backlog",
		summary: "List an offline client's pending messages; only operators see payloads",
		errors:  causes{notFound: noClient, conflict: "The client is connected.", unavailable: storeDown},
	}, func(ctx context.Context, in *backlog) (*admin.Backlog, error) {
		found, err := api.admin.Backlog(in.ID, in.Limit)
		if err == nil {
			GuardContent(ctx, api.throttledLog, "backlog of "+in.ID, EachMessage(found.Messages)...)
		}
		return found, err
	})
	type top struct {
		NodeQuery
		By    string `query:"by" enum:"lag,received,sent,unacknowledged" default:"lag" doc:"The value to rank by."`
		Limit int    `query:"limit" minimum:"1" maximum:"1000" default:"20" doc:"The maximum number of clients."`
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.View, method: http.MethodGet, path: "/clients/top",
		summary: "List the busiest clients, or the clients with the most lag",
	}, func(ctx context.Context, in *top) ([]admin.Busy, error) {
		all, coverage, err := api.admin.Cluster().Top(ctx, in.Node, in.By, in.Limit)
		setCoverage(ctx, coverage)
		return all, err
	})
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/client/disconnect",
		summary: "Disconnect a client with reason code 0x98, and keep its session",
		errors:  causes{notFound: noClient, conflict: "The client is offline, or its node could not be asked.", unavailable: mayHaveActed},
	}, func(ctx context.Context, in *request[NamedBody]) (done, error) {
		node, err := api.admin.Cluster().Disconnect(ctx, in.Body.ID)
		return done{err == nil, node}, err
	})
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/client",
		summary: "Disconnect a client, and delete its session and pending messages",
		errors:  causes{notFound: noClient, conflict: "The client's node could not be asked.", unavailable: mayHaveActed},
	}, func(ctx context.Context, in *oneClient) (done, error) {
		node, err := api.admin.Cluster().EndSession(ctx, in.ID)
		return done{err == nil, node}, err
	})
}
