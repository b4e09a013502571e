package local_test

import (
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// readDir returns the contents of the files in dir by name.
func readDir(t *testing.T, disk vfs.FS, dir string) map[string]string {
	t.Helper()
	names, err := disk.List(dir)
	testutil.Must(t, err)
	files := map[string]string{}
	for _, name := range names {
		f, err := disk.Open(dir + "/" + name)
		testutil.Must(t, err)
		content, err := io.ReadAll(f)
		testutil.Must(t, errors.Join(err, f.Close()))
		files[name] = string(content)
	}
	return files
}

// eachViewDamage calls f with a copy of disk for every way to damage one file of the view.
func eachViewDamage(t *testing.T, disk *vfs.MemFS, f func(t *testing.T, file string, damaged vfs.FS)) {
	t.Helper()
	for name, content := range readDir(t, disk, "data/view") {
		n := len(content)
		for how, what := range map[string]func([]byte) []byte{
			"zeroed": zero(0, n), "partly zeroed": zero(n/4, n/2), "truncated": cut(n / 2), "missing": remove,
		} {
			if n == 0 && how != "missing" {
				continue
			}
			t.Run(name+" "+how, func(t *testing.T) {
				damaged := vfs.NewMem()
				_, err := vfs.Clone(disk, damaged, "data", "data")
				testutil.Must(t, err)
				if how == "missing" {
					testutil.Must(t, damaged.Remove("data/view/"+name))
				} else {
					writeFile(t, damaged, "data/view/"+name, what([]byte(content)))
				}
				f(t, name, damaged)
			})
		}
	}
}

func checkSession(t *testing.T, s *local.Store, id string) {
	t.Helper()
	if session, err := s.Load(id); err != nil || session == nil || len(session.Subscriptions) != 1 {
		t.Errorf("the session of %s is %+v, %v", id, session, err)
	}
}

func TestDamagedViewIsRebuiltFromACompleteLog(t *testing.T) {
	k := newRetentionFixture(t, local.Options{})
	from := subscribeOffline(t, k.store, "sleeper", "alarm")
	_, err := publish(k.store, &store.Message{Topic: "alarm", QoS: 1, Retain: true, Payload: []byte("fire")})
	testutil.Must(t, err)
	k.publish(40)
	k.close()
	eachViewDamage(t, k.disk.Mem(), func(t *testing.T, _ string, damaged vfs.FS) {
		opts := k.opts
		opts.FS = damaged
		s, err := local.Open(opts)
		testutil.Must(t, err)
		defer s.Close()
		checkSession(t, s, "sleeper")
		if got := readAll(t, s, from, "alarm"); !slices.Equal(got, []string{"fire"}) || s.Stats().Retained != 1 {
			t.Errorf("the session reads %q, and %d messages are retained", got, s.Stats().Retained)
		}
	})
}

// Once segments have been deleted, Open refuses a damaged view and leaves it untouched. With
// RebuildView, it recovers what the log still has.
func TestDamagedViewWithAnIncompleteLog(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionBytes: 24 << 10})
	subscribeOffline(t, k.store, "old", "alarm")
	subscribeOffline(t, k.store, "resumed", "alarm")
	k.publish(120)
	testutil.Eventually(t, "a segment is deleted", func() bool { return k.store.Stats().First > 0 })
	testutil.Must(t, change(k.store, &store.Change{Kind: store.Connect, Client: "resumed", Expiry: 1000}))
	subscribeOffline(t, k.store, "new", "alarm")
	k.close()
	refusals := 0
	eachViewDamage(t, k.disk.Mem(), func(t *testing.T, file string, damaged vfs.FS) {
		opts, before := k.opts, readDir(t, damaged, "data/view")
		opts.FS, opts.RetentionBytes = damaged, 0
		s, err := local.Open(opts)
		if err == nil { // the file was not needed
			defer s.Close()
			checkSession(t, s, "old")
			return
		}
		refusals++
		if !errors.Is(err, store.ErrCorrupt) || !strings.Contains(err.Error(), "--rebuild-view") ||
			!strings.Contains(err.Error(), "rocketmqtt restore") || strings.HasPrefix(file, "OPTIONS") {
			t.Fatalf("Open returned %v", err)
		}
		if !maps.Equal(before, readDir(t, damaged, "data/view")) {
			t.Error("the refusal changed the view")
		}
		isDamaged := strings.Contains(err.Error(), "would lose")
		for _, opts.RebuildView = range []bool{true, false} {
			s, err := local.Open(opts)
			testutil.Must(t, err)
			checkSession(t, s, "new")
			if session, err := s.Load("resumed"); err != nil || (session != nil && len(session.Subscriptions) == 0) {
				t.Errorf("a session without its subscriptions can be resumed: %+v, %v", session, err)
			}
			testutil.Must(t, s.Close())
		}
		names, err := damaged.List("data")
		testutil.Must(t, err)
		i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "view.damaged-") })
		if isDamaged && (i < 0 || !maps.Equal(before, readDir(t, damaged, "data/"+names[i]))) {
			t.Errorf("the damaged view was not kept: %q", names)
		}
	})
	if refusals == 0 {
		t.Error("no damage was detected")
	}
}

// Damage that appears while the store is open fails the store, and the next Open repairs it.
func TestViewDamagedWhileOpen(t *testing.T) {
	k := newRetentionFixture(t, local.Options{})
	subscribeOffline(t, k.store, "sleeper", "alarm")
	k.close()
	k.open()
	for name, content := range readDir(t, k.disk, "data/view") {
		if !strings.HasSuffix(name, ".sst") {
			continue
		}
		if f, err := k.disk.Mem().OpenReadWrite("data/view/"+name, vfs.WriteCategoryUnspecified); err == nil {
			_, err = f.WriteAt(make([]byte, len(content)), 0)
			testutil.Must(t, errors.Join(err, f.Close()))
		}
	}
	if snap, err := k.store.Snapshot(); err == nil { // unless a compaction has replaced the files
		checkSession(t, openCopy(t, snap), "sleeper")
		snap.Close()
	} else if !errors.Is(err, local.ErrViewDamaged) {
		t.Errorf("Snapshot returned %v", err)
	}
	k.store.Close() //nolint:errcheck // the store may have failed
	k.open()
	defer k.close()
	checkSession(t, k.store, "sleeper")
}
