package admin

import (
	"context"
	"errors"
	"io"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Transfer is the part of transfer.Transfer that Admin uses.
type Transfer interface {
	Export(ctx context.Context, w io.Writer) error
	ImportFrom(ctx context.Context, in io.Reader, o transfer.ImportOptions) (*transfer.Report, error)
	ImportUsers(ctx context.Context, in io.Reader, o transfer.UsersOptions) (*transfer.UsersReport, error)
}

var errNoTransfer = &Error{Kind: NotFound, Title: "this node can neither export nor import"}

// Export writes all users, persistent sessions, pending messages and retained messages to w.
func (a *Admin) Export(ctx context.Context, w io.Writer) error {
	var err error = errNoTransfer
	if a.opts.Transfer != nil {
		err = ExplainTransferError(a.opts.Transfer.Export(ctx, w))
	}
	a.audit(ctx, "export", about("users, sessions and retained messages"), err)
	return err
}

// Import reads an export, and adds the sessions and retained messages that do not exist yet.
func (a *Admin) Import(ctx context.Context, in io.Reader, o transfer.ImportOptions) (*transfer.Report, error) {
	report, err := a.importFrom(ctx, in, o)

	text := "sessions and retained messages"
	if err == nil {
		text = termtext.Plural(report.Sessions, "session") + " and " + termtext.Plural(report.Retained, "retained message")
		if changed := report.Users + report.Revocations; changed > 0 {
			text = termtext.Plural(changed, "user") + ", " + text
		}
	}
	a.audit(ctx, "import", about(text), err)
	return report, err
}

func (a *Admin) importFrom(ctx context.Context, in io.Reader, o transfer.ImportOptions) (*transfer.Report, error) {
	if a.opts.Transfer == nil {
		return nil, errNoTransfer
	}
	report, err := a.opts.Transfer.ImportFrom(ctx, in, o)
	return report, ExplainTransferError(err)
}

// ExplainTransferError converts the error of an export or import, which may be nil, to an Error.
func ExplainTransferError(err error) error {
	const repeat = "run the same command again; a repeated import continues without duplicates"
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exportfile.ErrInvalid):
		return &Error{Kind: Invalid, Title: "nothing was imported", Detail: err.Error(), Hint: "send the unchanged output of an export"}
	case errors.Is(err, transfer.ErrBusy), errors.Is(err, transfer.ErrLegacyNodes):
		return &Error{Kind: Conflict, Title: "nothing was imported", Detail: err.Error(), Hint: "try again afterward"}
	case errors.Is(err, transfer.ErrUsersNotAccepted), errors.Is(err, transfer.ErrUsersRefused):
		return explainUsersImport(err)
	case errors.Is(err, store.ErrFull):
		return &Error{Kind: Unavailable, Title: "the store is full", Detail: err.Error(), Hint: "free disk space, and " + repeat}
	}
	return &Error{Kind: Unavailable, Title: "the transfer did not finish", Detail: err.Error(), Hint: repeat}
}
