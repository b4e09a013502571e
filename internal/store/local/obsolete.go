package local

import (
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// obsoleteSegments removes the files of the segments below the start of the log. That normally
// succeeds at once, but Windows refuses while a reader, a virus scanner or a backup program has the
// file open. The later files then wait too, because recovery takes a gap for damage. Only the
// reclaimer's goroutine uses it.
type obsoleteSegments struct {
	fs        vfs.FS
	snapshots *snapshots
	waiting   segments // oldest first
	cause     error    // why the first one is still there
}

// addLocked removes the file of seg, or makes it wait. The caller must hold snapshots.mu, and sync
// the directory before the next removal.
func (o *obsoleteSegments) addLocked(seg *segment) error {
	o.waiting = append(o.waiting, seg)
	return o.removeFirstLocked()
}

func (o *obsoleteSegments) removeFirstLocked() (err error) {
	seg := o.waiting[0]
	if !o.snapshots.adoptLocked(seg) {
		err = ignore(o.fs.Remove(seg.path), fs.ErrNotExist)
	}
	switch {
	case errno.IsHeld(err):
		o.cause = err
	case err != nil:
		return fmt.Errorf("remove %s: %w", seg.path, err)
	default:
		o.waiting, o.cause = o.waiting[1:], nil
	}
	return nil
}

// removeWaiting removes the files up to the first one that is still held.
func (o *obsoleteSegments) removeWaiting() error {
	for len(o.waiting) > 0 {
		dir := o.fs.PathDir(o.waiting[0].path)
		o.snapshots.mu.Lock()
		err := o.removeFirstLocked()
		o.snapshots.mu.Unlock()
		if err != nil || o.cause != nil {
			return err
		}
		// Without this, a crash could bring back an older segment without its successors.
		if err := kv.SyncDir(o.fs, dir); err != nil {
			return err
		}
	}
	return nil
}
