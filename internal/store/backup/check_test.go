package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var errDamagedList = errors.New("the list has zeros")

// readerOf returns a reader that treats the bans of the sample as a list.
func readerOf(t *testing.T, archive []byte) *Reader {
	t.Helper()
	r, err := NewReader(bytes.NewReader(archive))
	testutil.Must(t, err)
	r.Lists = []List{{Files: []string{"bans.jsonl"}, Copy: func(dir string, _ AddFile) error {
		content, err := os.ReadFile(filepath.Join(dir, "bans.jsonl"))
		if bytes.Contains(content, []byte{0}) {
			return errDamagedList
		}
		return err
	}}}
	return r
}

// withDamage returns the archive that version 0.5 would have written if the files with a suffix had
// lost their second half.
func withDamage(t *testing.T, archive []byte, suffix string) []byte {
	t.Helper()
	var b bytes.Buffer
	a := &writer{tar: tar.NewWriter(&b)}
	testutil.Must(t, a.addBytes(manifestName, []byte(`{"format":1}`)))
	testutil.Must(t, readerOf(t, archive).each(func(name string, _ int64, r io.Reader) error {
		content, err := io.ReadAll(r)
		if strings.HasSuffix(name, suffix) {
			clear(content[len(content)/2:])
		}
		return errors.Join(err, a.addBytes(dataPrefix+name, content))
	}))
	testutil.Must(t, errors.Join(a.addBytes(sumsName, a.sums), a.tar.Close()))
	return b.Bytes()
}

func TestRehearsalAgreesWithRestore(t *testing.T) {
	s, dir, _ := sample(t)
	var intact bytes.Buffer
	testutil.Must(t, errors.Join(s.Close(), WriteRunning(&intact, open(t, dir), dir, "test")))
	for suffix, want := range map[string]error{
		".txt": nil, ".log": local.ErrNeedsRepair, ".sst": local.ErrViewDamaged, ".jsonl": errDamagedList,
	} {
		archive, scratch := withDamage(t, intact.Bytes(), suffix), t.TempDir()
		_, restored := readerOf(t, archive).Restore(t.TempDir(), false)
		if err := readerOf(t, archive).Rehearse(scratch); !errors.Is(err, want) || !errors.Is(restored, want) {
			t.Errorf("%s: the rehearsal returned %v, and the restore %v", suffix, err, restored)
		}
		if left := tree(t, scratch); len(left) != 1 {
			t.Errorf("%s: the rehearsal left %q", suffix, left)
		}
	}
}

func TestRehearsalWithoutATemporaryDirectory(t *testing.T) {
	_, dir, archive := sample(t)
	missing := filepath.Join(dir, "missing")
	if err := readerOf(t, archive).Rehearse(missing); !errors.Is(err, ErrNotRehearsed) {
		t.Errorf("an intact archive: %v", err)
	}
	for _, scratch := range []string{missing, t.TempDir()} {
		if err := readerOf(t, archive[:len(archive)/2]).Rehearse(scratch); !errors.Is(err, ErrTruncated) {
			t.Errorf("a truncated archive: %v", err)
		}
	}
}

// However far a restore gets, the directory has a list from which the next one can carry over.
func TestInterruptedRestoreLeavesTheLists(t *testing.T) {
	s, dir, archive := sample(t)
	testutil.Must(t, s.Close())
	r := readerOf(t, archive)
	r.CarryOver = func(string) ([]string, error) {
		// This entry is too late to be moved away, and stops the restore before the lists.
		return nil, errors.Join(os.MkdirAll(filepath.Join(dir, "a", "x"), 0o700), os.Mkdir(filepath.Join(dir, stagingDir, "a"), 0o700))
	}
	if _, err := r.Restore(dir, true); err == nil || CheckComplete(dir) == nil {
		t.Fatalf("the restore was not interrupted: %v", err)
	}
	if files := tree(t, dir); files["bans.jsonl"] != "bans.jsonl" {
		t.Errorf("the directory has lost its list: %q", slices.Sorted(maps.Keys(files)))
	}
}
