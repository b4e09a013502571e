package admin

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
)

// ImportUsers creates or replaces the users in a credential file.
func (a *Admin) ImportUsers(ctx context.Context, in io.Reader, progress func(transfer.UsersReport) error) (*transfer.UsersReport, error) {
	subject := auditSubject{text: "a file", target: newTarget(health.UserSubject)}
	report, err := a.importUsers(ctx, in, transfer.UsersOptions{Progress: progress, Changed: subject.target.add})
	if err == nil {
		subject.text = fmt.Sprintf("%d created and %d replaced", report.Created, report.Replaced)
		report.Notes = append(report.Notes, a.volatilityNotes("users")...)
	}
	a.audit(ctx, "import users", subject, err)
	return report, err
}

func (a *Admin) importUsers(ctx context.Context, in io.Reader, o transfer.UsersOptions) (*transfer.UsersReport, error) {
	if a.opts.Transfer == nil {
		return nil, errNoTransfer
	}
	if err := a.checkUsersAccepted(); err != nil {
		return nil, err
	}

	o.ShadowOf, o.OverriddenBy = a.opts.ShadowOf, func(name string) string { return a.opts.RankOf(name).Overrides }
	report, err := a.opts.Transfer.ImportUsers(ctx, in, o)
	if err == nil {
		return report, nil
	}
	e := explainUsersImport(err)
	if report != nil {
		e.Title = "the import did not finish"
		e.Detail = fmt.Sprintf("%d of %d users are done: %s", report.Processed, report.Total, e.Detail)
	}
	return nil, e
}

// explainUsersImport converts the reason why users were not imported to an Error.
func explainUsersImport(err error) *Error {
	e := &Error{Kind: Unavailable, Title: "nothing was imported", Detail: err.Error()}
	var refusal *Error
	switch {
	case errors.Is(err, userfile.ErrInvalid):
		e.Kind, e.Hint = Invalid, "correct the file (docs/reference/user-files.md), and import it again; curl needs --data-binary"
	case errors.Is(err, transfer.ErrBusy):
		e.Kind, e.Hint = Conflict, "try again afterward"
	case errors.Is(err, transfer.ErrUsersNotAccepted):
		e.Kind, e.Hint = Conflict, "add users to the setting login, as in --set login=users, and import the file again"
	case (errors.Is(err, users.ErrFull) || errors.Is(err, users.ErrOldNodes)) && errors.As(usersError(err), &refusal):
		e.Kind, e.Hint = refusal.Kind, refusal.Hint
	default:
		e.Hint = "check the disk space and rocketmqtt status, and import the same file again"
	}
	return e
}
