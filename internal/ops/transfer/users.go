package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
)

// Errors of an import that has changed nothing. ErrUsersRefused also wraps the error of the list.
var (
	ErrUsersNotAccepted = errors.New("the file contains users, but no listener accepts the login method users")
	ErrUsersRefused     = errors.New("the users in the file cannot be stored")
)

// begin writes the header, the users and their tombstones. Only a file that has some gets the newer
// format version, so that release 0.4 can read all others.
func (e *exporter) begin(w io.Writer, header exportfile.Header) error {
	records, err := e.Users.Records(e.ctx)
	if err != nil {
		return fmt.Errorf("read the users: %w", err)
	}
	for r := range records {
		if e.w == nil {
			header.Version, header.Secrets = exportfile.VersionWithUsers, exportfile.SecretsNotice
			e.w = e.newWriter(w, header)
		}
		if err := cmp.Or(e.ctx.Err(), e.w.Write(exportfile.Record{User: exportfile.NewUser(r)})); err != nil {
			return err
		}
	}
	if e.w == nil {
		e.w = e.newWriter(w, header)
	}
	return nil
}

func (e *exporter) newWriter(w io.Writer, header exportfile.Header) *exportfile.Writer[messageKey] {
	const idSize = 32 // bytes in the Writer's map
	out := exportfile.NewWriter[messageKey](w, header)
	out.MaxIDs = min(int(e.batchBytes()/idSize), out.MaxIDs)
	return out
}

// readUsers yields the users and tombstones, which are at the start of an export. It reports a
// failure in *failed.
func readUsers(file io.ReaderAt, failed *error) iter.Seq[users.Record] {
	return func(yield func(users.Record) bool) {
		r, err := exportfile.NewReader(io.NewSectionReader(file, 0, math.MaxInt64))
		for err == nil {
			var rec *exportfile.Record
			rec, err = r.Next()
			if err == nil && (rec.User == nil || !yield(rec.User.Stored())) {
				return
			}
		}
		if !errors.Is(err, io.EOF) {
			*failed = err
		}
	}
}

// checkUsers returns an error unless all users of an export can be imported.
func (t *Transfer) checkUsers(ctx context.Context, file io.ReaderAt) (err error) {
	if !t.opts.AcceptsUsers() {
		for r := range readUsers(file, &err) {
			if r.Hash != "" {
				return ErrUsersNotAccepted
			}
		}
	}
	if refusal := t.opts.Users.CheckRecords(ctx, readUsers(file, &err)); refusal != nil {
		return fmt.Errorf("%w: %w", ErrUsersRefused, refusal)
	}
	return err
}

// addUser collects a record for mergeUsers.
func (im *importer) addUser(ctx context.Context, u *exportfile.User) error {
	if u.Hash == "" {
		im.tombstones = append(im.tombstones, u.Stored())
	} else {
		im.users = append(im.users, u.Stored())
	}
	if len(im.users)+len(im.tombstones) < batchUsers {
		return nil
	}
	return im.mergeUsers(ctx)
}

// mergeUsers stores the collected records. They need no journal, because their versions show
// whether the list already has them.
func (im *importer) mergeUsers(ctx context.Context) (err error) {
	if len(im.users)+len(im.tombstones) == 0 {
		return nil
	}
	var revocations, applied int
	if len(im.tombstones) > 0 {
		revocations, err = im.Users.MergeRecords(ctx, im.tombstones)
	}
	if len(im.users) > 0 && err == nil {
		applied, err = im.Users.MergeRecords(ctx, im.users)
	}
	if err != nil {
		return fmt.Errorf("store the users: %w", err)
	}
	kept := len(im.users) + len(im.tombstones) - applied - revocations
	for i := range im.users {
		if u, _ := im.Users.Find(im.users[i].Name); u.Revoked {
			im.leaveOut(aUser, u.Name, "it has been deleted on this broker; rocketmqtt users add enrolls it again")
			kept--
		}
	}
	im.count(func(r *Report) {
		r.Users += int64(applied)
		r.Revocations += int64(revocations)
		r.UsersKept += int64(max(kept, 0)) // a user may have been deleted right after the merge
	})
	im.users, im.tombstones = nil, nil
	return nil
}
