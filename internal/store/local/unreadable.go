package local

import (
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A file whose inode is damaged cannot be opened, removed, renamed or replaced until fsck has run,
// but its directory can still be renamed. For the log, a repair therefore begins like this:
//
//  1. Rename log to unreadable/log. From here on, any Open continues with the next steps.
//  2. Move the intact files back to a new directory, and put a block of zeros in the place of each
//     damaged file. That is ordinary damage, whereas a missing last segment could go unnoticed.
//  3. Rename unreadable/log to unreadable/log-TIME.

// replaceUnreadableFiles takes those steps for each directory that needs them.
func replaceUnreadableFiles(o *Options) error {
	for _, name := range []string{LogDir, ViewDir, damagedDir, indexDir, keptIndexDir, ballastDir} {
		dir, aside := o.FS.PathJoin(o.Dir, name), o.FS.PathJoin(o.Dir, unreadableDir, name)
		err := refillDir(o, aside, dir) // after an interruption
		if err == nil && o.Repair != RepairNever && hasDamagedInode(o.FS, dir) {
			err = moveDurably(o.FS, dir, aside)
			if err == nil {
				err = refillDir(o, aside, dir)
			}
		}
		if err != nil {
			return fmt.Errorf("set aside the unreadable files of %s: %w", dir, err)
		}
	}
	return nil
}

// refillDir takes steps 2 and 3, if step 1 has been taken.
func refillDir(o *Options, aside, dir string) error {
	if _, err := o.FS.Stat(aside); err != nil {
		return ignore(err, fs.ErrNotExist)
	}
	if err := moveIntactFiles(o.FS, aside, dir); err != nil {
		return err
	}
	final := aside + "-" + o.Wall().UTC().Format(asideTimeFormat)
	o.Logger.Warn("found damage in the data directory", "file", o.FS.PathBase(dir),
		"what", "files that cannot be opened were left in "+final, "hint", kv.AdviseFsck)
	return moveDurably(o.FS, aside, final)
}

func hasDamagedInode(fsys vfs.FS, dir string) bool {
	names, _ := fsys.List(dir) // recovery reports the error if it needs the directory
	return slices.ContainsFunc(names, func(name string) bool { return isInodeDamaged(fsys, fsys.PathJoin(dir, name)) })
}

func isInodeDamaged(fsys vfs.FS, path string) bool {
	f, err := fsys.Open(path)
	if err == nil {
		_ = f.Close() // read-only
	}
	return errno.IsCorrupt(err)
}

func moveDurably(fsys vfs.FS, from, to string) error {
	if err := kv.MakeDir(fsys, fsys.PathDir(to)); err != nil {
		return err
	}
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return syncMove(fsys, fsys.PathDir(from), fsys.PathDir(to))
}

// syncMove syncs the target directory first, so that a crash cannot leave a file in neither.
func syncMove(fsys vfs.FS, from, to string) error {
	if err := kv.SyncDir(fsys, to); err != nil {
		return err
	}
	return kv.SyncDir(fsys, from)
}

// moveIntactFiles is step 2.
func moveIntactFiles(fsys vfs.FS, from, to string) error {
	if err := kv.MakeDir(fsys, to); err != nil {
		return err
	}
	names, err := fsys.List(from)
	if err != nil {
		return err
	}

	// The oldest segment comes last. Until then, a backup or an earlier release sees that the log
	// is incomplete.
	slices.Sort(names)
	for _, name := range slices.Backward(names) {
		source, target := fsys.PathJoin(from, name), fsys.PathJoin(to, name)
		switch {
		case isInodeDamaged(fsys, target): // after a crash; the steps are then repeated
		case isInodeDamaged(fsys, source):
			err = createSynced(fsys, to, name, writeZeroBlock)
		default:
			err = fsys.Rename(source, target)
		}
		if err != nil {
			return err
		}
	}
	return syncMove(fsys, from, to)
}

func writeZeroBlock(w io.Writer) error {
	_, err := w.Write(make([]byte, kv.DiskBlock))
	return err
}
