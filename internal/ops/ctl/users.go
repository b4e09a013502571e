package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// Users holds the users commands.
type Users struct {
	List   usersList   `cmd:"" default:"withargs" aliases:"ls" help:"List the MQTT users that the broker stores (the default)."`
	Show   usersShow   `cmd:"" aliases:"get" help:"Show one user."`
	Set    usersSet    `cmd:"" help:"Create users or replace their passwords, and print the generated passwords once."`
	Delete usersDelete `cmd:"" aliases:"rm" help:"Delete users on all nodes, and disconnect their clients."`
	Import usersImport `cmd:"" help:"Import users from a mosquitto password file, or from CSV or JSON."`
}

// userBatch is the number of users per request. It fits into a body even if every byte of every
// name has to be escaped.
const userBatch = 2000

type usersList struct {
	limited
	Search string `arg:"" optional:"" help:"Only users whose name contains this text."`
}

// Execute implements Command.
func (c *usersList) Execute(ctx context.Context, e *Env) error {
	list := pages{path: "/users", query: params("search", c.Search), field: "users", size: 10_000, limit: c.Limit}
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
	d.add("Client ID", u.ClientID)
	d.add("Shadowed by", u.ShadowedBy)
	return e.describe(found, d)
}

type usersSet struct {
	userNames
	AskPassword bool     `aliases:"password-stdin" help:"Prompt for one user's password, or read it from standard input. Default: generate it."`
	KeepOld     Duration `placeholder:"TIME" help:"Keep the previous password valid for this long, such as 7d. Default: end it and its connections at once."`
}

// Help returns the text that is printed after the usage line.
func (*usersSet) Help() string {
	return "Give one name, or use --file for several. For each generated password, the output has a line with " +
		"the name, a tab and the password. With --json, it has one object per line."
}

// Execute implements Command.
func (c *usersSet) Execute(ctx context.Context, e *Env) error {
	if c.AskPassword && (len(c.Names) != 1 || c.File != "") {
		return UsageError("--ask-password needs exactly one name\nrocketmqtt users import reads a file of names and passwords")
	}
	if len(c.Names) > 1 { // the second one may be meant as the password
		return UsageError("users set takes one name\nuse --ask-password to choose its password, or --file for several names")
	}
	names, err := c.read(e)
	password := ""
	if err == nil && c.AskPassword {
		password, err = e.ReadPassword()
	}
	if err != nil {
		return err
	}
	done, counts := 0, map[string]int{}
	for batch := range slices.Chunk(names, userBatch) {
		results, err := c.send(ctx, e, batch, password)
		if err == nil {
			err = printPasswords(e, results)
		}
		if err != nil {
			if done > 0 {
				e.note("The first %s were set, and their passwords are valid. Keep the output, and continue from %q.",
					termtext.Plural(done, "user"), batch[0])
			}
			return err
		}
		for _, r := range results {
			counts[r.value.Result]++
		}
		done += len(batch)
	}
	e.note("%s created, %s replaced, %s unchanged", number(counts["created"]), number(counts["replaced"]), number(counts["unchanged"]))
	return nil
}

func (c *usersSet) send(ctx context.Context, e *Env, names []string, password string) ([]object[admin.UserResult], error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	keepOld, err := c.KeepOld.seconds("--keep-old")
	if err != nil {
		return nil, err
	}

	body := make([]api.NewUser, len(names))
	for i, name := range names {
		body[i] = api.NewUser{Username: name, Password: password, KeepOldSeconds: keepOld}
	}
	var response struct{ Users []object[admin.UserResult] }
	// Ctrl-C waits for the response, because it holds the only copy of the passwords.
	err = e.API.Post(context.WithoutCancel(ctx), "/users", body, &response)
	return response.Users, err
}

// printPasswords prints complete lines, so that the output is usable even if a later batch fails.
// A name cannot contain a tab or a line break, so a script gets it unescaped.
func printPasswords(e *Env, results []object[admin.UserResult]) error {
	var b strings.Builder
	for _, r := range results {
		switch u := r.value; {
		case e.JSON:
			text, err := encodeJSON(r)
			if err != nil {
				return err
			}
			b.WriteString(text + "\n")
		case u.Password == "":
		case e.Terminal:
			b.WriteString(visible(u.Username) + "\t" + visible(u.Password) + "\n")
		default:
			b.WriteString(u.Username + "\t" + u.Password + "\n")
		}
	}
	if err := e.write(b.String()); err != nil {
		return fmt.Errorf("the new passwords of %s could not be printed: %w\nset them again", termtext.Plural(len(results), "user"), err)
	}
	return nil
}

type usersDelete struct {
	userNames
	confirmation
}

// Execute implements Command.
func (c *usersDelete) Execute(ctx context.Context, e *Env) error {
	names, err := c.read(e)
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
