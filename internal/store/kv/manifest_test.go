package kv

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The manifest, which startup replays, does not grow with the number of flushes.
func TestManifestLevelsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keeper, fsys := Keeper{OnFailure: func(err error) { t.Error(err) }}, vfs.NewMem()
		db, err := Open(&OpenOptions{
			Dir: "view", FS: fsys, CacheBytes: 4 << 20, MemTableBytes: 1 << 20, Files: 100,
			Failed: keeper.Failed, Fail: keeper.Fail, Warn: func(string) {},
		})
		testutil.Must(t, err)
		key := []byte(strings.Repeat("k", 2000)) // the manifest lists the bounds of each table
		for range 100 {
			testutil.Must(t, db.Set(key, nil, pebble.NoSync))
			testutil.Must(t, db.Flush())
			// Pebble allows a larger manifest while many tables are waiting for a compaction.
			testutil.Settle(t)
		}
		testutil.Must(t, keeper.Close(db))
		names, err := fsys.List("view")
		testutil.Must(t, err)
		var size int64
		for _, name := range names {
			info, err := fsys.Stat("view/" + name)
			testutil.Must(t, err)
			if strings.HasPrefix(name, "MANIFEST") {
				size += info.Size()
			}
		}
		if size > 256<<10 {
			t.Errorf("the manifests have %d bytes", size)
		}
		testutil.Must(t, Inspect(fsys, "view", func(pebble.Reader) error { return nil }))
	})
}
