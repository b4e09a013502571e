package ban

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// journal is a file with one JSON-encoded Ban per line. It is created when the first ban is added.
// A journal without a path stores nothing.
type journal struct {
	path  string
	file  *os.File // nil until something is appended
	size  int64    // the total size of the complete lines
	lines int
}

// openJournal opens the journal and passes the ban on every line to the callback. An incomplete
// last line comes from a write that was interrupted and never acknowledged. Any other damage is an
// error, because skipping a damaged line would lift a ban.
func openJournal(path string, each func(*Ban)) (*journal, error) {
	if path == "" {
		return &journal{}, nil
	}
	data, err := os.ReadFile(path) //nolint:gosec // it is in the operator's data directory
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	data = data[:bytes.LastIndexByte(data, '\n')+1]
	bans, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", path, err, ErrDamaged)
	}
	for _, b := range bans {
		each(b)
	}
	return &journal{path: path, size: int64(len(data)), lines: len(bans)}, nil
}

func decode(data []byte) (bans []*Ban, err error) {
	for line := range bytes.Lines(data) {
		b := new(Ban)
		if json.Unmarshal(line, b) != nil || !b.valid() {
			return nil, fmt.Errorf("line %d is not a ban", len(bans)+1)
		}
		bans = append(bans, b)
	}
	return bans, nil
}

func appendLine(dst []byte, b *Ban) []byte {
	line, _ := json.Marshal(b) // strings and integers always encode
	return append(append(dst, line...), '\n')
}

func (j *journal) append(bans []*Ban, sync bool) error {
	if j.path == "" {
		return nil
	}
	if j.file == nil {
		f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		syncDir(j.path)
		j.file = f
	}
	var data []byte
	for _, b := range bans {
		data = appendLine(data, b)
	}
	err := j.file.Truncate(j.size) // discards the remains of a failed write
	if err == nil {
		_, err = j.file.WriteAt(data, j.size)
	}
	if err == nil && sync {
		err = j.file.Sync()
	}
	if err == nil {
		j.size, j.lines = j.size+int64(len(data)), j.lines+len(bans)
	}
	return err
}

// compact replaces the file if most of its lines are no longer needed.
func (j *journal) compact(bans []*Ban, budget Budget) error {
	const slack = 100
	if j.lines <= 2*len(bans)+slack {
		return nil
	}
	next := &journal{path: j.path + ".new"}
	err := budget(lineSize*int64(len(bans)), func() error { return next.append(bans, true) })
	if err := errors.Join(err, next.close(), j.close()); err != nil {
		return err
	}
	if err := os.Rename(next.path, j.path); err != nil {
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
