// Package filewatch reloads files that change, but never while they are being written. Applying a
// half-written ACL or password file would drop messages and disconnect clients.
//
// A changed file must first stay the same for one Poll. It is then loaded:
//
//   - immediately, if it was renamed into place or its writer has closed it;
//   - after QuietTime, if it is empty, or if it was changed in place and the writer cannot be
//     observed (on systems other than Linux, or on a network file system);
//   - after OpenTime, if a writer still has it open.
package filewatch

import (
	"os"
	"slices"
	"time"
)

const (
	// Interval is how often Poll should be called.
	Interval = 300 * time.Millisecond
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
// if a file changed while it was being read.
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
	load  Load
	files []*file

	failed  bool // the last load failed
	retryAt time.Time
}

type file struct {
	path    string
	loaded  os.FileInfo // state when the set was last loaded; nil if the file was missing
	seen    os.FileInfo // state at the last Poll
	changed time.Time   // when a Poll last saw the state change
	writer  writerState
}

// New returns a Watcher with no files. The caller must call Close.
func New() *Watcher { return &Watcher{events: &notifier{}} }

// Close releases the Watcher's operating system resources.
func (w *Watcher) Close() { w.events.close() }

// Add loads a set of files now, and again whenever one of them changes. The paths function lists
// the files, and ReloadAll calls it again. Empty paths are skipped.
func (w *Watcher) Add(load Load, paths func() []string) error {
	s := &set{paths: paths, load: load}
	w.sets = append(w.sets, s)
	return w.loadNow(s)
}

// ReloadAll loads every set immediately. It is for reloads that an operator has requested, which
// implies that the files are complete.
func (w *Watcher) ReloadAll() (results []Result) {
	for _, s := range w.sets {
		if err := w.loadNow(s); len(s.files) > 0 {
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
	apply, err := s.load()
	if err == nil {
		apply()
	}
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
	replaced := false
	for _, s := range w.sets {
		changed, complete := false, true
		for _, f := range s.files {
			if info := stat(f.path); !same(info, f.seen) {
				replaced = replaced || !sameInode(info, f.seen)
				f.seen, f.changed = info, now
			}
			if !same(f.seen, f.loaded) {
				changed, complete = true, complete && f.isComplete(now)
			}
		}
		due := changed || s.failed && !now.Before(s.retryAt)
		if !due || !complete {
			continue
		}
		apply, err := s.load()
		if slices.ContainsFunc(s.files, func(f *file) bool { return !same(stat(f.path), f.seen) }) {
			continue
		}
		for _, f := range s.files {
			if f.loaded = f.seen; f.writer == closed {
				f.writer = unknown
			}
		}
		if err == nil {
			apply()
		}
		s.failed, s.retryAt = err != nil, now.Add(retryInterval)
		if changed || err == nil {
			results = append(results, Result{s.files[0].path, err})
		}
	}
	if replaced {
		w.events.watch(w.files())
	}
	return results
}

func (f *file) isComplete(now time.Time) bool {
	quiet := now.Sub(f.changed)
	switch {
	case f.writer == writing:
		return quiet >= OpenTime
	case f.seen != nil && f.seen.Size() > 0 && (f.writer == closed || !sameInode(f.seen, f.loaded)):
		return quiet > 0
	}
	return quiet >= QuietTime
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
	return sameInode(a, b) && (a == nil || a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && a.Mode() == b.Mode())
}
