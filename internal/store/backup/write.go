package backup

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

const (
	maxOtherFiles = 10_000
	maxSkipped    = 20
)

// WriteRunning writes an archive of the data directory dir, whose store s is open. version is
// recorded in the manifest. If it finds new damage, it fails and leaves the archive incomplete.
func WriteRunning(w io.Writer, s *local.Store, dir, version string, lists ...List) error {
	began := time.Now()
	snap, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Close()
	return write(w, snap, dir, lists, Manifest{Version: version, Created: began})
}

// WriteStopped is like WriteRunning for a directory that no process is using. It returns
// ErrInUse otherwise.
func WriteStopped(w io.Writer, dir, version string, lists ...List) error {
	if _, err := os.Stat(filepath.Join(dir, local.LogDir)); err != nil {
		return fmt.Errorf("%s holds no standalone store: %w", dir, err)
	}
	if err := CheckComplete(dir); err != nil {
		return err
	}
	switch lock, err := lockDir(dir); {
	case err == nil:
		defer lock.Close() //nolint:errcheck // nothing was written
	case !errno.IsReadOnly(err): // no broker can run on a read-only file system
		return err
	}
	snap, err := local.SnapshotOfStopped(vfs.Default, dir)
	if err != nil {
		return err
	}
	return write(w, snap, dir, lists, Manifest{Version: version, Created: time.Now()})
}

// write completes the manifest m, and writes the members in the order that the format requires.
func write(w io.Writer, snap *local.Snapshot, dir string, lists []List, m Manifest) error {
	m.Format, m.Created = format, m.Created.UTC().Truncate(time.Second)
	m.Sessions, m.Retained = snap.Sessions, snap.Retained
	others, err := listOtherFiles(dir, &m)
	if err != nil {
		return err
	}
	for _, f := range snap.Files {
		m.Bytes += f.Size
	}
	if slices.Contains(others, usersFile) {
		m.Secrets = "This archive contains password hashes. Keep it private."
	}
	manifest, err := json.MarshalIndent(&m, "", "  ")
	if err != nil {
		return err
	}

	a := &writer{tar: tar.NewWriter(w), time: m.Created, announced: m.Bytes}
	if err := a.addBytes(manifestName, append(manifest, '\n')); err != nil {
		return err
	}
	if err := a.addOtherFiles(dir, others, lists); err != nil {
		return err
	}
	for _, f := range snap.Files {
		if err := a.addData(f.Name, f.Size, func(w io.Writer) error { return snap.Copy(w, f) }); err != nil {
			return err
		}
	}
	if err := a.addBytes(sumsName, a.sums); err != nil {
		return err
	}
	return a.tar.Close()
}

// addOtherFiles adds the files that do not belong to the store. It may modify names, which is the
// result of listOtherFiles.
func (a *writer) addOtherFiles(dir string, names []string, lists []List) error {
	// The archive carries the mark, because the state also goes back in time if an operator unpacks
	// it with tar. See AfterRestore.
	if !slices.Contains(names, restoredMark) {
		if err := a.addBytes(dataPrefix+restoredMark, nil); err != nil {
			return err
		}
	}

	// A list copies its own files, because a plain copy could archive one that startup refuses.
	for _, l := range lists {
		if err := l.Copy(dir, a.addData); err != nil {
			return err
		}
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return isInList(lists, name) }) {
		if err := a.addFile(dir, name); err != nil {
			return err
		}
	}
	return nil
}

// listOtherFiles returns the files in dir that do not belong to a store, such as the bans. It
// updates m.Bytes and m.Skipped.
func listOtherFiles(dir string, m *Manifest) (names []string, err error) {
	fsys := os.DirFS(dir)
	err = fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case isExcluded(name) && d.IsDir():
			return fs.SkipDir
		case isExcluded(name):
			return nil
		case err != nil || d.IsDir():
			return err
		}

		// Unlike d, Stat follows a symbolic link, so a link to a file is archived as that file.
		switch info, err := fs.Stat(fsys, name); {
		case err == nil && info.Mode().IsRegular() && isValidName(name):
			names, m.Bytes = append(names, name), m.Bytes+info.Size()
		case len(m.Skipped) < maxSkipped:
			m.Skipped = append(m.Skipped, name)
		}
		if len(names) > maxOtherFiles {
			return fmt.Errorf("it has more than %d files that are not the store's; give the broker a directory of its own", maxOtherFiles)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	return names, nil
}

// isExcluded reports whether listOtherFiles leaves out a path, with everything below it.
func isExcluded(name string) bool {
	isTopLevel := filepath.Dir(name) == "."
	return local.Owns(name) || name == RocketMQDir || (isTopLevel && staysInPlace(name))
}

// writer writes the members of an archive and collects their checksums.
type writer struct {
	tar  *tar.Writer
	time time.Time
	sums []byte

	announced, written int64 // the bytes of the data files
}

func (a *writer) add(name string, size int64, content func(io.Writer) error) error {
	if err := a.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600, ModTime: a.time}); err != nil {
		return err
	}
	sum := sha256.New()
	if err := content(io.MultiWriter(a.tar, sum)); err != nil {
		return err
	}
	a.sums = appendSum(a.sums, sum.Sum(nil), name)
	return nil
}

func (a *writer) addData(name string, size int64, content func(io.Writer) error) error {
	a.written += size
	if a.written-maxGrowth > a.announced { // no Reader would accept the archive
		return fmt.Errorf("the data directory has grown by more than %d MB during the backup; try again", maxGrowth>>20)
	}
	return a.add(dataPrefix+name, size, content)
}

func appendSum(sums, sum []byte, name string) []byte { return fmt.Appendf(sums, "%x  %s\n", sum, name) }

func (a *writer) addBytes(name string, content []byte) error {
	return a.add(name, int64(len(content)), func(w io.Writer) error {
		_, err := io.Copy(w, bytes.NewReader(content))
		return err
	})
}

// addFile adds a file up to the length that it has when it is opened. That is consistent for files
// that are appended to or replaced by renaming, as the broker's other files are.
func (a *writer) addFile(dir, name string) error {
	f, err := os.Open(filepath.Join(dir, name)) //nolint:gosec // it is in the operator's data directory
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was a temporary file
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read-only
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return a.addData(name, info.Size(), func(w io.Writer) error {
		_, err := io.CopyN(w, f, info.Size())
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s was truncated during the backup; try again", f.Name())
		}
		return err
	})
}
