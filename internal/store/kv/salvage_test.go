package kv

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Salvage decodes blocks itself, so it has to agree with Pebble on the views of released versions.
func TestRemainsOfReleasedViews(t *testing.T) {
	for _, sample := range []string{"released", "format2", "format4"} {
		var got, want []string
		collect := func(list *[]string) func(key, value []byte) error {
			return func(key, value []byte) error {
				if key[0] != 'i' { // these keys are removed by range deletions
					*list = append(*list, string(key), string(value))
				}
				return nil
			}
		}
		dir := filepath.Join("..", "local", "testdata", sample, "view")
		testutil.Must(t, Inspect(vfs.Default, dir, func(db pebble.Reader) error { return Range(db, nil, nil, collect(&want)) }))
		remains, err := ReadRemains(vfs.Default, dir, 0, func(int64) error { return nil })
		testutil.Must(t, err)
		testutil.Must(t, remains.Each(collect(&got)))
		if len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: salvaged %d keys, which differ from Pebble's %d", sample, len(got)/2, len(want)/2)
		}
	}
}
