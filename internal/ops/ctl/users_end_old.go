package ctl

import (
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

type usersEndOld struct {
	userNames
	All bool `help:"End the old passwords of all users."`
	confirmation
}

// Help returns the text that is printed after the usage line.
func (*usersEndOld) Help() string {
	return "The current passwords stay valid. To see first which connected clients would be locked out, " +
		"run rocketmqtt clients --old-password."
}

// Execute implements Command.
func (c *usersEndOld) Execute(ctx context.Context, e *Env) error {
	names, err := c.selectUsers(ctx, e)
	if err != nil {
		return err
	}
	if len(names) > 0 {
		action := "end the old passwords of " + termtext.Plural(len(names), "user") + ", and lock out the devices that still use them"
		if err := c.confirm(ctx, e, action); err != nil {
			return err
		}
	}

	total := admin.EndedPasswords{NotFound: []string{}}
	for batch := range slices.Chunk(names, userBatch) {
		var one admin.EndedPasswords
		if err := e.API.Post(ctx, "/users/end-old", api.UserNames{Usernames: batch}, &one); err != nil {
			if total.Ended > 0 {
				e.note("The old passwords of %s have ended. It is safe to repeat the command.", termtext.Plural(total.Ended, "user"))
			}
			return err
		}
		total.Ended, total.NotFound = total.Ended+one.Ended, append(total.NotFound, one.NotFound...)
	}
	err = e.report(total, "ended the old passwords of %s", termtext.Plural(total.Ended, "user"))
	if err != nil || len(total.NotFound) == 0 {
		return err
	}
	e.note("unknown or deleted: %s", admin.SummarizeUsers(total.NotFound))
	return ExitStatus(1) // a misspelled name leaves an old password valid
}

func (c *usersEndOld) selectUsers(ctx context.Context, e *Env) (names []string, err error) {
	if hasNames := len(c.Names) > 0 || c.File != ""; hasNames == c.All {
		return nil, UsageError("specify either user names, --file or --all")
	}
	if !c.All {
		return c.read(ctx, e)
	}
	err = eachUser(ctx, e, func(u *admin.User) {
		if u.OldPasswordUntil != nil {
			names = append(names, u.Username)
		}
	})
	return names, err
}
