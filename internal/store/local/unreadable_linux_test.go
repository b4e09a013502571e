package local_test

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const badInode = "this file has a damaged inode"

func damageInode([]byte) []byte { return []byte(badInode) }

// uncleanDisk refuses every operation on a file with the content badInode, as ext4 does for a
// damaged inode. The damage thereby follows the file when its directory is renamed.
type uncleanDisk struct{ vfs.FS }

func (d uncleanDisk) lookUp(paths ...string) error {
	for _, path := range paths {
		if info, err := d.FS.Stat(path); err == nil && info.Size() == int64(len(badInode)) && string(contentOf(d.FS, path)) == badInode {
			return &fs.PathError{Op: "lookup", Path: path, Err: syscall.EUCLEAN}
		}
	}
	return nil
}

func (d uncleanDisk) Stat(path string) (vfs.FileInfo, error) {
	info, err := d.FS.Stat(path)
	return info, cmp.Or(err, d.lookUp(path))
}

func (d uncleanDisk) Open(path string, _ ...vfs.OpenOption) (vfs.File, error) {
	if err := d.lookUp(path); err != nil {
		return nil, err
	}
	return d.FS.Open(path)
}

func (d uncleanDisk) OpenReadWrite(path string, c vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	if err := d.lookUp(path); err != nil {
		return nil, err
	}
	return d.FS.OpenReadWrite(path, c)
}

func (d uncleanDisk) Create(path string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.lookUp(path); err != nil {
		return nil, err
	}
	return d.FS.Create(path, c)
}

func (d uncleanDisk) Rename(from, to string) error {
	if err := d.lookUp(from, to); err != nil {
		return err
	}
	return d.FS.Rename(from, to)
}

func (d uncleanDisk) Remove(path string) error {
	if err := d.lookUp(path); err != nil {
		return err
	}
	return d.FS.Remove(path)
}

func (d uncleanDisk) RemoveAll(path string) error {
	if err := d.lookUp(filesIn(d.FS, path)...); err != nil {
		return err
	}
	return d.FS.RemoveAll(path)
}

func TestRepairOfDamagedInodes(t *testing.T) {
	g := newGateway(t, 40, 110, false)
	for _, path := range filesIn(g.disk, "data") {
		t.Run(path, func(t *testing.T) {
			disk := uncleanDisk{copyWith(t, g.disk, 0, damages{path: damageInode})}
			if strings.HasPrefix(path, "data/log/") {
				before := filesIn(disk, "data")
				if _, err := g.open(disk, local.RepairNever); !errors.Is(err, local.ErrNeedsRepair) {
					t.Fatalf("Open returned %v", err)
				}
				if after := filesIn(disk, "data"); !slices.Equal(before, after) {
					t.Errorf("the refusal changed the files from %v to %v", before, after)
				}
			}
			g.survive(t, disk, g.harmTo(disk), local.RepairIfNeeded)
		})
	}
}

// The view does not know of the last segment after a crash, but its loss is still reported.
func TestDamagedInodeOfTheLastSegment(t *testing.T) {
	g := newGateway(t, 0, 110, true)
	disk := uncleanDisk{copyWith(t, g.disk, 0, damages{slices.Max(filesIn(g.disk, "data/log")): damageInode})}
	if s := g.mustOpen(t, disk, local.RepairIfNeeded); s.Next(0) <= g.next || s.Damage().Problems() == nil {
		t.Errorf("the log continues at %d after %d, with the problems %v", s.Next(0), g.next, s.Damage().Problems())
	}
}

func TestInterruptedRepairOfADamagedInode(t *testing.T) {
	g := newGateway(t, 0, 110, false)
	damage := damages{filesIn(g.disk, "data/log")[1]: damageInode}
	for _, cause := range []error{nil, syscall.EIO} { // nil is a power loss
		for at, isDone := int64(1), false; !isDone; at += testutil.Short[int64](5, 1) {
			disk := copyWith(t, g.disk, uint64(at), damage)
			h := g.harmTo(disk)
			disk.Set(crashfs.Fault{At: at, Err: cause, Lasts: true})
			if _, err := g.open(uncleanDisk{disk}, local.RepairIfNeeded); err == nil {
				t.Fatalf("Open ignored the fault at operation %d", at)
			}
			isDone = filesIn(disk, "data/damaged") != nil // the usual repair has begun

			disk.Clear()
			if cause == nil {
				disk = disk.Restart()
			}
			g.survive(t, uncleanDisk{disk}, h, local.RepairIfNeeded)
		}
	}
}
