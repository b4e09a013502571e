package replica

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
)

// ErrDamaged is part of the error of Open for a journal that has a damaged line.
var ErrDamaged = errors.New("correct or delete that line, or give up the damaged lines by starting once with rocketmqtt serve --repair")

// maxLine is far above the size of any entry, in bytes.
const maxLine = 1 << 20

// journal is a file with one entry per line. It is created when the first entry is added.
type journal struct {
	path  string
	file  *os.File // nil until something is appended
	size  int64    // the total size of the complete lines
	lines int
}

// load passes each line to apply, which reports whether it is valid. An incomplete last line comes
// from a write that was interrupted and never acknowledged. Any other damage is an error, because
// skipping a line could lift a ban or revive a user.
func (j *journal) load(apply func(line []byte) bool) error {
	if j.path == "" {
		return nil
	}
	f, err := os.Open(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read-only
	for r := bufio.NewReaderSize(f, maxLine); ; j.lines++ {
		line, err := r.ReadSlice('\n')
		atEnd := errors.Is(err, io.EOF)
		if err != nil && !atEnd && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		switch valid := len(line) > 0 && apply(line[:len(line)-1]); {
		case atEnd && !valid: // if it is valid, its line feed was overwritten
			return nil
		case err != nil || !valid:
			return fmt.Errorf("%s: line %d is damaged: %w", j.path, j.lines+1, ErrDamaged)
		}
		j.size += int64(len(line))
	}
}

func (j *journal) append(lines iter.Seq[string], sync bool) error {
	if j.file == nil {
		f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		if err := f.Truncate(j.size); err != nil { // discards the remains of an interrupted write
			return errors.Join(err, f.Close())
		}
		syncDir(j.path)
		j.file = f
	}
	w, size, count := bufio.NewWriter(io.NewOffsetWriter(j.file, j.size)), j.size, j.lines
	for line := range lines {
		_, _ = w.WriteString(line) // Flush returns the error
		_ = w.WriteByte('\n')
		size, count = size+int64(len(line))+1, count+1
	}
	err := w.Flush()
	if err == nil && sync {
		err = j.file.Sync()
	}
	if err != nil {
		// A refused change should not take effect at the next startup.
		_, _ = j.file.Truncate(j.size), j.close()
		return err
	}
	j.size, j.lines = size, count
	return nil
}

// Rewrite atomically replaces a journal that is not open.
func Rewrite(path string, lines iter.Seq[string]) error { return (&journal{path: path}).replace(lines) }

func (j *journal) replace(lines iter.Seq[string]) error {
	next := &journal{path: j.path + ".new"}
	err := errors.Join(next.append(lines, true), next.close(), j.close())
	if err == nil {
		err = os.Rename(next.path, j.path)
	}
	if err != nil {
		_ = os.Remove(next.path)
		return err
	}
	syncDir(j.path)
	j.size, j.lines = next.size, next.lines
	return nil
}

func (j *journal) close() error {
	if j.file == nil {
		return nil
	}
	defer func() { j.file = nil }()
	return j.file.Close()
}

// syncDir makes the directory entry of a file durable, on systems that can sync a directory.
func syncDir(path string) {
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_ = dir.Sync()
		_ = dir.Close()
	}
}
