package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
)

type usersImport struct {
	File string `arg:"" help:"mosquitto's password file or dynamic-security.json, CSV or JSON from EMQX or a database, or - for standard input."`
}

// Help returns the text that is printed after the usage line.
func (*usersImport) Help() string {
	return "CSV needs a header such as username,password or user_id,password_hash,salt. Nothing changes unless the whole file is valid. " +
		"Existing users get the password in the file, and deleted users stay deleted. An interrupted import can be repeated. " +
		"Example: rocketmqtt users import /etc/mosquitto/passwd"
}

// Execute implements Command.
func (c *usersImport) Execute(ctx context.Context, e *Env) error {
	in := e.Stdin
	if c.File != "-" {
		f, err := os.Open(c.File)
		if err != nil {
			return err
		}
		defer f.Close() //nolint:errcheck // read-only
		if info, err := f.Stat(); err == nil && info.IsDir() {
			return fmt.Errorf("%s is a directory; name the file in it", c.File)
		}
		in = f
	}
	body, err := e.API.Stream(ctx, http.MethodPost, "/users/import", nil, in)
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // read-only
	report, err := followUsersImport(e, body)
	if err != nil {
		e.note("the users that were imported so far are kept; run the same command again to import the rest")
		return err
	}
	r := &report.value
	err = e.report(report, "imported %s: %s created, %s replaced, %s unchanged",
		termtext.Plural(r.Total-r.Revoked.Count, "user"), number(r.Created), number(r.Replaced), number(r.Unchanged))
	for _, line := range r.Lines() {
		e.note("%s", line)
	}
	return err
}

// followUsersImport prints the progress, and returns the final report.
func followUsersImport(e *Env, body io.Reader) (report object[transfer.UsersReport], err error) {
	const interval = 2 * time.Second
	began, last := time.Now(), time.Now()
	for lines := json.NewDecoder(body); ; {
		switch err := lines.Decode(&report); {
		case err != nil || report.value.Done:
			return report, err
		case report.value.Processed == 0:
			e.note("the file is valid; importing %s", termtext.Plural(report.value.Total, "user"))
		case time.Since(last) >= interval:
			last = time.Now()
			done, total := report.value.Processed, report.value.Total
			left := time.Since(began) / time.Duration(done) * time.Duration(total-done)
			e.note("%s of %s users (%d%%), about %v left",
				number(done), number(total), 100*done/max(total, 1), left.Truncate(time.Second)+time.Second)
		}
	}
}
