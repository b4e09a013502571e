package ctl

import (
	"context"
	"fmt"
	"net/url"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Retained holds the retained commands.
type Retained struct {
	List  retainedList  `cmd:"" default:"withargs" aliases:"ls" help:"List retained messages (the default)."`
	Count retainedCount `cmd:"" help:"Count retained messages."`
	Get   retainedGet   `cmd:"" help:"Print the whole payload of a topic's retained message."`
	Clear retainedClear `cmd:"" aliases:"delete" help:"Clear the retained messages that match a filter."`
}

type retainedList struct {
	limited
	Filter string `arg:"" default:"#" mayBeEmpty:"" help:"Topic filter. Default: #."`
}

// Execute implements Command.
func (c *retainedList) Execute(ctx context.Context, e *Env) error {
	list := pages{path: "/retained", query: params("filter", c.Filter), field: "messages", limit: c.Limit}
	return view[admin.Seen]{"TOPIC TIME QOS SIZE CLIENT USER PAYLOAD", func(m *admin.Seen) []string {
		return []string{m.Topic, timestamp(m.Time), qos(m.QoS), byteSize(m.Size), sender(m), m.User, preview(m)}
	}, fmt.Sprintf("No retained messages match %q.", c.Filter)}.printPages(ctx, e, list)
}

type retainedCount struct {
	Filter string `arg:"" default:"#" mayBeEmpty:"" help:"Topic filter. Default: #."`
}

// Execute implements Command.
func (c *retainedCount) Execute(ctx context.Context, e *Env) error {
	return printCount(ctx, e, "/retained/count", params("filter", c.Filter))
}

type counted struct {
	Count int
	Notes []string
}

func printCount(ctx context.Context, e *Env, path string, query url.Values) error {
	var found object[counted]
	if err := e.API.Get(ctx, path, query, &found); err != nil {
		return err
	}
	e.notes(found.value.Notes)
	return e.report(found, "%d", found.value.Count)
}

type retainedGet struct {
	Topic string `arg:"" help:"Topic, without wildcards."`
}

// Help returns the text that is printed after the usage line.
func (*retainedGet) Help() string { return payloadHelp }

// Execute implements Command.
func (c *retainedGet) Execute(ctx context.Context, e *Env) error {
	return printPayload(ctx, e, c.Topic, "retained")
}

type retainedClear struct {
	confirmation
	Filter string `arg:"" help:"Topic or topic filter."`
}

// Help returns the text that is printed after the usage line.
func (*retainedClear) Help() string {
	return "Counts the messages first, and clears nothing if their number changes in the meantime. " +
		"Subscribers receive an empty message for each topic. Example: rocketmqtt retained clear \"fleet/7/#\""
}

// Execute implements Command.
func (c *retainedClear) Execute(ctx context.Context, e *Env) error {
	var found counted
	query := params("filter", c.Filter)
	if err := e.API.Get(ctx, "/retained/count", query, &found); err != nil {
		return err
	}
	e.notes(found.Notes)
	if found.Count == 0 {
		return e.report(map[string]int{"cleared": 0}, "no retained messages match %q", c.Filter)
	}
	if err := c.confirm(ctx, e, fmt.Sprintf("clear %s matching %q",
		termtext.Plural(found.Count, "retained message"), c.Filter)); err != nil {
		return err
	}
	query.Set("expect", fmt.Sprint(found.Count))
	var done object[struct{ Cleared int }]
	if err := e.API.Delete(ctx, "/retained", query, &done); err != nil {
		return err
	}
	return e.report(done, "cleared %s", termtext.Plural(done.value.Cleared, "retained message"))
}
