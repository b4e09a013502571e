package api

import (
	"context"
	"net/http"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// DrainRequest is the request to drain a node.
type DrainRequest struct {
	Node    string `json:"node" minLength:"1" doc:"The name or ID of one node."`
	Keep    *int   `json:"keep,omitempty" minimum:"0" doc:"The number of devices that stay. The default is the cluster's mean. With 0, the node stays unready until the drain is canceled or the node restarts."`
	Seconds int    `json:"seconds,omitempty" minimum:"1" maximum:"86400" default:"30" doc:"The period over which the other devices are disconnected."`
}

func (api *API) drainRoutes() {
	const unknown, silent = "No node has this name or ID.", "The node did not answer."
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodPost, path: "/nodes/drain",
		summary: "Start to move a node's devices to the other nodes",
		timeout: actionTimeout,
		errors: causes{
			invalid: severalNodes, notFound: unknown, unavailable: silent,
			conflict: "No other node is ready, or the node is standalone, stopping or too old.",
		},
	}, func(ctx context.Context, in *request[DrainRequest]) (admin.DrainResult, error) {
		return api.admin.Cluster().Drain(ctx, in.Body.Node, in.Body.Keep, time.Duration(in.Body.Seconds)*time.Second)
	})

	type cancellation struct {
		Node string `query:"node" required:"true" doc:"The name or ID of one node."`
	}
	route(api, operation{
		scope: shared,
		right: operator.Manage, method: http.MethodDelete, path: "/nodes/drain",
		summary: "Cancel the drain of a node",
		errors:  causes{invalid: severalNodes, notFound: unknown, unavailable: silent, conflict: "The node is standalone or too old."},
	}, func(ctx context.Context, in *cancellation) (admin.DrainResult, error) {
		return api.admin.Cluster().CancelDrain(ctx, in.Node)
	})
}
