package ctl

import (
	"context"
	"fmt"
	"net/url"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Delayed holds the delayed commands.
type Delayed struct {
	List   delayedList   `cmd:"" default:"withargs" aliases:"ls" help:"List the pending delayed messages by due time (the default)."`
	Count  delayedCount  `cmd:"" help:"Count the pending delayed messages."`
	Show   delayedShow   `cmd:"" aliases:"get" help:"Show one delayed message."`
	Cancel delayedCancel `cmd:"" aliases:"delete" help:"Cancel one delayed message."`
	Clear  delayedClear  `cmd:"" help:"Cancel all delayed messages that match a filter."`
}

// delayedFilters selects the delayed messages to list or count.
type delayedFilters struct {
	Filter string `arg:"" optional:"" mayBeEmpty:"" help:"Filter for the target topic, without the $$delayed prefix."`
	Client string `placeholder:"ID" mayBeEmpty:"" help:"Only messages from this client."`
}

func (f *delayedFilters) query() url.Values { return params("filter", f.Filter, "client", f.Client) }

type delayedList struct {
	limited
	delayedFilters
}

// Execute implements Command.
func (c *delayedList) Execute(ctx context.Context, e *Env) error {
	list := pages{path: "/delayed", query: c.query(), field: "messages", limit: c.Limit}
	return view[admin.DelayedMessage]{"ID DUE TOPIC CLIENT QOS SIZE PAYLOAD", func(d *admin.DelayedMessage) []string {
		m := &d.Message
		return []string{d.ID, timestamp(&d.Due), m.Topic, d.Client, qos(m.QoS), byteSize(m.Size), preview(m)}
	}, "No delayed messages" + when(c.Filter != "", fmt.Sprintf(" for %q", c.Filter)) + " were found."}.printPages(ctx, e, list)
}

type delayedCount struct{ delayedFilters }

// Execute implements Command.
func (c *delayedCount) Execute(ctx context.Context, e *Env) error {
	return printCount(ctx, e, "/delayed/count", c.query())
}

type delayedShow struct {
	ID string `arg:"" help:"ID of the message, as listed."`
}

// Execute implements Command.
func (c *delayedShow) Execute(ctx context.Context, e *Env) error {
	var found object[admin.DelayedMessage]
	if err := e.API.Get(ctx, "/delayed/message", params("id", c.ID), &found); err != nil {
		return err
	}
	m := &found.value
	var d details
	d.add("ID", m.ID)
	d.add("Due", timestamp(&m.Due))
	d.add("Topic", m.Message.Topic)
	d.add("Client", m.Client)
	d.add("User", m.User)
	d.add("Retain", yesNo(m.Message.Retained))
	d.addMessage(&m.Message)
	return e.describe(found, d)
}

type delayedCancel struct {
	confirmation
	ID string `arg:"" help:"ID of the message, as listed."`
}

// Execute implements Command.
func (c *delayedCancel) Execute(ctx context.Context, e *Env) error {
	if err := c.confirm(ctx, e, fmt.Sprintf("cancel delayed message %q", c.ID)); err != nil {
		return err
	}
	return cancelDelayed(ctx, e, "/delayed/message", params("id", c.ID))
}

type delayedClear struct {
	confirmation
	Filter string `arg:"" optional:"" help:"Filter for the target topic, without the $$delayed prefix."`
	Client string `placeholder:"ID" help:"Only messages from this client."`
}

// Execute implements Command.
func (c *delayedClear) Execute(ctx context.Context, e *Env) error {
	if c.Filter == "" && c.Client == "" {
		return UsageError("specify a filter, --client or both\nuse '#' for all topics")
	}

	var found counted
	query := params("filter", c.Filter, "client", c.Client)
	if err := e.API.Get(ctx, "/delayed/count", query, &found); err != nil {
		return err
	}
	if found.Count == 0 {
		return e.report(admin.DelayedCancellation{}, "no delayed messages match")
	}
	if err := c.confirm(ctx, e, "cancel "+termtext.Plural(found.Count, "delayed message")); err != nil {
		return err
	}
	query.Set("expect", fmt.Sprint(found.Count))
	return cancelDelayed(ctx, e, "/delayed", query)
}

func cancelDelayed(ctx context.Context, e *Env, path string, query url.Values) error {
	var done object[admin.DelayedCancellation]
	if err := e.API.Delete(ctx, path, query, &done); err != nil {
		return err
	}
	if due := done.value.Due; due > 0 {
		defer e.note("note: A node may still have published %s that had become due.", termtext.Plural(due, "message"))
	}
	return e.report(done, "canceled %s", termtext.Plural(done.value.Canceled, "delayed message"))
}
