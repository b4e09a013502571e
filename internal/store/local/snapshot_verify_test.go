package local_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// backUp reads a whole snapshot, and closes it.
func backUp(snap *local.Snapshot, err error) error {
	if err != nil {
		return err
	}
	defer snap.Close()
	for _, f := range snap.Files {
		if err := snap.Copy(io.Discard, f); err != nil {
			return err
		}
	}
	return nil
}

// start opens the store as a node does.
func (g *gateway) start(t *testing.T, disk vfs.FS, mode local.RepairMode) *local.Store {
	t.Helper()
	s := g.mustOpen(t, disk, mode)
	testutil.Must(t, s.Damage().UpdateHolesFile())
	return s
}

func expectNewDamage(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, local.ErrNewDamage) && !errors.Is(err, local.ErrNeedsRepair) {
		t.Fatalf("the backup returned %v", err)
	}
}

func TestDamageFailsSnapshotsUntilARepair(t *testing.T) {
	g := newGateway(t, 0, 150, false)
	log := filesIn(g.disk, "data/log")
	for name, c := range map[string]struct {
		file   string
		damage func([]byte) []byte
	}{
		"old block":      {log[0], zero(4096, 8192)},
		"old bit":        {log[1], flip(5000)},
		"header":         {log[1], flip(20)},
		"shortened":      {log[1], cut(5000)},
		"missing":        {log[1], remove},
		"newest segment": {log[len(log)-1], zero(100, 1000)},
		"end of the log": {log[len(log)-1], func(b []byte) []byte { clear(b[1000:]); return b }},
	} {
		t.Run(name, func(t *testing.T) {
			disk := copyWith(t, g.disk, 0, nil)
			s := g.start(t, disk, local.RepairNever)
			snap, err := s.Snapshot() // the damage comes during the backup
			if damaged := c.damage(contentOf(disk, c.file)); damaged != nil {
				writeFile(t, disk, c.file, damaged)
			} else {
				testutil.Must(t, disk.Remove(c.file))
			}
			expectNewDamage(t, backUp(snap, err))
			expectNewDamage(t, backUp(s.Snapshot())) // having reported it does not accept it
			testutil.Must(t, s.Close())
			expectNewDamage(t, backUp(local.SnapshotOfStopped(disk, "data")))

			s = g.start(t, disk, local.RepairNow)
			testutil.Must(t, errors.Join(backUp(s.Snapshot()), s.Close(), disk.RemoveAll("data/damaged")))
			testutil.Must(t, backUp(local.SnapshotOfStopped(disk, "data")))
			s = g.start(t, disk, local.RepairNever)
			testutil.Must(t, backUp(s.Snapshot()))

			overwrite(t, disk, log[0], 16384, 100)
			expectNewDamage(t, backUp(s.Snapshot()))
			if s.Damage().Problems() == nil {
				t.Error("the damage is not reported")
			}
			testutil.Must(t, s.Close())
			s = g.start(t, disk, local.RepairNever)
			expectNewDamage(t, backUp(s.Snapshot()))
			testutil.Must(t, s.Close())
			testutil.Must(t, backUp(g.start(t, disk, local.RepairIfNeeded).Snapshot()))
		})
	}
}

func TestSnapshotOfAnUnreadableBlock(t *testing.T) {
	g := newGateway(t, 0, 110, false)
	disk := &badDisk{FS: copyWith(t, g.disk, 0, nil)}
	disk.bad.Store(filesIn(g.disk, "data/log")[0])
	expectNewDamage(t, backUp(local.SnapshotOfStopped(disk, "data")))
	s := g.start(t, disk, local.RepairNow)
	snap, err := s.Snapshot()
	testutil.Must(t, err)
	want, _ := readThrough(t, s, 0)
	if got, _ := readThrough(t, openCopy(t, snap), 0); len(got) != len(want) {
		t.Errorf("the backup has %d of %d messages", len(got), len(want))
	}
}

func TestViewDamagedDuringASnapshot(t *testing.T) {
	disk := copyWith(t, newGateway(t, 40, 20, false).disk, 0, nil)
	snap, err := local.SnapshotOfStopped(disk, "data")
	for _, file := range filesIn(disk, "data/view") {
		if strings.HasSuffix(file, ".sst") {
			overwrite(t, disk, file, 0, 50)
		}
	}
	if err := backUp(snap, err); !errors.Is(err, local.ErrViewDamaged) {
		t.Errorf("the backup returned %v", err)
	}
}

// The check of an unpacked backup agrees with Open, whether or not it keeps the segments.
func TestUnpackedAgreesWithOpen(t *testing.T) {
	g := newGateway(t, 40, 220, true)
	log := filesIn(g.disk, "data/log")
	for _, file := range log {
		for _, damage := range []func([]byte) []byte{flip(20), zero(100, 1000), remove} {
			damaged := func() vfs.FS { return copyWith(t, g.disk, 0, damages{file: damage}) }
			s, refused := g.open(damaged(), local.RepairNever)
			if refused == nil {
				testutil.Must(t, s.Close())
			}
			whole, thinned := damaged(), local.NewUnpacked(damaged(), "data")
			for _, name := range log {
				testutil.Must(t, thinned.DiscardBefore(strings.TrimPrefix(name, "data/")))
			}
			for _, u := range []*local.Unpacked{local.NewUnpacked(whole, "data"), thinned} {
				if _, err := u.Check(); (err == nil) != (refused == nil) {
					t.Errorf("%s: the check returned %v, but Open returned %v", file, err, refused)
				}
			}
			if refused == nil {
				testutil.Must(t, backUp(local.SnapshotOfStopped(whole, "data")))
			}
		}
	}
}

// unsharedLock fails the test if the lock file gets a link, which Windows may refuse to delete.
type unsharedLock struct {
	vfs.FS
	t *testing.T
}

func (f unsharedLock) Link(from, to string) error {
	if f.PathBase(from) == local.LockFile {
		f.t.Errorf("%s is a link to the lock file", to)
	}
	return f.FS.Link(from, to)
}

func TestSnapshotLeavesTheLockAlone(t *testing.T) {
	testutil.Must(t, backUp(emptyGateway().start(t, unsharedLock{vfs.NewMem(), t}, local.RepairNever).Snapshot()))
}
