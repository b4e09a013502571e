package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// Trace holds the trace commands.
type Trace struct {
	List  traceList  `cmd:"" default:"withargs" aliases:"ls" help:"List the active traces (the default)."`
	Start traceStart `cmd:"" help:"Trace the messages of a client or a topic for a few minutes."`
	Show  traceShow  `cmd:"" help:"Show each step of the traced messages, oldest message first."`
	Stop  traceStop  `cmd:"" help:"Stop a trace. The messages that it has recorded are kept."`
}

// traces is admin.Following with the JSON text of each entry.
type traces struct {
	Rules    []object[admin.FollowRule]
	Messages []object[admin.FollowedMessage]
	Coverage *admin.NodeCoverage
}

// traceNodes is embedded in the trace commands.
type traceNodes struct {
	Node string `placeholder:"NAME" help:"Name or ID of a node of the cluster. Default: all."`
}

func (f traceNodes) getTraces(ctx context.Context, e *Env, limit uint) (found traces, err error) {
	err = e.API.Get(ctx, "/follow", params("limit", fmt.Sprint(limit), "node", cmp.Or(f.Node, admin.AllNodes)), &found)
	return found, err
}

type traceList struct{ traceNodes }

// Execute implements Command.
func (c *traceList) Execute(ctx context.Context, e *Env) error {
	found, err := c.getTraces(ctx, e, 1)
	if err != nil {
		return err
	}
	return view[admin.FollowRule]{"CLIENT TOPIC UNTIL", func(r *admin.FollowRule) []string {
		return []string{r.Client, r.Filter, timestamp(&r.Until)}
	}, "No trace is active. Start one with rocketmqtt trace start."}.printAll(e, found.Rules)
}

// traceRule identifies a trace.
type traceRule struct {
	traceNodes
	Client string `placeholder:"ID" help:"Client ID of a publisher or a subscriber."`
	Topic  string `short:"t" aliases:"filter" placeholder:"FILTER" help:"Topic or topic filter."`
}

func (r *traceRule) check() error {
	if r.Client == "" && r.Topic == "" {
		return UsageError("specify --client, --topic or both")
	}
	return nil
}

func (r *traceRule) describe() string {
	return join(" and ", when(r.Client != "", fmt.Sprintf("client %q", r.Client)), when(r.Topic != "", fmt.Sprintf("topic %q", r.Topic)))
}

type traceStart struct {
	traceRule
	For Duration `default:"10m" help:"Duration of the trace, from 1m to 1h."`
}

// Execute implements Command.
func (c *traceStart) Execute(ctx context.Context, e *Env) error {
	if err := c.check(); err != nil {
		return err
	}
	if time.Duration(c.For) > time.Hour {
		return UsageError("--for: a trace lasts at most 1h")
	}
	var rule object[admin.FollowRule]
	body := api.FollowedBody{Client: c.Client, Filter: c.Topic, Minutes: int(c.For.in(time.Minute))}
	if err := e.API.PostWithQuery(ctx, "/follow", params("node", c.Node), body, &rule); err != nil {
		return err
	}
	return e.report(rule, "tracing %s until %s; see rocketmqtt trace show", c.describe(), timestamp(&rule.value.Until))
}

type traceStop struct{ traceRule }

// Execute implements Command.
func (c *traceStop) Execute(ctx context.Context, e *Env) error {
	if err := c.check(); err != nil {
		return err
	}
	found, err := c.getTraces(ctx, e, 1)
	if err != nil {
		return err
	}
	// The node accepts a rule that it does not have, so a typo would leave the trace running.
	if !slices.ContainsFunc(found.Rules, func(r object[admin.FollowRule]) bool {
		return r.value.Client == c.Client && r.value.Filter == c.Topic
	}) {
		return fmt.Errorf("there is no trace of %s\nrocketmqtt trace list shows the active traces", c.describe())
	}
	e.API.TakeNotes() // it no longer matters which nodes lack the rule

	var response json.RawMessage
	if err := e.API.Delete(ctx, "/follow", params("client", c.Client, "filter", c.Topic, "node", c.Node), &response); err != nil {
		return err
	}
	return e.report(response, "stopped tracing %s", c.describe())
}

type traceShow struct {
	traceNodes
	Limit uint `short:"n" default:"1000" help:"Show only the last N messages, up to 1,000."`
}

// Execute implements Command.
func (c *traceShow) Execute(ctx context.Context, e *Env) error {
	if err := checkCount(c.Limit, 1); err != nil {
		return err
	}
	found, err := c.getTraces(ctx, e, c.Limit)
	if err != nil {
		return err
	}
	slices.Reverse(found.Messages)
	if e.JSON || len(found.Messages) == 0 {
		empty := "No messages have been traced." + when(len(found.Rules) == 0, " Start a trace with rocketmqtt trace start.")
		return view[admin.FollowedMessage]{empty: empty}.printAll(e, found.Messages)
	}
	var t table
	add := func(node string, cells ...string) {
		if found.Coverage != nil {
			cells = slices.Insert(cells, 1, node)
		}
		t.add(cells...)
	}
	add("NODE", "MESSAGE", "TIME", "AFTER", "TOPIC", "STEP", "CLIENT", "QOS", "DETAILS")
	for i := range found.Messages {
		m := &found.Messages[i].value
		for _, s := range m.Steps {
			after := fmt.Sprintf("%.3fms", s.Time.Sub(m.Steps[0].Time).Seconds()*1000)
			details := join("; ", s.Detail, when(s.Kind == "stored", m.Place))
			add(nodeLabel(s.NodeID, s.NodeName), fmt.Sprint(i+1), timestamp(&s.Time), after, m.Topic, s.Kind, s.Client, qos(s.QoS), details)
		}
	}
	return e.write(t.flush())
}
