package kv

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// diskView opens the view in dir with OpenOrRebuild.
func diskView(t *testing.T, dir string, load func(db *pebble.DB) error) (db *pebble.DB, rebuilt error) {
	t.Helper()
	k := &Keeper{OnFailure: func(err error) { t.Errorf("OnFailure was called with %v", err) }}
	rebuilt, err := OpenOrRebuild(&OpenOptions{
		Dir: dir, FS: vfs.Default, CacheBytes: 1 << 20, MemTableBytes: 1 << 20, Files: 10, Failed: k.Failed,
		Fail: k.Fail, Warn: func(string) {},
	}, func(opened *pebble.DB) error {
		db = opened
		return load(opened)
	})
	if err != nil {
		t.Fatal(err)
	}
	return db, rebuilt
}

// A view opens no matter how its files are corrupted, and starts empty if it has to.
func TestDamagedViewIsRebuilt(t *testing.T) {
	truncate := func(path string) error { return os.Truncate(path, 3) }
	scramble := func(path string) error { return os.WriteFile(path, []byte(strings.Repeat("not a view ", 100)), 0o600) }
	for _, c := range []struct {
		what, files string
		harm        func(path string) error
	}{
		{"a table is missing", "*.sst", os.Remove},
		{"a table is truncated", "*.sst", truncate},
		{"a table contains garbage", "*.sst", scramble},
		{"the manifest is missing", "MANIFEST-*", os.Remove},
		{"the manifest is truncated", "MANIFEST-*", truncate},
		{"the manifest contains garbage", "MANIFEST-*", scramble},
		{"the options file is truncated", "OPTIONS-*", truncate},
		{"marked as damaged", "LOCK", func(path string) error { return MarkDamaged(vfs.Default, filepath.Dir(path)) }},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "view")
			read := func(db *pebble.DB) error { _, err := Get(db, []byte("key")); return err }
			db, rebuilt := diskView(t, dir, read)
			if rebuilt != nil {
				t.Fatalf("a new view was rebuilt: %v", rebuilt)
			}
			if err := errors.Join(db.Set([]byte("key"), []byte("value"), pebble.NoSync), db.Flush(), db.Close()); err != nil {
				t.Fatal(err)
			}
			paths, err := filepath.Glob(filepath.Join(dir, c.files))
			if err != nil || len(paths) == 0 {
				t.Fatal(paths, err)
			}
			for _, path := range paths {
				if err := c.harm(path); err != nil {
					t.Fatal(err)
				}
			}
			for _, again := range []bool{false, true} {
				db, rebuilt = diskView(t, dir, read)
				if again && rebuilt != nil {
					t.Errorf("the view was rebuilt a second time: %v", rebuilt)
				}
				if value, err := Get(db, []byte("key")); err != nil || (!again && rebuilt != nil && value != nil) {
					t.Errorf("after a rebuild because of %v, the view has %q, error %v", rebuilt, value, err)
				}
				if err := db.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// An error from the load callback also triggers a rebuild. A view that another process has locked
// is left alone.
func TestViewThatDoesNotLoad(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "view")
	tries, errShort := 0, errors.New("truncated value")
	db, rebuilt := diskView(t, dir, func(*pebble.DB) error {
		tries++
		if tries == 1 {
			return errShort
		}
		return nil
	})
	if !errors.Is(rebuilt, errShort) || tries != 2 {
		t.Errorf("rebuilt because of %v, after %d calls of load", rebuilt, tries)
	}
	k := &Keeper{OnFailure: func(error) {}}
	if _, err := OpenOrRebuild(&OpenOptions{Dir: dir, FS: vfs.Default, Failed: k.Failed, Fail: k.Fail}, nil); err == nil {
		t.Error("opened a view that is already in use")
	}
	if err := db.Close(); err != nil {
		t.Error(err)
	}
}
