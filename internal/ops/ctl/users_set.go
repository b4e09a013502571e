package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
)

// newPasswords is embedded in the commands that give users a password.
type newPasswords struct {
	userNames
	AskPassword bool `aliases:"password-stdin" help:"Prompt for one user's password, or read it from standard input. Default: generate it."`
}

const newPasswordsHelp = "Give one name, or use --file for several. For each generated password, the output has a line with " +
	"the name, a tab and the password. With --json, it has one object per line."

type usersAdd struct{ newPasswords }

// Help returns the text that is printed after the usage line.
func (*usersAdd) Help() string {
	return newPasswordsHelp + " It is safe to repeat the command with a longer list, but append its output to your file, " +
		"because it has only the new users. Example: rocketmqtt users add --file names.txt >>passwords.tsv"
}

// Execute implements Command.
func (c *usersAdd) Execute(ctx context.Context, e *Env) error {
	names, password, err := c.readAll(ctx, e, "add")
	if err != nil {
		return err
	}
	t, err := sendUsers(ctx, e, "/users/add", names, api.NewUser{Password: password})
	if err != nil {
		return err
	}
	e.note("%s created, %s already existed", number(t.counts["created"]), number(t.counts["exists"]))
	if len(names) == 1 && t.counts["exists"] == 1 {
		e.note("%q keeps its password", names[0])
	}
	t.printNotes(e)
	return nil
}

type usersSet struct {
	newPasswords
	KeepOld Duration `placeholder:"TIME" help:"Keep the previous password valid for this long, such as 7d. Default: end it and its connections at once."`
	Yes     bool     `short:"y" help:"Do not ask before replacing several passwords. The command asks only if its input is a terminal."`
}

// Help returns the text that is printed after the usage line.
func (*usersSet) Help() string {
	return newPasswordsHelp + " To enroll devices, use rocketmqtt users add, which never replaces a password."
}

// Execute implements Command.
func (c *usersSet) Execute(ctx context.Context, e *Env) error {
	names, password, err := c.readAll(ctx, e, "set")
	if err != nil {
		return err
	}
	keepOld, err := c.KeepOld.seconds("--keep-old")
	if err != nil {
		return err
	}
	if err := c.confirmReplacing(ctx, e, names); err != nil {
		return err
	}

	t, err := sendUsers(ctx, e, "/users", names, api.NewUser{Password: password, KeepOldSeconds: keepOld})
	if err != nil {
		return err
	}
	e.note("%s created, %s replaced, %s unchanged",
		number(t.counts["created"]), number(t.counts["replaced"]), number(t.counts["unchanged"]))
	if t.counts["unchanged"] > 0 && keepOld > 0 {
		e.note("note: old passwords keep their time; rocketmqtt users end-old ends them now")
	}
	t.printNotes(e)
	return nil
}

// confirmReplacing asks before several passwords are replaced. Redirected output is no sign of a
// script, because people save the new passwords to a file too.
func (c *usersSet) confirmReplacing(ctx context.Context, e *Env, names []string) error {
	if c.Yes || len(names) < 2 || !e.Interactive {
		return nil
	}

	count, err := countInUse(ctx, e, names)
	action := "replace the passwords of " + termtext.Plural(count, "existing user")
	switch p, _ := errors.AsType[*apiclient.Problem](err); {
	case p != nil && p.Status == http.StatusNotFound: // version 0.5 cannot count them
		action = "replace the passwords of up to " + termtext.Plural(len(names), "user")
	case err != nil || count < 2:
		return err
	}
	if c.KeepOld == 0 {
		action += ", and lock their devices out until they get the new ones"
	}
	e.note("To create only the new users, run rocketmqtt users add instead.")
	return confirmation{}.confirm(ctx, e, action)
}

// countInUse returns how many of the names already have a password.
func countInUse(ctx context.Context, e *Env, names []string) (count int, _ error) {
	const enoughBytes = 6000 // with one more name, the URL is within the 8 KiB that proxies allow
	for len(names) > 0 {
		query := url.Values{}
		for size := 0; size < enoughBytes && len(names) > 0; names = names[1:] {
			query.Add("username", names[0])
			size += len("&username=") + 3*len(names[0])
		}
		var found admin.UsersInUse
		if err := e.API.Get(ctx, "/users/in-use", query, &found); err != nil {
			return 0, err
		}
		count += found.InUse
	}
	return count, nil
}

// readAll returns the names, and the password or "". verb is the name of the command.
func (c *newPasswords) readAll(ctx context.Context, e *Env, verb string) (names []string, password string, err error) {
	if c.AskPassword && (len(c.Names) != 1 || c.File != "") {
		return nil, "", UsageError("--ask-password needs exactly one name\nrocketmqtt users import reads a file of names and passwords")
	}
	if len(c.Names) > 1 { // the second one may be meant as the password
		return nil, "", UsageError("users " + verb + " takes one name\n" +
			"use --ask-password to choose its password, or --file for several names")
	}
	names, err = c.read(ctx, e)
	if err == nil && c.AskPassword {
		password, err = e.ReadPassword()
	}
	return names, password, err
}

// userTally sums up the results of sendUsers.
type userTally struct {
	counts                map[string]int // by result
	shadowed, overriding  []string
	shadowedBy, overrides string // for the first of those names
	wasDeleted            []string
	note                  string
}

func (t *userTally) add(r *admin.UserResult) {
	t.counts[r.Result]++
	t.note = cmp.Or(t.note, r.Note)
	if r.WasDeleted {
		t.wasDeleted = append(t.wasDeleted, r.Username)
	}
	if r.ShadowedBy != "" {
		t.shadowed, t.shadowedBy = append(t.shadowed, r.Username), cmp.Or(t.shadowedBy, r.ShadowedBy)
	}
	if r.Overrides != "" {
		t.overriding, t.overrides = append(t.overriding, r.Username), cmp.Or(t.overrides, r.Overrides)
	}
}

// printNotes says what the counts do not, such as who decides about the names that a password file
// has too.
func (t *userTally) printNotes(e *Env) {
	if len(t.wasDeleted) > 0 {
		e.note("warning: added again after a deletion: %s; if that was a mistake, run rocketmqtt users delete",
			admin.SummarizeUsers(t.wasDeleted))
	}
	if t.note != "" {
		e.notes([]string{t.note})
	}
	if len(t.shadowed) > 0 {
		e.note("warning: %s decides about %s, and its password stays valid", t.shadowedBy, admin.SummarizeUsers(t.shadowed))
	}
	if len(t.overriding) > 0 {
		e.note("note: the stored user decides instead of %s for %s", t.overrides, admin.SummarizeUsers(t.overriding))
	}
}

// sendUsers posts a copy of template for each name, and prints the passwords after each batch.
func sendUsers(ctx context.Context, e *Env, path string, names []string, template api.NewUser) (*userTally, error) {
	done, t := 0, &userTally{counts: map[string]int{}}
	for batch := range slices.Chunk(names, userBatch) {
		results, err := sendBatch(ctx, e, path, batch, template)
		if err == nil {
			err = printPasswords(e, results)
		}
		if err != nil {
			if done > 0 {
				e.note("The first %s were set, and their passwords are valid. Keep the output, and continue from %q.",
					termtext.Plural(done, "user"), batch[0])
			}
			return nil, err
		}
		for i := range results {
			t.add(&results[i].value)
		}
		done += len(batch)
	}
	return t, nil
}

func sendBatch(ctx context.Context, e *Env, path string, names []string, template api.NewUser) ([]object[admin.UserResult], error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	body := slices.Repeat([]api.NewUser{template}, len(names))
	for i, name := range names {
		body[i].Username = name
	}
	var response struct{ Users []object[admin.UserResult] }
	// Ctrl-C waits for the response, because it holds the only copy of the passwords.
	err := e.API.Post(context.WithoutCancel(ctx), path, body, &response)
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
