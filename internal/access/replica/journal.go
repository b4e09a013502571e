package replica

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
)

// newSuffix marks the file that is about to replace a journal.
const newSuffix = ".new"

// IgnoredSuffix marks a file that somebody put in the place of an open journal, and that the list
// has moved aside instead of overwriting it. A later such file replaces it.
const IgnoredSuffix = ".ignored"

// journal writes the file that scan.go describes. The file exists only if it has entries.
type journal struct {
	path   string
	format Format
	layout
}

// write writes lines to w, and adds them to l.
func (l *layout) write(w io.Writer, lines iter.Seq[string]) error {
	var b []byte
	buffered := bufio.NewWriter(w)
	for line := range lines {
		b = append(append(b[:0], line...), '\n')
		_, _ = buffered.Write(b) // Flush returns the error
		l.add(b)
	}
	return buffered.Flush()
}

// isUntouched reports whether the file still has the size and the header that j expects. Otherwise
// it has to be replaced before anything can be appended.
func (j *journal) isUntouched() bool {
	if j.end() == 0 { // a list without entries needs no file, but somebody may have added one
		info, err := os.Stat(j.path)
		return err != nil || !info.Mode().IsRegular() || info.Size() == j.torn
	}
	f, err := os.Open(j.path)
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // read-only
	header := make([]byte, len(j.header))
	if _, err := io.ReadFull(f, header); err != nil || string(header) != j.header {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Size() == j.end()+j.torn
}

func (j *journal) append(lines iter.Seq[string], sync bool) error {
	if j.end() == 0 {
		return j.replace(lines, j.moveForeignFile)
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // Sync reports the errors that matter
	if j.torn > 0 {
		if err := f.Truncate(j.end()); err != nil {
			return err
		}
		j.torn = 0
	}

	next := j.layout
	err = next.write(io.NewOffsetWriter(f, j.end()), lines)
	if err == nil && sync {
		err = f.Sync()
	}
	if err != nil {
		_ = f.Truncate(j.end()) // a refused change should not take effect at the next startup
		return err
	}
	j.layout = next
	if sync {
		// The lines are durable and can no longer be refused. List.Sweep retries and reports this.
		_ = j.writeHeader(f)
	}
	return nil
}

// writeHeader seals all lines. If f is in use as the journal, they must have been synced.
func (j *journal) writeHeader(f *os.File) error {
	if j.header == "" {
		return nil
	}
	header := j.format.Header(j.header, j.written.encode()) + "\n"
	if _, err := f.WriteAt([]byte(header), 0); err != nil {
		return err
	}
	j.header = header
	if err := f.Sync(); err != nil {
		return err
	}
	j.sealed = j.written
	return nil
}

// sync syncs and seals the lines that are not sealed yet.
func (j *journal) sync() error {
	if j.sealed == j.written || !j.isUntouched() {
		return nil
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	err = f.Sync()
	if err == nil {
		err = j.writeHeader(f)
	}
	return errors.Join(err, f.Close())
}

// Rewrite atomically replaces a journal that is not open.
func (f Format) Rewrite(path string, lines iter.Seq[string]) error {
	return (&journal{path: path, format: f}).replace(lines, func() error { return nil })
}

// moveForeignFile moves the file aside if it is not what j has written. An operator may have copied
// it there in order to revoke a user, and it may be the only copy.
func (j *journal) moveForeignFile() error {
	info, err := os.Stat(j.path)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || j.isUntouched() {
		return nil //nolint:nilerr // there is nothing to keep
	}
	return os.Rename(j.path, j.path+IgnoredSuffix)
}

// replace rewrites the file. It reads the first of the lines twice.
//
// keepOld can save the old file. It is called only once the new one is written, so a full disk
// leaves the old file in its place.
func (j *journal) replace(lines iter.Seq[string], keepOld func() error) error {
	next := &journal{path: j.path + newSuffix, format: j.format}
	for first := range lines {
		next.header = j.format.Header(first, seal{}.encode()) + "\n"
		break
	}
	if next.header == "" {
		err := keepOld()
		if err == nil {
			err = Remove(j.path)
		}
		if err == nil {
			j.layout = layout{}
		}
		return err
	}

	err := next.create(lines)
	if err == nil {
		err = keepOld()
	}
	if err == nil {
		err = os.Rename(next.path, j.path)
	}
	if err != nil {
		_ = os.Remove(next.path)
		return err
	}
	fsutil.TrySyncDir(filepath.Dir(j.path))
	j.layout = next.layout
	_ = witnessOf(j.path).reset() // List.Sweep retries and reports this
	return nil
}

func (j *journal) create(lines iter.Seq[string]) error {
	f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = j.write(io.NewOffsetWriter(f, j.end()), lines)
	if err == nil {
		err = j.writeHeader(f)
	}
	return errors.Join(err, f.Close())
}

// Remove deletes a journal in such a way that it does not count as lost.
func Remove(path string) error {
	for _, file := range []string{string(witnessOf(path)), path} {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		fsutil.TrySyncDir(filepath.Dir(path))
	}
	return nil
}
