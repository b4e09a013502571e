// Package filewatch reloads files that change, but never while they are being written. Applying a
// half-written ACL or password file would drop messages and disconnect clients.
//
// A changed file is loaded:
//
//   - if it was renamed into place or its writer has closed it, once it has stayed the same for one
//     Poll, or after MaxDelay if new versions keep arriving;
//   - after QuietTime, if it is empty, or if it was changed in place and the writer cannot be
//     observed (on systems other than Linux, or on a network file system);
//   - after OpenTime, if a writer still has it open.
package filewatch

import (
	"os"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	// Interval is how often Poll should be called.
	Interval = syncutil.BaseInterval
	// MaxDelay is how long a series of complete versions can postpone a load. A script that enrolls
	// devices for an hour must not keep a deleted user valid for that hour.
	MaxDelay = time.Second
	// QuietTime is how long a file must stay unchanged before it is loaded, if it is not known to
	// be complete.
	QuietTime = 3 * time.Second
	// OpenTime is how long a file must stay unchanged before it is loaded, if a writer still has it
	// open. It keeps a writer that never closes the file from delaying a revocation forever.
	OpenTime = time.Minute
	// retryInterval is how often a failed load is repeated. Its cause can end without a visible
	// change, for example after chown, or when file descriptors are available again.
	retryInterval = 10 * time.Second
)

// writerState is the state of a file's writer, as reported by the operating system.
type writerState int

const (
	unknown writerState = iota
	writing
	closed
)

// Load reads files and returns a function that applies their contents. That function is not called
// if a file changed while it was being read. A large file that changes often therefore needs
// AddText, or it would never be applied.
type Load func() (apply func(), err error)

// Result is the outcome of reloading one set of files.
type Result struct {
	Path string // the first file of the set
	Err  error
}

// Watcher watches sets of files. It is not safe for concurrent use.
type Watcher struct {
	sets   []*set
	events *notifier
}

// set is a group of files that are loaded together, such as a certificate and its key.
type set struct {
	paths func() []string
	read  func() reading
	files []*file

	failed  bool // the last load failed
	retryAt time.Time
}

// reading is the result of reading a set, before it is applied.
type reading struct {
	apply func() error
	err   error
	// confirm reports whether the result is valid although a file changed during the read.
	confirm func() bool
}

func (r reading) finish() error {
	if r.err != nil {
		return r.err
	}
	return r.apply()
}

type file struct {
	path     string
	loaded   os.FileInfo // the last state that was loaded and had settled; nil for a missing file
	seen     os.FileInfo // state at the last Poll
	replaced bool        // the last Poll found a new inode
	changed  time.Time   // when a Poll last saw the state change
	pending  bool        // the file has changed and must be loaded
	due      time.Time   // MaxDelay after the first complete version that is pending, or zero
	writer   writerState
	events   int // the number of events that the notifier has received for the file
}

// New returns a Watcher with no files. The caller must call Close.
func New() *Watcher { return &Watcher{events: &notifier{}} }

// Close releases the Watcher's operating system resources.
func (w *Watcher) Close() { w.events.close() }

// Add loads a set of files now, and again whenever one of them changes. The paths function lists
// the files, and ReloadAll calls it again. Empty paths are skipped.
func (w *Watcher) Add(load Load, paths func() []string) error {
	return w.add(&set{paths: paths, read: func() reading {
		apply, err := load()
		return reading{apply: func() error { apply(); return nil }, err: err, confirm: func() bool { return false }}
	}})
}

func (w *Watcher) add(s *set) error {
	w.sets = append(w.sets, s)
	return w.loadNow(s)
}

// ReloadAll loads every set immediately. It is for reloads that an operator has requested, which
// implies that the files are complete.
func (w *Watcher) ReloadAll() (results []Result) {
	for _, s := range w.sets {
		err := w.loadNow(s)
		if len(s.files) > 0 {
			results = append(results, Result{s.files[0].path, err})
		}
	}
	return results
}

func (w *Watcher) loadNow(s *set) error {
	s.files = nil
	for _, path := range slices.DeleteFunc(s.paths(), func(path string) bool { return path == "" }) {
		info := stat(path)
		s.files = append(s.files, &file{path: path, loaded: info, seen: info})
	}
	w.events.watch(w.files())
	err := s.read().finish()
	s.failed = err != nil && len(s.files) > 0
	return err
}

func (w *Watcher) files() (all []*file) {
	for _, s := range w.sets {
		all = append(all, s.files...)
	}
	return all
}

// Poll loads the sets that have changed and are complete, and retries those that failed to load. A
// failure is reported once per change.
func (w *Watcher) Poll(now time.Time) (results []Result) {
	w.events.drain()
	for _, s := range w.sets {
		changed, complete := false, true
		for _, f := range s.files {
			f.observe(now)
			if f.pending {
				changed, complete = true, complete && f.isComplete(now)
			}
		}
		due := changed || (s.failed && !now.Before(s.retryAt))
		if !due || !complete {
			continue
		}
		events := s.events()
		r := s.read()
		w.events.drain()
		disturbed := s.events() != events || slices.ContainsFunc(s.files, func(f *file) bool { return !same(stat(f.path), f.seen) })
		if disturbed && !r.confirm() {
			continue
		}
		for _, f := range s.files {
			if disturbed { // keeps the file pending, because it may have grown again
				f.changed = now
			}
			f.markLoaded(now)
		}
		err := r.finish()
		s.failed, s.retryAt = err != nil, now.Add(retryInterval)
		if changed || err == nil {
			results = append(results, Result{s.files[0].path, err})
		}
	}
	if files := w.files(); slices.ContainsFunc(files, func(f *file) bool { return f.replaced }) {
		w.events.watch(files)
	}
	return results
}

func (s *set) events() (n int) {
	for _, f := range s.files {
		n += f.events
	}
	return n
}

func (f *file) observe(now time.Time) {
	info := stat(f.path)
	f.replaced = !sameInode(info, f.seen)
	if !same(info, f.seen) {
		f.seen, f.changed, f.pending = info, now, true
	}
	if f.pending && f.due.IsZero() && f.isFinished() {
		f.due = now.Add(MaxDelay)
	}
}

// isFinished reports whether the file was closed, or has just been renamed into place.
func (f *file) isFinished() bool { return f.writer == closed || (f.writer == unknown && f.replaced) }

func (f *file) isComplete(now time.Time) bool {
	quiet := now.Sub(f.changed)
	switch {
	case f.writer == writing:
		return quiet >= OpenTime
	case f.seen == nil || f.seen.Size() == 0:
		return quiet >= QuietTime
	case f.isFinished():
		return quiet > 0 || !now.Before(f.due)
	case !sameInode(f.seen, f.loaded):
		return quiet > 0
	}
	return quiet >= QuietTime
}

// markLoaded ends the file's wait. A file that has only just changed is loaded once more, because
// timestamps are too coarse to reveal another change that follows immediately.
func (f *file) markLoaded(now time.Time) {
	if f.changed.Equal(now) {
		f.due = now.Add(MaxDelay)
		return
	}
	f.loaded, f.pending, f.due = f.seen, false, time.Time{}
	if f.writer == closed {
		f.writer = unknown
	}
}

// stat returns the file's metadata, or nil if the file is missing. It follows symbolic links,
// because Kubernetes updates a file by replacing a link.
func stat(path string) os.FileInfo {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	_ = os.SameFile(info, info) // Windows looks up the identity of a file on first use
	return info
}

func sameInode(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b)
}

// same reports whether a file is unchanged. It also compares the mode, so that a file is loaded
// after chmod has made it readable.
func same(a, b os.FileInfo) bool {
	return sameInode(a, b) && (a == nil || (a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && a.Mode() == b.Mode()))
}
