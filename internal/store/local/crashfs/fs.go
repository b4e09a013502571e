// Package crashfs is an in-memory file system that injects errors and crashes for tests.
//
// The mutating operations (create, write, sync, rename and remove) are numbered from 1. A Fault
// makes the nth operation return an error or crash the machine. After a crash, every operation
// fails, and Restart returns the file system as the next startup would find it: all synced data,
// and a random part of the unsynced data. An interrupted write leaves a random prefix.
//
// A failed sync behaves as it does on Linux. The data stays readable, but its pages are marked
// clean, so no later sync writes them unless the data is written a second time.
package crashfs

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// ErrCrashed is returned by every operation after a crash.
var ErrCrashed = errors.New("crashfs: the machine has crashed")

// Op is a kind of operation.
type Op uint8

// Kinds of operations. They can be combined with bitwise OR.
const (
	OpWrite Op = 1 << iota // Write, WriteAt
	OpSync                 // Sync and SyncData, on files and directories
	OpMeta                 // Create, Rename, Remove, MkdirAll and similar
	OpAny   = OpWrite | OpSync | OpMeta
)

// Fault describes a single injected failure.
type Fault struct {
	At    int64                  // which matching operation fails, counting from 1 after FS.Set
	Ops   Op                     // the kinds of operations that match; 0 means OpAny
	Only  func(name string) bool // the files that match; nil means all
	Err   error                  // the error to return; nil means a crash
	Lasts bool                   // all later matching operations return Err too
}

// FS is the file system. All methods may be called concurrently.
type FS struct {
	mem *vfs.MemFS

	// Every operation holds freeze for reading. A crash holds it for writing, so that the crash
	// image never contains half an operation.
	freeze sync.RWMutex

	mu      sync.Mutex // guards the fields below
	rng     *rand.Rand
	count   int64 // operations so far
	faults  []*Fault
	seen    []int64 // per fault, the number of matching operations
	crashed bool
	failing bool
	image   *vfs.MemFS
	lost    map[string][]span // per file, the ranges that failed syncs have lost
	// retried lists the files that were synced again after a failed sync without being rewritten.
	retried []string
	limit   int64 // capacity in bytes; 0 means unlimited
	quota   int64 // likewise
	used    int64
	sizes   map[string]int64

	freeAfter time.Duration
	deferred  []deferredFree // still part of used
	held      func(name string) bool
}

// deferredFree is the space of a removed file that has yet to return.
type deferredFree struct {
	due   time.Time
	bytes int64
}

// New returns an empty file system whose random choices are determined by seed.
func New(seed uint64) *FS { return wrap(vfs.NewCrashableMem(), seed) }

// WithoutCrashes returns an empty file system that must not crash or fail a sync. It is much faster
// for large files, because a sync need not copy them.
func WithoutCrashes() *FS { return wrap(vfs.NewMem(), 1) }

func wrap(mem *vfs.MemFS, seed uint64) *FS {
	return &FS{mem: mem, rng: rand.New(rand.NewPCG(seed, seed^0x9E3779B9)), lost: map[string][]span{}, sizes: map[string]int64{}}
}

var _ vfs.FS = (*FS)(nil)

// Count returns the number of operations so far.
func (f *FS) Count() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

// Set adds a fault.
func (f *FS) Set(fault Fault) {
	if fault.Ops == 0 {
		fault.Ops = OpAny
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults, f.seen = append(f.faults, &fault), append(f.seen, 0)
}

// Clear removes all faults and reports whether all of them had been triggered.
func (f *FS) Clear() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	hit := true
	for i, fault := range f.faults {
		hit = hit && f.seen[i] >= fault.At
	}
	f.faults, f.seen, f.failing = nil, nil, false
	return hit
}

// Limit sets the capacity of the file system in bytes. Writes beyond it fail with ENOSPC.
func (f *FS) Limit(bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.limit = bytes
}

// Occupy writes a file of the given size, or as much of it as fits, as another program would.
func (f *FS) Occupy(name string, bytes int64) error {
	file, err := f.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	for block := make([]byte, 64<<10); bytes > 0 && err == nil; bytes -= int64(len(block)) {
		_, err = file.Write(block)
	}
	if errno.IsNoSpace(err) {
		err = nil
	}
	return errors.Join(err, file.Close())
}

// Quota sets a limit that GetDiskUsage does not show. Writes beyond it fail with EDQUOT.
func (f *FS) Quota(bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.quota = bytes
}

// DeferFreeing makes the space of the files that are removed from now on return only after a delay,
// as on ZFS. A restart returns it at once.
func (f *FS) DeferFreeing(delay time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.freeAfter = delay
}

func (f *FS) freeDueLocked() {
	f.deferred = slices.DeleteFunc(f.deferred, func(d deferredFree) bool {
		isDue := !time.Now().Before(d.due)
		if isDue {
			f.used -= d.bytes
		}
		return isDue
	})
}

// Hold makes Remove fail with EBUSY for the matching files, as it does on Windows while another
// program has them open. nil releases them, and so does a restart.
func (f *FS) Hold(matches func(name string) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = matches
}

func (f *FS) isHeld(name string) bool {
	f.mu.Lock()
	matches := f.held
	f.mu.Unlock()
	return matches != nil && matches(name)
}

// Failing reports whether a lasting fault has begun.
func (f *FS) Failing() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failing
}

// Retried lists the files that were synced again after a failed sync.
func (f *FS) Retried() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.retried
}

// Crash crashes the machine now, unless it has already crashed.
func (f *FS) Crash() {
	f.freeze.Lock()
	defer f.freeze.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.takeImageLocked()
}

// takeImageLocked captures the state that survives the crash. The caller must hold freeze and mu.
func (f *FS) takeImageLocked() {
	if f.crashed {
		return
	}
	f.crashed = true
	percent := []int{0, 0, 30, 70, 100}[f.rng.IntN(5)]
	f.image = f.mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: f.rng})
	for name, spans := range f.lost {
		for _, s := range spans {
			s.restore(f.image, name)
		}
	}
}

// Crashed reports whether the machine has crashed.
func (f *FS) Crashed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.crashed
}

// Restart crashes the machine if necessary, and returns a new file system with the surviving data
// and no faults.
func (f *FS) Restart() *FS {
	f.Crash()
	f.mu.Lock()
	defer f.mu.Unlock()
	n := wrap(f.image, f.rng.Uint64())
	n.limit, n.quota, n.freeAfter = f.limit, f.quota, f.freeAfter
	for name := range f.sizes {
		if info, err := f.image.Stat(name); err == nil {
			n.sizes[name] = info.Size()
			n.used += info.Size()
		}
	}
	return n
}

// Mem returns the underlying file system, for inspecting and corrupting files. Faults do not apply
// to it.
func (f *FS) Mem() *vfs.MemFS { return f.mem }

// outcome describes how an operation fails, if it does.
type outcome struct {
	err   error
	crash bool // the machine crashes during this operation
	part  bool // a write stores a random prefix of its data
}

// decide counts an operation and returns the outcome of the fault that it triggers, if any.
func (f *FS) decide(op Op, name string) outcome {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.crashed {
		return outcome{err: ErrCrashed}
	}
	f.count++
	for i, fault := range f.faults {
		if fault.Ops&op == 0 || (fault.Only != nil && !fault.Only(name)) {
			continue
		}
		f.seen[i]++
		if f.seen[i] < fault.At || (f.seen[i] > fault.At && !fault.Lasts) {
			continue
		}
		if fault.Err != nil {
			f.failing = f.failing || fault.Lasts
			return outcome{err: fault.Err, part: true}
		}
		return outcome{err: ErrCrashed, crash: true, part: true}
	}
	return outcome{}
}

// do runs an operation fully, partially or not at all, depending on the faults. For a write, n is
// its size, and the run callback receives the number of bytes that it should actually write.
func (f *FS) do(op Op, name string, n int, run func(n int) error) error {
	f.freeze.RLock()
	v := f.decide(op, name)
	if v.err == nil {
		v.err = f.checkSpace(name, n, op)
	}
	var err error
	switch {
	case v.err == nil:
		err = run(n)
	case op == OpWrite && v.part:
		err = errors.Join(v.err, run(f.intn(n+1)))
	// The operation takes effect, but the caller sees only the crash.
	case v.crash && f.intn(2) == 0:
		err = errors.Join(v.err, run(n))
	default:
		err = v.err
	}
	f.freeze.RUnlock()
	if v.crash {
		f.Crash()
	}
	return err
}

func (f *FS) intn(n int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rng.IntN(n)
}

// checkSpace returns an error if a write of n bytes could exceed the capacity or the quota.
func (f *FS) checkSpace(_ string, n int, op Op) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.freeDueLocked()
	if op == OpWrite && f.limit > 0 && f.used+int64(n) > f.limit {
		return syscall.ENOSPC
	}
	if op == OpWrite && f.quota > 0 && f.used+int64(n) > f.quota {
		return syscall.EDQUOT
	}
	return nil
}

// recordSize accounts for the size of a file after a write.
func (f *FS) recordSize(name string, size int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if more := size - f.sizes[name]; more > 0 {
		f.used += more
		f.sizes[name] = size
	}
}

// recordRemoval accounts for the deletion of a file.
func (f *FS) recordRemoval(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.deferred = append(f.deferred, deferredFree{time.Now().Add(f.freeAfter), f.sizes[name]})
	f.freeDueLocked()
	delete(f.sizes, name)
	delete(f.lost, name)
}

// Create implements vfs.FS.
func (f *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	var file vfs.File
	err := f.do(OpMeta, name, 0, func(int) (err error) {
		f.recordRemoval(name)
		file, err = f.mem.Create(name, c)
		return err
	})
	return f.file(file, name, err)
}

// OpenReadWrite implements vfs.FS.
func (f *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	var file vfs.File
	err := f.do(OpMeta, name, 0, func(int) (err error) {
		file, err = f.mem.OpenReadWrite(name, c, opts...)
		return err
	})
	return f.file(file, name, err)
}

// ReuseForWrite implements vfs.FS.
func (f *FS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Rename(oldname, newname); err != nil {
		return nil, err
	}
	return f.OpenReadWrite(newname, c)
}

// Open implements vfs.FS.
func (f *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if f.Crashed() {
		return nil, ErrCrashed
	}
	file, err := f.mem.Open(name, opts...)
	return f.file(file, name, err)
}

// OpenDir implements vfs.FS.
func (f *FS) OpenDir(name string) (vfs.File, error) {
	if f.Crashed() {
		return nil, ErrCrashed
	}
	file, err := f.mem.OpenDir(name)
	return f.file(file, name, err)
}

func (f *FS) file(file vfs.File, name string, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &crashFile{File: file, fs: f, name: name}, nil
}

// Link implements vfs.FS.
func (f *FS) Link(oldname, newname string) error {
	return f.do(OpMeta, newname, 0, func(int) error { return f.mem.Link(oldname, newname) })
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	return f.do(OpMeta, name, 0, func(int) error {
		if f.isHeld(name) {
			return &os.PathError{Op: "remove", Path: name, Err: syscall.EBUSY}
		}
		f.recordRemoval(name)
		return f.mem.Remove(name)
	})
}

// RemoveAll implements vfs.FS.
func (f *FS) RemoveAll(name string) error {
	return f.do(OpMeta, name, 0, func(int) error {
		entries, _ := f.mem.List(name) // empty unless name is a directory
		for _, entry := range entries {
			f.recordRemoval(f.mem.PathJoin(name, entry))
		}
		return f.mem.RemoveAll(name)
	})
}

// Rename implements vfs.FS.
func (f *FS) Rename(oldname, newname string) error {
	return f.do(OpMeta, oldname, 0, func(int) error {
		f.mu.Lock()
		size := f.sizes[oldname]
		f.used -= size // the space moves with the file, so none of it is deferred
		delete(f.sizes, oldname)
		for name, n := range f.sizes {
			if rest, ok := strings.CutPrefix(name, oldname+"/"); ok {
				delete(f.sizes, name)
				f.sizes[newname+"/"+rest] = n
			}
		}
		f.mu.Unlock()
		f.recordRemoval(oldname)
		f.recordRemoval(newname)
		f.recordSize(newname, size)
		return f.mem.Rename(oldname, newname)
	})
}

// MkdirAll implements vfs.FS.
func (f *FS) MkdirAll(dir string, perm os.FileMode) error {
	return f.do(OpMeta, dir, 0, func(int) error { return f.mem.MkdirAll(dir, perm) })
}

// Lock implements vfs.FS.
func (f *FS) Lock(name string) (io.Closer, error) {
	var lock io.Closer
	err := f.do(OpMeta, name, 0, func(int) (err error) {
		lock, err = f.mem.Lock(name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return lock, nil
}

// List implements vfs.FS.
func (f *FS) List(dir string) ([]string, error) { return f.mem.List(dir) }

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (vfs.FileInfo, error) { return f.mem.Stat(name) }

// PathBase implements vfs.FS.
func (f *FS) PathBase(path string) string { return f.mem.PathBase(path) }

// PathJoin implements vfs.FS.
func (f *FS) PathJoin(elem ...string) string { return f.mem.PathJoin(elem...) }

// PathDir implements vfs.FS.
func (f *FS) PathDir(path string) string { return f.mem.PathDir(path) }

// GetDiskUsage implements vfs.FS. It returns vfs.ErrUnsupported unless a limit is set.
func (f *FS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.freeDueLocked()
	if f.limit == 0 {
		return vfs.DiskUsage{}, vfs.ErrUnsupported
	}
	return vfs.DiskUsage{TotalBytes: uint64(f.limit), UsedBytes: uint64(f.used), AvailBytes: uint64(max(f.limit-f.used, 0))}, nil
}

// Unwrap implements vfs.FS.
func (f *FS) Unwrap() vfs.FS { return f.mem }
