package admin

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// LogLevel describes how much a node logs.
type LogLevel struct {
	Level string     `json:"level" enum:"debug,info,warn,error" doc:"The most detailed level that is logged now."`
	Until *time.Time `json:"until,omitempty" doc:"When the node returns to its configured logLevel."`
}

// RaiseLogLevel makes the node log the given level for d, in place of any earlier call.
func (a *Admin) RaiseLogLevel(ctx context.Context, level slog.Level, d time.Duration) LogLevel {
	until := a.opts.LogLevel.Set(level, d)
	// Both actions are recorded while the level is raised, so logLevel=warn does not hide them.
	a.audit(ctx, "raise log level", fmt.Sprintf("%s for %v", strings.ToLower(level.String()), d), nil)
	return LogLevel{Level: a.currentLogLevel(ctx), Until: &until}
}

// ResetLogLevel returns to the configured level.
func (a *Admin) ResetLogLevel(ctx context.Context) LogLevel {
	a.audit(ctx, "reset log level", "logLevel", nil)
	a.opts.LogLevel.Clear()
	return LogLevel{Level: a.currentLogLevel(ctx)}
}

func (a *Admin) currentLogLevel(ctx context.Context) string {
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn} {
		if a.opts.Log.Enabled(ctx, level) {
			return strings.ToLower(level.String())
		}
	}
	return "error"
}
