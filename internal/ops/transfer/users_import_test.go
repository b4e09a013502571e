package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/userfile"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func newUsersTransfer(t *testing.T) *Transfer {
	list, err := users.Open(users.Options{})
	testutil.Must(t, err)
	return New(Options{Users: list, Dir: t.TempDir()})
}

func plainUsers(n int) io.Reader {
	var b strings.Builder
	b.WriteString("username,password\n")
	for i := range n {
		fmt.Fprintf(&b, "%d,secret\n", i)
	}
	return strings.NewReader(b.String())
}

// betweenBatches returns options that call f after each batch but the last.
func betweenBatches(f func() error) UsersOptions {
	return UsersOptions{
		ShadowOf: func(string) string { time.Sleep(time.Second); return "" }, // makes progress due
		Progress: func(r UsersReport) error {
			if r.Processed == 0 {
				return nil
			}
			return f()
		},
	}
}

func TestInterruptedUsersImportKeepsItsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = batchPasswords + 2
		tr, last := newUsersTransfer(t), fmt.Sprint(total-1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r, err := tr.ImportUsers(ctx, plainUsers(total), betweenBatches(func() error { cancel(); return nil }))
		if !errors.Is(err, context.Canceled) || r.Done || r.Created != batchPasswords || tr.opts.Users.Count() != batchPasswords {
			t.Fatalf("%+v, %v", r, err)
		}

		// A deletion neither waits for the import nor is undone by it.
		_, err = tr.opts.Users.Set(t.Context(), []users.Change{{Name: last}})
		testutil.Must(t, err)
		r, err = tr.ImportUsers(t.Context(), plainUsers(total), betweenBatches(func() error {
			if _, err := tr.ImportUsers(t.Context(), plainUsers(1), UsersOptions{}); !errors.Is(err, ErrBusy) {
				t.Errorf("a second import: %v", err)
			}
			_, err := tr.opts.Users.Delete(t.Context(), []string{last})
			return err
		}))
		if err != nil || !r.Done || r.Unchanged != batchPasswords || r.Created != 1 || r.Revoked.Count != 1 {
			t.Fatalf("%+v, %v", r, err)
		}
	})
}

func TestIncompleteUploadImportsNoUsers(t *testing.T) {
	tr := newUsersTransfer(t)
	_, cut := tr.ImportUsers(t.Context(), io.MultiReader(plainUsers(3), iotest.ErrReader(io.ErrUnexpectedEOF)), UsersOptions{})
	tr.opts.WriteCopy = func(int64, func() error) error { return store.ErrFull }
	_, full := tr.ImportUsers(t.Context(), plainUsers(3), UsersOptions{})
	if !errors.Is(cut, io.ErrUnexpectedEOF) || !errors.Is(full, store.ErrFull) || tr.opts.Users.Count() > 0 {
		t.Fatal(cut, full, tr.opts.Users.Count())
	}
}

func TestExportWithTooManyTombstonesIsRefused(t *testing.T) {
	list, err := users.Open(users.Options{MaxBytes: 150 * batchUsers}) // the first batch fits
	testutil.Must(t, err)
	var file bytes.Buffer
	w := exportfile.NewWriter[int](&file, exportfile.Header{ID: "x", Version: exportfile.VersionWithUsers})
	for i := range 2 * batchUsers {
		testutil.Must(t, w.Write(exportfile.Record{User: &exportfile.User{Name: fmt.Sprint(i), Revoked: 1, Version: 1}}))
	}
	testutil.Must(t, w.Finish())
	tr := New(Options{Users: list, Dir: t.TempDir(), AcceptsUsers: func() bool { return false }})
	if _, err := tr.ImportFrom(t.Context(), &file, ImportOptions{}); !errors.Is(err, users.ErrFull) || list.Len() > 0 {
		t.Fatal(err, list.Len())
	}
}

func TestPasswordsDoNotReachTheDisk(t *testing.T) {
	c, err := newSecretCopy(t.TempDir())
	testutil.Must(t, err)
	defer c.close()
	testutil.Must(t, c.fill(plainUsers(1), nil))
	if b, err := io.ReadAll(io.NewSectionReader(c.file, 0, 100)); err != nil || len(b) == 0 || strings.Contains(string(b), "secret") {
		t.Fatalf("%q, %v", b, err)
	}
}

func TestForeignFileIsNotCopied(t *testing.T) {
	c, err := newSecretCopy(t.TempDir())
	testutil.Must(t, err)
	defer c.close()
	const size = 8 << 20
	in := bytes.NewReader(make([]byte, size))
	if err := c.fill(in, nil); !errors.Is(err, userfile.ErrInvalid) || in.Len() < size/2 {
		t.Errorf("%v, with %d bytes left", err, in.Len())
	}
}
