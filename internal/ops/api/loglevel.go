package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

type logLevelChange struct {
	Level   string `json:"level,omitempty" enum:"debug,info" default:"debug" doc:"The level to log. A more detailed logLevel still applies."`
	Seconds int    `json:"seconds,omitempty" minimum:"1" maximum:"86400" default:"600" doc:"How long the level lasts."`
}

// logLevelRoutes audits both actions while the level is raised, so that logLevel=warn does not hide
// them.
func (api *API) logLevelRoutes() {
	type request struct{ Body logLevelChange }
	route(api, operator.Manage, http.MethodPost, "/log-level", "Make this node's log more detailed for a limited time",
		func(ctx context.Context, in *request) (admin.LogLevel, error) {
			level, d := slog.LevelDebug, time.Duration(in.Body.Seconds)*time.Second
			if in.Body.Level == "info" {
				level = slog.LevelInfo
			}
			now := api.admin.RaiseLogLevel(ctx, level, d)
			api.audit(ctx, "raise log level", fmt.Sprintf("%s for %v", in.Body.Level, d), nil)
			return now, nil
		})
	route(api, operator.Manage, http.MethodDelete, "/log-level", "Return to the configured log level",
		func(ctx context.Context, _ *nothing) (admin.LogLevel, error) {
			api.audit(ctx, "reset log level", "logLevel", nil)
			return api.admin.ResetLogLevel(ctx), nil
		})
}
