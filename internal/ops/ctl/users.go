package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// Users holds the users commands.
type Users struct {
	List   usersList   `cmd:"" default:"withargs" aliases:"ls" help:"List the MQTT users that the broker stores (the default)."`
	Show   usersShow   `cmd:"" aliases:"get" help:"Show one user."`
	Add    usersAdd    `cmd:"" help:"Create users, and print their generated passwords once. Existing users stay as they are."`
	Set    usersSet    `cmd:"" help:"Replace the passwords of users, or create them, and print the generated passwords once."`
	EndOld usersEndOld `cmd:"" help:"End the passwords that --keep-old has kept, and disconnect the clients that use them."`
	Delete usersDelete `cmd:"" aliases:"rm" help:"Delete users on all nodes, and disconnect their clients."`
	Import usersImport `cmd:"" help:"Import users from a mosquitto password file, or from CSV or JSON."`
}

// userBatch is the number of users per request. It fits into a body even if every byte of every
// name has to be escaped.
const userBatch = 2000

// userPage is the largest page of the list of users.
const userPage = 10_000

type usersList struct {
	limited
	Search string `arg:"" optional:"" mayBeEmpty:"" help:"Only users whose name contains this text."`
}

// Execute implements Command.
func (c *usersList) Execute(ctx context.Context, e *Env) error {
	list := pages{path: "/users", query: params("search", c.Search), field: "users", size: userPage, limit: c.Limit}
	return view[admin.User]{"USER CHANGED OLD-PASSWORD-UNTIL SHADOWED-BY", func(u *admin.User) []string {
		return []string{u.Username, timestamp(&u.Changed), timestamp(u.OldPasswordUntil), u.ShadowedBy}
	}, "No users" + when(c.Search != "", fmt.Sprintf(" like %q", c.Search)) + " were found."}.printPages(ctx, e, list)
}

type usersShow struct {
	Name string `arg:"" help:"User name."`
}

// Execute implements Command.
func (c *usersShow) Execute(ctx context.Context, e *Env) error {
	var found object[admin.User]
	if err := e.API.Get(ctx, "/user", params("username", c.Name), &found); err != nil {
		return err
	}
	u, d := &found.value, details{}
	d.add("User", u.Username)
	d.add("Changed", timestamp(&u.Changed))
	d.add("Old password until", timestamp(u.OldPasswordUntil))
	if old := u.OldPasswordClients; old != nil {
		d.add("Old password used by", termtext.Plural(old.Count, "connected client"))
		if old.Coverage != nil && old.Coverage.Note != "" {
			defer e.notes([]string{old.Coverage.Note})
		}
	}
	d.add("Client ID", u.ClientID)
	d.add("Shadowed by", u.ShadowedBy)
	d.add("Overrides", u.Overrides)
	return e.describe(found, d)
}

type usersDelete struct {
	userNames
	confirmation
}

// Execute implements Command.
func (c *usersDelete) Execute(ctx context.Context, e *Env) error {
	names, err := c.read(ctx, e)
	if err != nil {
		return err
	}
	if len(names) > 1 || c.File != "" {
		return c.deleteMany(ctx, e, names)
	}
	if err := c.confirm(ctx, e, fmt.Sprintf("delete user %q and close its connections", names[0])); err != nil {
		return err
	}
	var response object[admin.DeletedUsers]
	if err := e.API.Delete(ctx, "/users", params("username", names[0]), &response); err != nil {
		return err
	}
	return e.report(response, "deleted user %q", names[0])
}

func (c *usersDelete) deleteMany(ctx context.Context, e *Env, names []string) error {
	if err := c.confirm(ctx, e, "delete "+termtext.Plural(len(names), "user")+" and close their connections"); err != nil {
		return err
	}
	e.API.AllowDeletion()
	total := admin.DeletedUsers{NotFound: []string{}}
	var failures []error
	for batch := range slices.Chunk(names, userBatch) {
		var one admin.DeletedUsers
		err := e.API.Post(ctx, "/users/delete", api.UserNames{Usernames: batch}, &one)
		total.Deleted, total.NotFound = total.Deleted+one.Deleted, append(total.NotFound, one.NotFound...)
		if err == nil {
			continue
		}
		if !slices.ContainsFunc(failures, func(known error) bool { return known.Error() == err.Error() }) {
			failures = append(failures, err)
		}
		// A name in a password file, or a disconnected node, must not spare the remaining users.
		p, ok := errors.AsType[*apiclient.Problem](err)
		if !ok || (p.Status != http.StatusConflict && p.Status != http.StatusServiceUnavailable) {
			break
		}
	}
	if len(total.NotFound) > 0 {
		e.note("unknown or already deleted: %s", admin.SummarizeUsers(total.NotFound))
	}
	if len(failures) > 0 {
		if total.Deleted > 0 {
			e.note("At least %s were deleted. It is safe to repeat the command.", termtext.Plural(total.Deleted, "user"))
		}
		return errors.Join(failures...)
	}
	if err := e.report(total, "deleted %s", termtext.Plural(total.Deleted, "user")); err != nil || len(total.NotFound) == 0 {
		return err
	}
	return ExitStatus(1) // a misspelled name leaves its device connected
}
