package ctl

import (
	"cmp"
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Retire is the retire command.
type Retire struct {
	confirmation
	Broker string `arg:"" help:"Name of the RocketMQ broker to retire."`
	To     string `placeholder:"BROKER" help:"Broker that takes its sessions and retained messages."`

	IgnoreScheduled bool `help:"Give up the timer, delay-level and half messages that applications have on the broker."`
}

// Execute implements Command. It waits while the retirement proceeds by itself.
func (c *Retire) Execute(ctx context.Context, e *Env) error {
	const noRollback = "nodes can no longer be rolled back to version 0.4"
	if err := c.confirm(ctx, e, fmt.Sprintf("retire %q, after which %s", c.Broker, noRollback)); err != nil {
		return err
	}
	if c.Yes {
		e.note("After a retirement, %s.", noRollback)
	}
	e.API.AllowDeletion() // The node examines every session, which can take as long.
	request := &admin.Retire{Broker: c.Broker, To: c.To, IgnoreScheduled: c.IgnoreScheduled}
	for shown := ""; ; {
		var status object[admin.Retirement]
		if err := e.API.Post(ctx, "/retire", request, &status); err != nil {
			return err
		}
		switch s := &status.value; {
		case s.State == "safe":
			return e.report(status, "%s", s.Detail)
		case s.Hint != "":
			return cmp.Or[error](printUnsafe(e, status), ExitStatus(1))
		case s.Detail != shown:
			shown = s.Detail
			e.note("%s", shown)
		}
		if !syncutil.Sleep(ctx, 2*pollInterval) {
			return ExitStatus(1) // An interrupted command must not look like "safe to stop".
		}
	}
}

func printUnsafe(e *Env, status object[admin.Retirement]) error {
	s := &status.value
	if err := e.report(status, "not safe to stop: %s", s.Detail); err != nil || e.JSON {
		return err
	}
	for _, w := range s.Waiting {
		if err := e.report(nil, "  %s %q: %s", w.Kind, w.Name, w.Reason); err != nil {
			return err
		}
	}
	e.note("%s", s.Hint)
	return nil
}
