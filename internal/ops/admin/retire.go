package admin

import (
	"cmp"
	"context"
	"fmt"
)

// Retire names a RocketMQ broker that is to be taken out of service.
type Retire struct {
	Broker string `json:"broker" minLength:"1" maxLength:"255" doc:"The brokerName of the broker to retire."`
	To     string `json:"to,omitempty" minLength:"1" maxLength:"255" doc:"The broker that takes its sessions and retained messages, if it has any."`

	IgnoreScheduled bool `json:"ignoreScheduled,omitempty" doc:"Give up the timer, delay-level and half messages on the broker."`
}

// Retirement is the result of a Retire.
type Retirement struct {
	State   string   `json:"state" enum:"moving,writable,settling,waiting,safe" doc:"Repeat the request until this is safe."`
	Detail  string   `json:"detail" doc:"The state in words."`
	Hint    string   `json:"hint,omitempty" doc:"What to do first. Without it, the retirement proceeds by itself."`
	Waiting []Waiter `json:"waiting" doc:"Up to 100 of the recipients and publishers that still need the broker."`
}

// Waiter is a recipient or a publisher that still needs a broker.
type Waiter struct {
	Kind   string `json:"kind" enum:"session,group,bridge,webhook,delayed" doc:"What is waiting."`
	Name   string `json:"name" doc:"Its name, as a rewind takes it. It is empty for a delayed message."`
	Reason string `json:"reason" doc:"What it has on the broker."`
}

// Retire takes the next steps to retire a RocketMQ broker, and reports what remains.
func (a *Admin) Retire(ctx context.Context, r *Retire) (status Retirement, err error) {
	if a.opts.Cluster == nil {
		err = &Error{Kind: Invalid, Title: "this node does not run on RocketMQ", Hint: "it has no broker to retire"}
	} else {
		status, err = a.opts.Cluster.Retire(ctx, r)
	}

	outcome := cmp.Or(status.State, "failed")
	if r.IgnoreScheduled {
		outcome += ", ignoring scheduled messages"
	}
	a.audit(ctx, "retire broker", about(fmt.Sprintf("%q to %q: %s", r.Broker, r.To, outcome)), err)
	return status, err
}
