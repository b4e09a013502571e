package ctl

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// Bans holds the bans commands.
type Bans struct {
	List   bansList   `cmd:"" default:"withargs" aliases:"ls" help:"List the active bans (the default)."`
	Add    bansAdd    `cmd:"" help:"Ban a client ID, a user or a network on all nodes, and disconnect its clients."`
	Delete bansDelete `cmd:"" aliases:"rm,lift" help:"Lift a ban."`
}

type bansList struct{ limited }

// Execute implements Command.
func (c *bansList) Execute(ctx context.Context, e *Env) error {
	return view[admin.Ban]{"KIND VALUE SINCE EXPIRES PURGE BY REASON", func(b *admin.Ban) []string {
		return []string{b.Kind, b.Value, timestamp(&b.Since), expiry(b.Expires), yesNo(b.Purge), b.By, b.Reason}
	}, "No bans."}.printPages(ctx, e, pages{path: "/bans", field: "bans", limit: c.Limit})
}

// banKey identifies a ban.
type banKey struct {
	Kind  string `arg:"" enum:"client,user,address" help:"client, user or address."`
	Value string `arg:"" help:"Client ID, user name, or IP address or network such as 10.0.0.0/8."`
}

type bansAdd struct {
	banKey
	confirmation
	For    Duration `placeholder:"TIME" help:"Duration of the ban, such as 30m or 7d. Default: until it is lifted."`
	Reason string   `placeholder:"TEXT" mayBeEmpty:"" help:"Note for other operators. The client does not see it."`
	Purge  bool     `help:"Also discard the wills and delayed messages of the client or user, and clear its retained messages."`
}

// Execute implements Command.
func (c *bansAdd) Execute(ctx context.Context, e *Env) error {
	if c.Purge && c.Kind == "address" {
		return UsageError("--purge needs a client or a user, because messages are not stored with an address")
	}
	seconds, err := c.For.seconds("--for")
	if err != nil {
		return err
	}

	purging := when(c.Purge, ", and delete its wills, delayed messages and retained messages")
	if err := c.confirm(ctx, e, fmt.Sprintf("ban %s %q and close its connections%s", c.Kind, c.Value, purging)); err != nil {
		return err
	}
	var added object[admin.Ban]
	body := api.NewBanBody{Kind: c.Kind, Value: c.Value, Reason: c.Reason, Seconds: seconds, Purge: c.Purge}
	if c.Purge {
		e.API.AllowDeletion()
	}
	if err := e.API.Post(ctx, "/bans", body, &added); err != nil {
		return err
	}
	b, purged := &added.value, ""
	defer e.notes(b.Notes)
	if p := b.Purged; p != nil {
		purged = fmt.Sprintf("; discarded its wills, cleared %s and canceled %s",
			termtext.Plural(p.Retained, "retained message"), termtext.Plural(p.Delayed, "delayed message"))
	}
	return e.report(added, "banned %s %q%s%s", b.Kind, b.Value, when(b.Expires != nil, " until "+timestamp(b.Expires)), purged)
}

type bansDelete struct {
	banKey
	confirmation
}

// Execute implements Command.
func (c *bansDelete) Execute(ctx context.Context, e *Env) error {
	if err := c.confirm(ctx, e, fmt.Sprintf("let %s %q connect again", c.Kind, c.Value)); err != nil {
		return err
	}
	var response json.RawMessage
	if err := e.API.Delete(ctx, "/bans", params("kind", c.Kind, "value", c.Value), &response); err != nil {
		return err
	}
	return e.report(response, "lifted the ban of %s %q", c.Kind, c.Value)
}
