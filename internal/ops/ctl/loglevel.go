package ctl

import (
	"context"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// LogLevel is the log-level command.
type LogLevel struct {
	Level string   `arg:"" enum:"debug,info,reset" help:"debug, info, or reset to return to the configured level now."`
	For   Duration `placeholder:"TIME" default:"10m" help:"How long the level lasts, up to 1d. Default: 10m."`
	Node  string   `placeholder:"NAME" help:"Name or ID of a node of the cluster, or all. Default: the node that answers."`
}

// maxLogLevelTime is the limit of api.LogLevelChange.
const maxLogLevelTime = 24 * time.Hour

// Execute implements Command.
func (c *LogLevel) Execute(ctx context.Context, e *Env) error {
	var now object[admin.LogLevel]
	var err error
	switch {
	case c.Level == "reset":
		err = e.API.Delete(ctx, "/log-level", params("node", c.Node), &now)
	case time.Duration(c.For) > maxLogLevelTime:
		return errors.New("--for must be at most 1d\nto keep the level for longer, set logLevel in the configuration")
	default:
		seconds := int(c.For.in(time.Second))
		err = e.API.PostWithQuery(ctx, "/log-level", params("node", c.Node), api.LogLevelChange{Level: c.Level, Seconds: seconds}, &now)
	}
	switch {
	case err != nil:
		return err
	case now.value.Until == nil:
		return e.report(now, "the log level is %s", now.value.Level)
	}
	return e.report(now, "the log level is %s until %s", now.value.Level, now.value.Until.Local().Format(time.RFC3339))
}
