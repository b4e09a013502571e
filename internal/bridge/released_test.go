package bridge

import (
	"archive/zip"
	"maps"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge/mirror"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Version 0.5 wrote this data directory after a restore, while the remote broker was down. The
// bridge "cloud" was running, and "spare" was not configured. See docs/design/formats.md.
func TestReleasedState(t *testing.T) {
	sample, err := zip.OpenReader("../../tests/migrate/testdata/e3e72807/bridges.zip")
	testutil.Must(t, err)
	defer func() { _ = sample.Close() }()
	dir := t.TempDir()
	testutil.Must(t, os.CopyFS(dir, sample))
	st, err := local.Open(local.Options{Dir: dir, RetentionTime: -1})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, st.Close()) }()
	load := func(name string) *state {
		s, err := st.Load(store.ConsumerPrefix + name)
		testutil.Must(t, err)
		t.Logf("the facts of %s: %q", name, s.Facts())
		return loadState(s.Facts())
	}

	if spare := load("spare"); !slices.Contains(spare.marks, store.RolledBackFact) {
		t.Errorf("the marks of the unconfigured bridge are %q", spare.marks)
	}

	cloud := load("cloud")
	if len(cloud.marks) != 1 || !isFingerprint(cloud.marks[0]) {
		t.Errorf("the marks are %q, want only the fingerprint of the rules", cloud.marks)
	}
	if got := slices.Collect(maps.Values(cloud.unswept)); !slices.Equal(got, []int{math.MaxUint16}) {
		t.Errorf("the packet IDs that have yet to be released are %v", cloud.unswept)
	}
	if len(cloud.synced.replayEnds) != 1 || cloud.synced.replayEnds[0].Offset == 0 {
		t.Errorf("the replay ends at %v", cloud.synced.replayEnds)
	}

	saved := cloud.synced.mirror.Save(true)
	if want := mirror.Stale | mirror.Restored; saved.Doubt&want != want {
		t.Errorf("the reasons to compare are %b, want at least %b", saved.Doubt, want)
	}
	if saved.Needs["t/both/quick"] != mirror.Unsure {
		t.Errorf("the topics to send are %v", saved.Needs)
	}
	if v := saved.Values; len(v) != 1 || v[0].Key != xxhash.Sum64String("t/both/remote") || v[0].Basis != mirror.Assumed {
		t.Errorf("the remote values are %+v", v)
	}
}
