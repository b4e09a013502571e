package api

import (
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// LogLevelChange is the request to raise the log level.
type LogLevelChange struct {
	Level   string `json:"level,omitempty" enum:"debug,info" default:"debug" doc:"The level to log. A more detailed logLevel still applies."`
	Seconds int    `json:"seconds,omitempty" minimum:"1" maximum:"86400" default:"600" doc:"How long the level lasts."`
}

func (api *API) logLevelRoutes() {
	type change struct {
		NodeQuery
		Body LogLevelChange
	}
	route(api, operation{
		scope: selectedNodes,
		right: operator.Manage, method: http.MethodPost, path: "/log-level",
		summary: "Make a node's log more detailed for a limited time",
	}, func(ctx context.Context, in *change) (admin.LogLevel, error) {
		level, d := slog.LevelDebug, time.Duration(in.Body.Seconds)*time.Second
		if in.Body.Level == "info" {
			level = slog.LevelInfo
		}
		now, err := api.admin.Cluster().RaiseLogLevel(ctx, in.Node, level, d)
		setCoverage(ctx, now.Coverage)
		return now, err
	})
	route(api, operation{
		scope: selectedNodes,
		right: operator.Manage, method: http.MethodDelete, path: "/log-level",
		summary: "Return to the configured log level",
	}, func(ctx context.Context, in *NodeQuery) (admin.LogLevel, error) {
		now, err := api.admin.Cluster().ResetLogLevel(ctx, in.Node)
		setCoverage(ctx, now.Coverage)
		return now, err
	})
}
