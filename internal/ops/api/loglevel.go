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
	route(api, operation{
		scope: thisNode,
		right: operator.Manage, method: http.MethodPost, path: "/log-level",
		summary: "Make this node's log more detailed for a limited time",
	}, func(ctx context.Context, in *request[LogLevelChange]) (admin.LogLevel, error) {
		level, d := slog.LevelDebug, time.Duration(in.Body.Seconds)*time.Second
		if in.Body.Level == "info" {
			level = slog.LevelInfo
		}
		return api.admin.RaiseLogLevel(ctx, level, d), nil
	})
	route(api, operation{
		scope: thisNode,
		right: operator.Manage, method: http.MethodDelete, path: "/log-level",
		summary: "Return to the configured log level",
	}, func(ctx context.Context, _ *nothing) (admin.LogLevel, error) {
		return api.admin.ResetLogLevel(ctx), nil
	})
}
