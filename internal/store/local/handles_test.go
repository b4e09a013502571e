package local_test

import (
	"errors"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// errHandle is an error of the disk that is no evidence of damage.
const errHandle = syscall.ETIMEDOUT

// handleDisk tracks the open files, and fails one operation on the log. Unlike the faults of
// crashfs, that may also be the opening or the closing of a file.
type handleDisk struct {
	vfs.FS
	mu     sync.Mutex
	open   map[io.Closer]string // the paths
	left   int                  // operations on the log, up to and including the one that fails
	failed string               // describes that operation
}

func newHandleDisk(disk vfs.FS, failAt int) *handleDisk {
	return &handleDisk{FS: disk, open: map[io.Closer]string{}, left: failAt}
}

func (d *handleDisk) attempt(op, path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !strings.HasPrefix(path, "data/log") {
		return nil
	}
	d.left--
	if d.left != 0 {
		return nil
	}
	d.failed = op + " " + path
	return errHandle
}

func (d *handleDisk) track(op, path string, open func() (vfs.File, error)) (vfs.File, error) {
	if err := d.attempt(op, path); err != nil {
		return nil, err
	}
	f, err := open()
	if err != nil {
		return nil, err
	}

	h := &handle{File: f, disk: d, path: path, writes: op == "create" || op == "open for writing"}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open[h] = path
	return h, nil
}

func (d *handleDisk) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.track("open", path, func() (vfs.File, error) { return d.FS.Open(path, opts...) })
}

func (d *handleDisk) OpenDir(path string) (vfs.File, error) {
	return d.track("open", path, func() (vfs.File, error) { return d.FS.OpenDir(path) })
}

func (d *handleDisk) Create(path string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.track("create", path, func() (vfs.File, error) { return d.FS.Create(path, c) })
}

func (d *handleDisk) OpenReadWrite(path string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return d.track("open for writing", path, func() (vfs.File, error) { return d.FS.OpenReadWrite(path, c, opts...) })
}

func (d *handleDisk) expectClosed(t *testing.T) {
	t.Helper()
	for _, path := range d.open {
		t.Errorf("%s is still open (failed operation: %q)", path, d.failed)
	}
}

// handle is a file of a handleDisk.
type handle struct {
	vfs.File
	disk   *handleDisk
	path   string
	writes bool
}

func (h *handle) WriteAt(p []byte, at int64) (int, error) {
	if err := h.disk.attempt("write", h.path); err != nil {
		return 0, err
	}
	return h.File.WriteAt(p, at)
}

func (h *handle) Sync() error {
	if err := h.disk.attempt("sync", h.path); err != nil {
		return err
	}
	return h.File.Sync()
}

func (h *handle) SyncData() error { return h.Sync() }

// Close can report a lost write, as it does on NFS.
func (h *handle) Close() error {
	h.disk.mu.Lock()
	delete(h.disk.open, h)
	h.disk.mu.Unlock()
	if !h.writes {
		return h.File.Close()
	}
	return errors.Join(h.File.Close(), h.disk.attempt("close", h.path))
}

// A node opens its store again in the same process, as often as it takes. So every failure must
// be reported, and none may leave a file open or a goroutine running.
func TestEveryErrorOfTheLogIsReportedAndLeaksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newShortLog(t)
		// The message is large enough to start a segment.
		run := func(disk vfs.FS) error {
			s, err := local.Open(l.options(disk))
			if err != nil {
				return err
			}
			_, getErr := s.Get(store.Position{Offset: 10})
			return errors.Join(getErr, appendOne(s, 5000), s.Close())
		}

		for n, reached := 1, true; reached; n++ {
			disk := newHandleDisk(copyWith(t, l.disk, 0, nil), n)
			err := run(disk)
			reached = disk.failed != ""
			if reached != (err != nil) || (reached && !errors.Is(err, errHandle)) {
				t.Errorf("operation %d (%s) was to fail, and the store returned %v", n, disk.failed, err)
			}
			disk.expectClosed(t)
		}
	})
}

// RepairIfNeeded abandons the first recovery, which has opened the view and the last segment.
func TestAbandonedRecoveryLeaksNothing(t *testing.T) {
	l := newShortLog(t)
	testutil.Must(t, l.disk.RemoveAll("data/view"))
	disk := newHandleDisk(copyWith(t, l.disk, 0, damages{l.segments[0]: zeroRecord(10)}), 0)
	o := l.options(disk)
	o.Repair = local.RepairIfNeeded
	testutil.Must(t, mustOpen(t, o).Close())
	disk.expectClosed(t)
}
