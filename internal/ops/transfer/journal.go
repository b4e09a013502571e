package transfer

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// journal lists the items of one export that have been imported, as 8-byte hashes of their names.
//
// The store alone cannot answer that question: an imported session may have ended since, and a
// retained message may have been deleted. Importing them again would repeat their messages. The
// journal needs no sync, because an item that it lacks is still skipped while it is in the store.
type journal struct {
	file   *os.File // nil if nothing is recorded
	done   []uint64 // the items of earlier imports, sorted
	budget Budget
}

const journalEntrySize = 8

// openJournal opens the journal of the export with the given ID. With reset, it starts empty.
func openJournal(dir, id string, reset bool) (*journal, error) {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, err
	}
	path := journalPath(dir, id)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600) //nolint:gosec // see journalPath
	if err != nil {
		return nil, err
	}
	var b []byte
	if !reset {
		b, err = io.ReadAll(f)
	}
	if err == nil {
		// Drop a torn entry. Windows does not let a handle with O_APPEND truncate its file.
		err = os.Truncate(path, int64(len(b)-len(b)%journalEntrySize))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	j := &journal{file: f}
	for ; len(b) >= journalEntrySize; b = b[journalEntrySize:] {
		j.done = append(j.done, binary.BigEndian.Uint64(b))
	}
	slices.Sort(j.done)
	return j, nil
}

// journalPath hashes the ID, which comes from the file and is therefore not a safe file name.
func journalPath(dir, id string) string {
	name := sha256.Sum256([]byte(id))
	return filepath.Join(dir, hex.EncodeToString(name[:16]))
}

func journalKey(what, name string) uint64 { return xxhash.Sum64String(what + "\x00" + name) }

// has reports whether an earlier import has imported the item.
func (j *journal) has(what, name string) bool {
	_, found := slices.BinarySearch(j.done, journalKey(what, name))
	return found
}

// add records an item that is durable in the store. It is safe for concurrent use.
func (j *journal) add(what, name string) error {
	if j.file == nil {
		return nil
	}
	_, err := j.budget.write(j.file, binary.BigEndian.AppendUint64(nil, journalKey(what, name)))
	return err
}

func (j *journal) close() error {
	if j.file == nil {
		return nil
	}
	return errors.Join(j.file.Sync(), j.file.Close())
}
