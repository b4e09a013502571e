package local_test

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func writeFile(t *testing.T, disk vfs.FS, path string, content []byte) {
	t.Helper()
	testutil.Must(t, disk.MkdirAll(disk.PathDir(path), 0o700))
	f, err := disk.Create(path, vfs.WriteCategoryUnspecified)
	testutil.Must(t, err)
	_, err = f.Write(content)
	testutil.Must(t, errors.Join(err, f.Close()))
}

// openCopy copies a snapshot to another disk and opens it there.
func openCopy(t *testing.T, snap *local.Snapshot) *local.Store {
	t.Helper()
	disk := vfs.NewMem()
	for _, f := range snap.Files {
		var content bytes.Buffer
		testutil.Must(t, snap.Copy(&content, f))
		writeFile(t, disk, "copy/"+f.Name, content.Bytes())
	}
	s, err := local.Open(local.Options{Dir: "copy", FS: disk, DiskReserve: -1, RetentionTime: -1})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s
}

// A snapshot stays complete although retention deletes all of its segments before they are read.
func TestSnapshotOutlivesRetention(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionBytes: 40 << 10})
	defer k.close()
	from := subscribeOffline(t, k.store, "sleeper", "alarm")
	_, err := publish(k.store, &store.Message{Topic: "alarm", QoS: 1, Payload: []byte("fire")})
	testutil.Must(t, err)
	k.publish(300)
	testutil.Eventually(t, "the alarm is only in the view", func() bool { return k.store.Stats().Kept == 1 })
	snap, err := k.store.Snapshot()
	testutil.Must(t, err)
	defer snap.Close()
	if _, err := k.store.Snapshot(); !errors.Is(err, local.ErrSnapshotBusy) {
		t.Errorf("a second snapshot returned %v", err)
	}
	end := k.store.Next(0)
	k.publish(300)
	testutil.Eventually(t, "the snapshot's segments are deleted", func() bool { return k.store.Stats().First >= end })

	restored := openCopy(t, snap)
	if got := readAll(t, restored, from, "alarm"); !slices.Equal(got, []string{"fire"}) {
		t.Errorf("the session reads %q", got)
	}
	if rec, err := restored.Get(store.Position{Offset: k.at[299]}); err != nil || string(rec.Payload) != k.sent[299] {
		t.Errorf("the last message is %.20q, %v", rec.Payload, err)
	}
	if left, err := k.disk.List("data/snapshot.tmp"); err != nil || !slices.Equal(left, []string{"view"}) {
		t.Errorf("segments that have been read still take up space: %q, %v", left, err)
	}
}

// A snapshot that nobody reads is canceled before any publish is refused.
func TestSnapshotGivesWayToPublishers(t *testing.T) {
	s, err := local.Open(smallDisk(crashfs.New(1)))
	testutil.Must(t, err)
	defer s.Close()
	fill := func(megabytes int) {
		t.Helper()
		for range megabytes * 4 {
			_, err := publish(s, &store.Message{Topic: "camera", QoS: 1, Payload: make([]byte, 256<<10)})
			testutil.Must(t, err)
		}
	}
	fill(15)
	snap, err := s.Snapshot()
	testutil.Must(t, err)
	defer snap.Close()
	fill(12)
	if err := snap.Copy(io.Discard, snap.Files[0]); !errors.Is(err, local.ErrSnapshotSpace) {
		t.Errorf("reading the snapshot returned %v", err)
	}
	if size := s.Stats().LogBytes; size < 14<<20 {
		t.Errorf("the log has shrunk to %d bytes to make room for the snapshot", size)
	}
}

// withoutLinks is a file system such as exFAT.
type withoutLinks struct{ vfs.FS }

func (withoutLinks) Link(string, string) error { return syscall.EPERM }

// A snapshot needs no hard links, and an error at any of its writes does not fail the store.
func TestSnapshotErrorsAreHarmless(t *testing.T) {
	disk := crashfs.New(1)
	s, err := local.Open(local.Options{Dir: "data", FS: withoutLinks{disk}, DiskReserve: -1})
	testutil.Must(t, err)
	defer s.Close()
	subscribeOffline(t, s, "sleeper", "alarm")
	for at, failed := int64(1), true; failed; at++ {
		disk.Set(crashfs.Fault{At: at, Err: syscall.ENOSPC, Only: func(name string) bool { return strings.Contains(name, "snapshot") }})
		snap, err := s.Snapshot()
		failed = disk.Clear()
		if !failed {
			testutil.Must(t, err)
			if n := openCopy(t, snap).CountSessions(); n != 1 {
				t.Errorf("the copy has %d sessions", n)
			}
		}
		if err == nil {
			snap.Close()
		}
		testutil.Must(t, s.Err())
	}
}

func TestCloseCancelsASnapshot(t *testing.T) {
	k := newRetentionFixture(t, local.Options{})
	snap, err := k.store.Snapshot()
	testutil.Must(t, err)
	defer snap.Close()
	k.close()
	if err := snap.Copy(io.Discard, snap.Files[0]); !errors.Is(err, store.ErrClosed) {
		t.Errorf("reading the snapshot returned %v", err)
	}
	if _, err := k.disk.Stat("data/snapshot.tmp"); err == nil {
		t.Error("the snapshot's files are left")
	}
}
