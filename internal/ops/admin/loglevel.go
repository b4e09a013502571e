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

	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The nodes that have changed their level. The other fields describe the first one. Absent on a standalone broker."`
}

// The names of the actions in the audit records.
const (
	actionRaiseLogLevel = "raise log level"
	actionResetLogLevel = "reset log level"
)

// raiseLocalLogLevel makes the node log the given level for d, in place of any earlier call.
func (a *Admin) raiseLocalLogLevel(ctx context.Context, level slog.Level, d time.Duration) LogLevel {
	until := a.opts.LogLevel.Set(level, d)
	// Both actions are recorded while the level is raised, so logLevel=warn does not hide them.
	a.audit(ctx, actionRaiseLogLevel, about(fmt.Sprintf("%s for %v", strings.ToLower(level.String()), d)), nil)
	return LogLevel{Level: a.currentLogLevel(ctx), Until: &until}
}

// resetLocalLogLevel returns to the configured level.
func (a *Admin) resetLocalLogLevel(ctx context.Context) LogLevel {
	a.audit(ctx, actionResetLogLevel, about("logLevel"), nil)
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
