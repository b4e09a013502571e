package transfer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
)

const (
	// A batch ends at the first of these limits. Other changes of users wait for at most the write
	// of one batch, and an interruption loses at most the hashing for one.
	batchUsers     = 2000
	batchPasswords = 25

	// importTurnTimeout lets an import that was just interrupted end before its repetition begins.
	importTurnTimeout = 5 * time.Second
	maxUserNames      = 100
)

// UsersReport is the progress or the result of ImportUsers.
type UsersReport struct {
	Total     int64 `json:"total"`
	Processed int64 `json:"processed"`
	Created   int64 `json:"created"`
	Replaced  int64 `json:"replaced"`
	Unchanged int64 `json:"unchanged"`
	UserWarnings
	Done bool `json:"done"` // false in a progress report, which has no warnings
}

// UserWarnings lists what may not work as it did on the previous broker.
type UserWarnings struct {
	Revoked        UserNames `json:"revoked,omitzero"`    // skipped
	Shadowed       UserNames `json:"shadowed,omitzero"`   // stored, but ShadowedBy decides
	Superusers     UserNames `json:"superusers,omitzero"` // stored as ordinary users
	Overriding     UserNames `json:"overriding,omitzero"` // stored, and decides instead of Overrides
	ShadowedBy     string    `json:"shadowedBy,omitempty"`
	Overrides      string    `json:"overrides,omitempty"`
	AssumedSHA256  int64     `json:"assumedSha256,omitempty"`
	IgnoredColumns []string  `json:"ignoredColumns,omitempty"`
	Notes          []string  `json:"notes,omitempty"`
}

// UserNames counts users, and names the first maxUserNames of them.
type UserNames struct {
	Count int64    `json:"count"`
	Names []string `json:"names"`
}

func (n *UserNames) add(name string) {
	n.Count++
	if n.Count <= maxUserNames {
		n.Names = append(n.Names, name)
	}
}

// UsersOptions holds the callbacks of ImportUsers, which run on the caller's goroutine.
type UsersOptions struct {
	// ShadowOf describes the login method that decides about a name first, or returns "".
	ShadowOf func(name string) string
	// OverriddenBy, if not nil, describes the method that a stored user precedes, or returns "".
	OverriddenBy func(name string) string
	// Changed, if not nil, is called for each user that was created or got another password.
	Changed func(name string)
	// Progress is called when the file has been checked, and then about once per second. An error
	// ends the import.
	Progress func(UsersReport) error
}

// ImportUsers creates or replaces the users in a credential file, except revoked ones. It checks
// the whole file first, and returns no report if that fails. After a later error, the report counts
// the users that are stored, and another call imports the rest.
func (t *Transfer) ImportUsers(ctx context.Context, in io.Reader, o UsersOptions) (*UsersReport, error) {
	select {
	case t.importingUsers <- struct{}{}:
		defer func() { <-t.importingUsers }()
	case <-time.After(importTurnTimeout):
		return nil, ErrBusy
	}
	file, err := newSecretCopy(t.opts.Dir)
	if err != nil {
		return nil, err
	}
	defer file.close()
	if err := file.fill(in, t.opts.WriteCopy); err != nil {
		return nil, err
	}
	im := &usersImporter{UsersOptions: o, list: t.opts.Users}
	if err := im.check(ctx, userfile.NewReader(file.open())); err != nil {
		return nil, err
	}
	err = im.apply(ctx, userfile.NewReader(file.open()))
	im.report.Done = err == nil
	return &im.report, err
}

// usersImporter is one run of ImportUsers.
type usersImporter struct {
	UsersOptions
	list     *users.List
	report   UsersReport
	reported time.Time
}

func changeOf(u userfile.User) users.Change {
	u.UnlessRevoked = true
	return u.Change
}

func (im *usersImporter) check(ctx context.Context, file *userfile.Reader) error {
	refusal := im.list.Check(ctx, func(yield func(users.Change) bool) {
		for u := range file.Users {
			im.report.Total++
			if ctx.Err() != nil || !yield(changeOf(u)) {
				return
			}
		}
	})
	im.report.IgnoredColumns, im.report.Notes = file.Ignored, file.Notes
	return cmp.Or(ctx.Err(), file.Err(), refusal)
}

func (im *usersImporter) apply(ctx context.Context, file *userfile.Reader) error {
	var batch []userfile.User
	passwords := 0
	for u := range file.Users {
		if len(batch) == batchUsers || passwords == batchPasswords {
			if err := im.store(ctx, batch); err != nil {
				return err
			}
			batch, passwords = batch[:0], 0
		}
		batch = append(batch, u)
		if u.Password != "" {
			passwords++
		}
	}
	if err := file.Err(); err != nil {
		return err
	}
	return im.store(ctx, batch)
}

func (im *usersImporter) store(ctx context.Context, batch []userfile.User) error {
	if err := errors.Join(ctx.Err(), im.reportProgress()); err != nil {
		return err
	}
	changes := make([]users.Change, len(batch))
	for i, u := range batch {
		changes[i] = changeOf(u)
	}
	results, err := im.list.Set(ctx, changes)
	if err != nil {
		return err
	}
	for i, result := range results {
		im.count(&batch[i], result.Outcome)
	}
	return nil
}

func (im *usersImporter) reportProgress() error {
	if time.Since(im.reported) < time.Second {
		return nil
	}
	counts := im.report
	counts.UserWarnings, im.reported = UserWarnings{}, time.Now()
	return im.Progress(counts)
}

func (im *usersImporter) count(u *userfile.User, outcome users.Outcome) {
	r := &im.report
	r.Processed++
	// This includes a revoked user, whom the password file still admits.
	if by := im.ShadowOf(u.Name); by != "" {
		r.Shadowed.add(u.Name)
		r.ShadowedBy = cmp.Or(r.ShadowedBy, by)
	}
	switch outcome {
	case users.Created:
		r.Created++
	case users.Replaced:
		r.Replaced++
	case users.Unchanged:
		r.Unchanged++
	case users.Skipped:
		r.Revoked.add(u.Name)
		return
	}
	if im.Changed != nil && outcome != users.Unchanged {
		im.Changed(u.Name)
	}
	if im.OverriddenBy != nil {
		if method := im.OverriddenBy(u.Name); method != "" {
			r.Overriding.add(u.Name)
			r.Overrides = cmp.Or(r.Overrides, method)
		}
	}
	if u.Superuser {
		r.Superusers.add(u.Name)
	}
	if u.AssumedSHA256 {
		r.AssumedSHA256++
	}
}
