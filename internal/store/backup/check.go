package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// AddFile adds a file of the data directory to an archive. It returns the error of content.
type AddFile = func(name string, size int64, content func(io.Writer) error) error

// List is a part of the data directory that startup verifies, but that is outside the store, such
// as the users.
type List struct {
	Files []string // the names of all files that it may have
	// Copy passes its files in dir to add. It fails if startup would refuse them.
	Copy func(dir string, add AddFile) error
}

func isInList(lists []List, name string) bool {
	return slices.ContainsFunc(lists, func(l List) bool { return slices.Contains(l.Files, name) })
}

// ErrNotRehearsed means that Rehearse has done no more than Verify, for lack of temporary space.
var ErrNotRehearsed = errors.New("the archive matches its checksums, but it is not known whether the store in it can be opened")

// Rehearse is like Verify, but also makes the checks of Restore. It uses a temporary directory in
// scratch, which needs room for the view, the lists and two segments.
func (r *Reader) Rehearse(scratch string) error {
	dir, err := os.MkdirTemp(scratch, "rocketmqtt-verify-")
	if err != nil {
		return notRehearsed(r.Verify(), err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // read-only

	var failed error
	unpacked := local.NewUnpacked(vfs.Default, dir)
	err = r.each(func(name string, size int64, content io.Reader) error {
		if top, _, _ := strings.Cut(name, "/"); failed == nil && (local.Owns(top) || isInList(r.Lists, name)) {
			failed = errors.Join(createFile(root, name, size, content, false), unpacked.DiscardBefore(name))
		}
		_, err := io.Copy(io.Discard, content)
		return err
	})
	if err == nil && failed == nil {
		failed = r.checkUnpacked(unpacked, dir)
	}
	if err != nil || errno.IsNoSpace(failed) || errors.Is(failed, errNoRoom) {
		return notRehearsed(err, failed)
	}
	return failed
}

// notRehearsed returns the error of an invalid archive, or else ErrNotRehearsed with its cause.
func notRehearsed(invalid, cause error) error {
	if invalid != nil {
		return invalid
	}
	return fmt.Errorf("%w: %w", ErrNotRehearsed, cause)
}

// checkUnpacked returns an error unless a broker can start with the files in dir.
func (r *Reader) checkUnpacked(unpacked *local.Unpacked, dir string) (err error) {
	const remedy = "to repair it, unpack it with tar and use its directory data as dataDir"
	r.LostRecords, err = unpacked.Check()
	switch {
	case errors.Is(err, local.ErrNeedsRepair):
		return fmt.Errorf("the store in the archive was already damaged and cannot be opened; %s: %w", remedy, err)
	case err != nil:
		return fmt.Errorf("the archive matches its checksums, but the store in it cannot be opened: %w", err)
	}
	for _, l := range r.Lists {
		if err := l.Copy(dir, func(_ string, _ int64, content func(io.Writer) error) error { return content(io.Discard) }); err != nil {
			return fmt.Errorf("a list in the archive cannot be loaded; %s: %w", remedy, err)
		}
	}
	return nil
}
