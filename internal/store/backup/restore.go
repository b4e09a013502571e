package backup

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// A data directory is often a mount point, which cannot be renamed. Restore therefore unpacks the
// archive into a subdirectory, and moves the entries up once everything has been verified. Those
// moves are not atomic as a group, so incompleteMark keeps a broker from starting in between.

// ErrInUse means that another process has locked the data directory.
var ErrInUse = local.ErrInUse

// ErrNotEmpty means that Restore would replace existing files.
var ErrNotEmpty = errors.New("is not empty")

var errNoRoom = errors.New("not enough space")

// Restore reads the rest of the archive into the data directory dir. If the archive is invalid, the
// directory is left as it was. If replace is true, existing files are moved to a subdirectory,
// whose path is returned.
func (r *Reader) Restore(dir string, replace bool) (replaced string, err error) {
	undo, err := prepareDir(dir)
	defer func() {
		if err != nil {
			undo()
		}
	}()
	if err != nil {
		return "", err
	}
	lock, err := lockDir(dir)
	if err != nil {
		undo = func() {} // the lock file may belong to a broker that has just started
		return "", err
	}
	defer lock.Close() //nolint:errcheck // the file has no content
	old, err := listEntries(dir)
	if err != nil {
		return "", err
	}
	if len(old) > 0 && !replace {
		return "", fmt.Errorf("%s %w: it contains %q", dir, ErrNotEmpty, old[0])
	}
	staging := filepath.Join(dir, stagingDir)
	defer os.RemoveAll(staging) //nolint:errcheck // the next restore tries again
	if err := r.unpack(staging); err != nil {
		return "", err
	}
	if err := r.checkUnpacked(local.NewUnpacked(vfs.Default, staging), staging); err != nil {
		return "", err
	}
	if err := r.completeStaging(staging); err != nil {
		return "", err
	}
	return r.install(dir, old)
}

// prepareDir creates dir if necessary. undo removes the directories that it created, and a lock
// file that does not exist yet.
func prepareDir(dir string) (undo func(), err error) {
	var created []string
	for p := filepath.Join(dir, local.LockFile); p != filepath.Dir(p); p = filepath.Dir(p) {
		if _, err := os.Lstat(p); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		created = append(created, p)
	}
	err = kv.MakeDir(vfs.Default, dir)
	for i := len(created) - 1; i > 0 && err == nil; i-- { // the lock file comes first in the list
		err = inheritOwner(created[i])
	}
	return func() {
		for _, p := range created {
			_ = os.Remove(p)
		}
	}, err
}

// lockDir locks a data directory, and makes sure that its owner can use the lock file later.
func lockDir(dir string) (io.Closer, error) {
	lock, err := local.LockDir(dir)
	if err != nil {
		return nil, err
	}
	if err := inheritOwner(filepath.Join(dir, local.LockFile)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// listEntries returns the entries of dir that a restore moves.
func listEntries(dir string) ([]string, error) {
	names, err := vfs.Default.List(dir)
	slices.Sort(names)
	return slices.DeleteFunc(names, staysInPlace), err
}

// unpack writes the data files to a new directory, and syncs them.
func (r *Reader) unpack(staging string) error {
	if err := errors.Join(os.RemoveAll(staging), os.Mkdir(staging, 0o700)); err != nil {
		return err
	}
	if err := CheckSpace(filepath.Dir(staging), r.Manifest.Bytes); err != nil {
		return err
	}
	root, err := os.OpenRoot(staging)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // read-only
	return r.each(func(name string, size int64, content io.Reader) error {
		return createFile(root, name, size, content, true)
	})
}

// completeStaging adds what the archive cannot know, and makes the staged directory durable.
func (r *Reader) completeStaging(staging string) (err error) {
	var disowned []string
	if r.CarryOver != nil {
		disowned, err = r.CarryOver(staging)
		if err != nil {
			return err
		}
	}
	if err := addToMark(filepath.Join(staging, restoredMark), disowned); err != nil {
		return err
	}
	return filepath.WalkDir(staging, func(path string, d fs.DirEntry, err error) error {
		if err == nil {
			err = inheritOwner(path)
		}
		if err == nil && d.IsDir() {
			err = kv.SyncDir(vfs.Default, path)
		}
		return err
	})
}

// addToMark appends names to restoredMark. The archives of version 0.5 and earlier lack that file,
// and the archive of a directory that was restored and never started already has names in it.
func addToMark(path string, names []string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600) //nolint:gosec // it is in the operator's data directory
	if err != nil {
		return err
	}
	if len(names) > 0 {
		_, err = f.WriteString(strings.Join(names, "\n") + "\n")
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// createFile refuses a member before it fills the disk. The manifest cannot rule that out, because
// it counts neither directories nor the unused parts of blocks.
func createFile(root *os.Root, name string, size int64, content io.Reader, sync bool) error {
	const spare = 1 << 20
	if err := CheckSpace(root.Name(), min(size, math.MaxInt64-spare)+spare); err != nil {
		return err
	}
	if err := root.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err == nil && sync {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// install moves the old entries of dir aside, and the staged ones into their place.
func (r *Reader) install(dir string, old []string) (replaced string, err error) {
	staging, mark := filepath.Join(dir, stagingDir), filepath.Join(dir, incompleteMark)
	staged, err := listEntries(staging)
	if err != nil {
		return "", err
	}
	if err := errors.Join(os.WriteFile(mark, nil, 0o600), kv.SyncDir(vfs.Default, dir)); err != nil {
		return "", err
	}
	if len(old) > 0 {
		replaced = filepath.Join(dir, replacedPrefix+time.Now().UTC().Format("20060102T150405.000Z"))
		err = os.Mkdir(replaced, 0o700)
		if err == nil {
			err = errors.Join(inheritOwner(replaced), moveEntries(dir, replaced, r.linkLists(dir, replaced, old, staged)))
		}
	}
	if err == nil {
		err = moveEntries(staging, dir, staged)
	}
	if err != nil {
		return "", fmt.Errorf("%w; the restore is incomplete, and the broker does not start until it has been repeated", err)
	}
	return replaced, errors.Join(os.Remove(mark), kv.SyncDir(vfs.Default, dir))
}

// linkLists keeps the old files of the lists as hard links in replaced, and returns the old entries
// that still have to be moved. The staged files then replace them atomically, so a restore that is
// repeated after a crash finds every revocation in dir. Without links, they are moved too.
func (r *Reader) linkLists(dir, replaced string, old, staged []string) (rest []string) {
	return slices.DeleteFunc(old, func(name string) bool {
		return isInList(r.Lists, name) && slices.Contains(staged, name) &&
			os.Link(filepath.Join(dir, name), filepath.Join(replaced, name)) == nil
	})
}

func moveEntries(from, to string, names []string) error {
	for _, name := range names {
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return kv.SyncDir(vfs.Default, to)
}

// CheckComplete returns an error if a restore was interrupted while it was moving files into dir.
func CheckComplete(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, incompleteMark)); err == nil {
		return fmt.Errorf("a restore into %s has not finished; if it was interrupted, run rocketmqtt restore --force again", dir)
	}
	return nil
}

// AfterRestore calls apply if dir has been restored since apply last succeeded. A crash can cause a
// second call.
func AfterRestore(dir string, apply func() error) error {
	mark := filepath.Join(dir, restoredMark)
	if _, err := os.Stat(mark); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := apply(); err != nil {
		return err
	}
	return errors.Join(os.Remove(mark), kv.SyncDir(vfs.Default, dir))
}

// Disowned returns the result of Reader.CarryOver to the function that AfterRestore calls.
func Disowned(dir string) ([]string, error) {
	mark := filepath.Join(dir, restoredMark)
	// An empty file that an operator has created need not be readable.
	if info, err := os.Stat(mark); err != nil || info.Size() == 0 {
		return nil, err
	}
	names, err := os.ReadFile(mark) //nolint:gosec // it is in the operator's data directory
	return strings.FieldsFunc(string(names), func(r rune) bool { return r == '\n' }), err
}

// CheckSpace returns an error if the file system of dir is known to have less than n bytes free.
func CheckSpace(dir string, n int64) error {
	if usage, err := vfs.Default.GetDiskUsage(dir); err == nil && usage.TotalBytes > 0 && usage.AvailBytes < uint64(n) {
		return fmt.Errorf("%w: %s has %d bytes free, but %d are needed; free some, or choose another disk",
			errNoRoom, dir, usage.AvailBytes, n)
	}
	return nil
}
