package replica

import (
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
)

const witnessSuffix = ".witness"

// witness is the path of a file that accompanies every journal with entries, and so shows that a
// missing or empty journal has been lost.
//
// Until the journal is compacted, the witness also repeats the lines that have replaced others.
// Without them, repairing a journal that has lost a revocation would revive the user.
type witness string

func witnessOf(journal string) witness { return witness(journal + witnessSuffix) }

// Witnessed returns the lines that the witness of a journal repeats. They may be damaged or
// outdated, so a repair should use them only to take access away.
func Witnessed(path string) []byte {
	lines, _ := os.ReadFile(string(witnessOf(path))) // a repair uses whatever can be read
	return lines
}

func (w witness) exists() bool {
	_, err := os.Lstat(string(w))
	return !errors.Is(err, fs.ErrNotExist)
}

func (w witness) append(lines iter.Seq[string]) error {
	f, err := os.OpenFile(string(w), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n") // ends the remains of an interrupted write
	return errors.Join(err, new(layout).write(f, lines), f.Sync(), f.Close())
}

// reset creates or empties the witness.
func (w witness) reset() error {
	if info, err := os.Stat(string(w)); err == nil && info.Size() == 0 {
		return nil
	}
	defer fsutil.TrySyncDir(filepath.Dir(string(w)))
	return os.WriteFile(string(w), nil, 0o600)
}
