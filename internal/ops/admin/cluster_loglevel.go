package admin

import (
	"context"
	"log/slog"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

type logLevelRequest struct {
	Level    slog.Level    `json:"level"`
	Duration time.Duration `json:"duration,omitempty"` // 0 resets the level
}

var opLogLevel = remote[logLevelRequest, LogLevel]{
	name: "logLevel", right: operator.Manage,
	run: func(a *Admin, ctx context.Context, r logLevelRequest) (LogLevel, error) {
		if r.Duration == 0 {
			return a.resetLocalLogLevel(ctx), nil
		}
		return a.raiseLocalLogLevel(ctx, r.Level, r.Duration), nil
	},
}

// RaiseLogLevel makes the selected nodes log the given level for d, in place of any earlier call.
// It returns the first node's level.
func (c *Cluster) RaiseLogLevel(ctx context.Context, selector string, level slog.Level, d time.Duration) (LogLevel, error) {
	return c.changeLogLevel(ctx, selector, actionRaiseLogLevel, logLevelRequest{level, d})
}

// ResetLogLevel returns the selected nodes to their configured level, and reports the first one's.
func (c *Cluster) ResetLogLevel(ctx context.Context, selector string) (LogLevel, error) {
	return c.changeLogLevel(ctx, selector, actionResetLogLevel, logLevelRequest{})
}

func (c *Cluster) changeLogLevel(ctx context.Context, selector, action string, r logLevelRequest) (LogLevel, error) {
	changed, coverage, err := opLogLevel.gather(ctx, c, selector, r)
	c.auditMissing(ctx, action, "logLevel", coverage, err)
	if err != nil {
		return LogLevel{}, err
	}

	level := changed[0].value
	level.Coverage = coverage
	return level, nil
}
