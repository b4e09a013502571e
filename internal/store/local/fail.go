package local

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// failure holds the error that permanently failed the store.
type failure struct {
	err  atomic.Pointer[error] // nil until the store fails; read on every publish
	done chan struct{}         // closed on the first failure
}

// set records err and reports whether it is the first failure.
func (f *failure) set(err error) bool {
	if !f.err.CompareAndSwap(nil, &err) {
		return false
	}
	close(f.done)
	return true
}

func (f *failure) get() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

// fail stops the store permanently. Nothing is acknowledged or written afterwards, so the disk
// holds what a crash at this moment would have left. A failed sync is never retried, because the
// kernel may have marked unwritten pages as clean, and a second sync would then falsely report
// success.
func (s *Store) fail(what string, cause error) error {
	advice := "check the disk and the kernel log; acknowledged messages are safe"
	if errno.IsNoSpace(cause) {
		advice = "free space on the disk; acknowledged messages are safe"
	}
	switch {
	case errors.Is(cause, kv.ErrDamaged):
		advice = "check the disk and the kernel log; the next startup rebuilds the view from the log, or says why it cannot"
	// Pebble or the log found the file missing before watchFiles did
	case errors.Is(cause, fs.ErrNotExist):
		cause = fmt.Errorf("%w: part of %s %w", cause, s.opts.Dir, kv.ErrFileGone)
	}
	if errors.Is(cause, kv.ErrFileGone) {
		advice = "put the directory back or restore a backup with rocketmqtt restore, then restart; data in deleted files is lost"
	}

	err := fmt.Errorf("%w: %s: %w; %s", store.ErrFailed, what, cause, advice)
	if !s.failure.set(err) {
		return s.failure.get()
	}

	s.log.Error("store failed; refusing all further writes", "err", err, "dir", s.opts.Dir)
	s.mu.Lock()
	s.refuse = err
	s.room.Broadcast() // the committer may be stuck on the disk, and would not make room
	s.work.Signal()
	s.mu.Unlock()
	s.ledger.Close()
	return err
}

// Failed returns a channel that is closed when the store has failed permanently.
func (s *Store) Failed() <-chan struct{} { return s.failure.done }

// Err returns the cause of the store's failure with advice for the operator, or nil if it has not
// failed.
func (s *Store) Err() error { return s.failure.get() }

// IsWorthOpening reports whether another attempt to open the store in dir may succeed, after one
// has failed with the given error. An attempt needs no free space, because it may draw on the
// ballast, so a full disk rules it out only if that was why the last one failed.
func IsWorthOpening(fsys vfs.FS, dir string, failed error) bool {
	err := probeDisk(fsys, fsys.PathJoin(dir, probeFile))
	return err == nil || (errno.IsNoSpace(err) && !errno.IsNoSpace(failed))
}

func probeDisk(fsys vfs.FS, path string) error {
	f, err := fsys.Create(path, vfs.WriteCategoryUnspecified)
	if errors.Is(err, fs.ErrNotExist) { // Open creates the directory
		return nil
	}
	if err != nil {
		return err
	}
	_, err = f.Write(zeroBlock[:]) // a full disk may still have room for an empty file
	return errors.Join(err, f.Sync(), f.Close(), fsys.Remove(path))
}
