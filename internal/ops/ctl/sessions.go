package ctl

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Sessions holds the sessions commands.
type Sessions struct {
	List    sessionsList    `cmd:"" default:"withargs" aliases:"ls" help:"List the persistent sessions of all nodes (the default)."`
	Show    clientsShow     `cmd:"" aliases:"get" help:"Show a session and its subscriptions."`
	Backlog sessionsBacklog `cmd:"" help:"Show the messages that are waiting for an offline client."`
	Delete  sessionsDelete  `cmd:"" aliases:"rm" help:"Delete one session or all that match, with their subscriptions and pending messages."`
}

type sessionsList struct {
	clientFilters
	Offline bool   `help:"Only sessions whose client is not connected."`
	Sort    string `enum:"backlog,id" default:"backlog" help:"Sort by backlog or id. Backlogs are shown only with backlog, and not on RocketMQ."`
}

// Execute implements Command.
func (c *sessionsList) Execute(ctx context.Context, e *Env) error {
	state := "persistent"
	if c.Offline {
		state = "offline"
	}
	list := c.pages("state", state, "sort", when(c.Sort != "id", c.Sort), "brief", "true")
	return view[admin.ClientEntry]{"CLIENT STATE USER NODE EXPIRES PENDING BACKLOG", func(c *admin.ClientEntry) []string {
		row := []string{c.ID, stateName(c.State, c.Bridge), c.User, clientNode(c), when(c.State == admin.Offline, expiry(c.Expires))}
		if b := c.Backlog; b != nil {
			return append(row, number(b.Messages), byteSize(b.Bytes))
		}
		return append(row, "", "")
	}, "No sessions" + when(c.Search != "", fmt.Sprintf(" like %q", c.Search)) + " were found."}.printPages(ctx, e, list)
}

type sessionsBacklog struct {
	ID    string `arg:"" help:"Client ID."`
	Limit uint   `short:"n" default:"20" help:"Number of messages to show, oldest first, up to 1,000."`
}

// Execute implements Command.
func (c *sessionsBacklog) Execute(ctx context.Context, e *Env) error {
	if err := checkCount(c.Limit, 0); err != nil {
		return err
	}
	var found object[admin.Backlog]
	if err := e.API.Get(ctx, "/client/backlog", params("id", c.ID, "limit", fmt.Sprint(c.Limit)), &found); err != nil {
		return err
	}
	b := &found.value
	defer e.notes(b.Notes)
	err := e.report(found, "%s%s pending, %s, %s sent but not acknowledged",
		when(!b.Exact, "at least "), termtext.Plural(b.Count, "message"), byteSize(b.Bytes), number(b.Unacknowledged))
	if err != nil || e.JSON || len(b.Messages) == 0 {
		return err
	}
	entries := make([]object[admin.Seen], len(b.Messages))
	for i, m := range b.Messages {
		entries[i].value = m
	}
	return messageView("").printAll(e, entries)
}
