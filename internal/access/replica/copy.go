package replica

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
)

// AddFile adds a file of the given size to a backup. It returns the error of content.
type AddFile = func(name string, size int64, content func(io.Writer) error) error

// maxHeader is the size of a sector, in bytes.
const maxHeader = 512

// FileNames returns the names of all files that belong to the journal with the given name.
func FileNames(name string) []string { return []string{name, name + witnessSuffix, name + newSuffix} }

// Copy passes the files of a journal that is not open to add. It fails if Open would refuse them.
func (f Format) Copy(path string, add AddFile) error {
	snap, err := takeSnapshot(path)
	if snap == nil {
		return err
	}
	return snap.copy(f, add)
}

// Copy is Format.Copy for a list that is in use. Changes do not wait for add.
func (l *List[K, E]) Copy(add AddFile) error {
	l.write.Lock()
	snap, err := takeSnapshot(l.journal.path)
	l.write.Unlock()
	if snap == nil {
		return err
	}
	return snap.copy(l.schema.Format, add)
}

// snapshot is a journal as it was at one moment. Only its header is ever overwritten.
type snapshot struct {
	file *os.File
	head []byte
	size int64
}

// takeSnapshot returns neither a snapshot nor an error if the list has no entries.
func takeSnapshot(path string) (*snapshot, error) {
	file, err := openJournal(path)
	if file == nil {
		return nil, err
	}
	head, readErr := io.ReadAll(io.LimitReader(file, maxHeader))
	info, err := file.Stat()
	if err != nil || readErr != nil {
		return nil, errors.Join(readErr, err, file.Close())
	}
	return &snapshot{file, head, info.Size()}, nil
}

// copy verifies the very bytes that it passes to add, and closes the snapshot.
func (s *snapshot) copy(f Format, add AddFile) error {
	defer s.file.Close() //nolint:errcheck // read-only
	var found layout
	name := filepath.Base(s.file.Name())
	err := add(name, s.size, func(w io.Writer) (err error) {
		content := io.LimitReader(io.MultiReader(bytes.NewReader(s.head), s.file), s.size)
		found, err = f.scan(s.file.Name(), io.TeeReader(content, w), f.IsEntry)
		return err
	})
	if err != nil || found.lines == 0 {
		return err
	}
	// The witness can be empty, because Open compacts the journal.
	return add(name+witnessSuffix, 0, func(io.Writer) error { return nil })
}
