package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
)

// userNames is embedded in the commands that take any number of user names.
type userNames struct {
	Names []string `arg:"" optional:"" name:"name" sep:"none" help:"User names."`
	File  string   `short:"f" placeholder:"FILE" help:"Read the names from a file with one name per line or CSV with a header, or from standard input with -."`
}

// read returns the distinct names, of which there is at least one. It checks all of them, so that a
// bad name is found before the first batch is applied.
func (n *userNames) read(ctx context.Context, e *Env) (names []string, err error) {
	all := n.Names
	if (n.File != "") == (len(all) > 0) {
		return nil, UsageError("specify either user names or --file")
	}
	for i, name := range all {
		if name == "-" {
			return nil, UsageError("to read the names from standard input, use --file -")
		}
		if err := admin.CheckUserName(name); err != nil {
			return nil, UsageError(fmt.Sprintf("name %d: %v\nnothing was changed", i+1, err))
		}
	}
	if n.File != "" {
		all, err = n.readFile(ctx, e)
	}

	seen := map[string]bool{}
	for _, name := range all {
		if !seen[name] {
			seen[name], names = true, append(names, name)
		}
	}
	return names, err
}

func (n *userNames) readFile(ctx context.Context, e *Env) ([]string, error) {
	in := e.Stdin
	if n.File != "-" {
		f, err := os.Open(n.File)
		if err != nil {
			return nil, err
		}
		defer f.Close() //nolint:errcheck // read-only
		in = f
	}

	// The users are listed only if a line is ambiguous, so a plain list costs no request.
	var listErr error
	existing := sync.OnceValue(func() map[string]bool {
		all := map[string]bool{}
		listErr = eachUser(ctx, e, func(u *admin.User) { all[u.Username] = true })
		return all
	})
	names, err := userfile.ReadNames(in, func(name string) bool { return existing()[name] })
	switch {
	case listErr != nil:
		return nil, listErr
	case errors.Is(err, userfile.ErrInvalid):
		return nil, UsageError(err.Error() + "\nnothing was changed")
	case err != nil:
		return nil, err
	case len(names.List) == 0:
		return nil, UsageError("the file has no names" + when(names.Column != "", " below its header"))
	case names.Column != "":
		e.note("note: the first row is a header; reading the names in the column %q", names.Column)
	}
	return names.List, nil
}

func eachUser(ctx context.Context, e *Env, visit func(*admin.User)) error {
	return eachPage(ctx, e, pages{path: "/users", field: "users", size: userPage}, func(page []object[admin.User]) error {
		for i := range page {
			visit(&page[i].value)
		}
		return nil
	})
}
