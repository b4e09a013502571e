package index

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Options configures an Index. FS, Dir, Logger and Fill are required.
type Options struct {
	FS     vfs.FS
	Dir    string
	Logger interface{ Warn(msg string, args ...any) }
	Stats  *Stats // may be nil

	// MaxBytes limits the total size of the files. At the limit, the oldest runs are dropped, and
	// readers scan the offsets that they covered. 0 means no limit.
	MaxBytes int64
	// MemtableRecords is the maximum number of records per memtable, and so bounds how many must be
	// reindexed after a crash. 0 means 262,144.
	MemtableRecords int
	// MemtableBytes is the approximate memory limit of a memtable, of which there are two. 0 means
	// the maximum, 10 MiB.
	MemtableBytes int64
	// HasAddresses must be set if records can have Addresses. A filter that ends in a slash then
	// also finds the topics without that slash, so that store.Slashed topics need no postings.
	HasAddresses bool

	// Fill reads the first part of a gap, at least one offset, and passes it to Add. It may instead
	// call Expire if that part has expired. Calls for the same queue never overlap.
	Fill func(q store.Queue, gap Range) error
	// Write, if not nil, runs the write of a file of the given size within a budget of disk space.
	// It returns store.ErrFull if the file does not fit.
	Write func(bytes int64, write func() error) error
}

// MaxFiles is the number of files that an Index may have open: its runs, and those being written.
// MaxFills is the number of concurrent calls to Options.Fill.
const (
	MaxFiles = maxRuns + maxRuns/mergeWidth + 1
	MaxFills = maxConcurrentFills
)

// Stats are the counters of an Index.
type Stats struct {
	Evictions  atomic.Int64 // times that runs were dropped because of a limit
	Backfilled atomic.Int64 // offsets that were indexed for waiting readers
}

// Index is the topic index of any number of queues. All methods may be called concurrently. A nil
// Index covers nothing and makes every reader scan.
type Index struct {
	opts   Options
	stats  *Stats
	hasher hasher
	closed atomic.Bool
	// retirements counts the runs that were merged or deleted.
	retirements atomic.Int64
	tasks       sync.WaitGroup
	slots       chan struct{} // semaphore that limits concurrent calls to Fill

	mu         sync.Mutex
	changed    sync.Cond // signaled when a flush or a merge ends
	covered    coverage
	floors     map[store.Queue]int64 // gaps below these offsets are not filled
	active     *memtable
	spare      *memtable // the last flushed memtable, kept for reuse
	flushing   bool
	runs       []*run // oldest first
	bytes      int64  // size of all runs, plus space reserved for running merges
	merges     int
	nextNumber uint64 // number of the next memtable; see runID
	backfills  map[store.Queue]*backfill

	// Runs whose files must be removed or closed. The unlock method does this after it releases mu,
	// so that no I/O happens under the lock.
	toRemove, toClose []*run
}

// Open opens the index in o.Dir, or creates it. It deletes files that it cannot use.
func Open(o Options) (*Index, error) {
	o.MemtableRecords = cmp.Or(o.MemtableRecords, 1<<18)
	x := &Index{
		opts: o, stats: cmp.Or(o.Stats, new(Stats)), hasher: hasher(rand.Uint64()), slots: make(chan struct{}, maxConcurrentFills),
		covered: coverage{}, floors: map[store.Queue]int64{}, active: newMemtable(), backfills: map[store.Queue]*backfill{},
	}
	x.changed.L = &x.mu
	if err := x.load(); err != nil {
		x.Close()
		return nil, fmt.Errorf("open the topic index in %s: %w", o.Dir, err)
	}
	x.mu.Lock()
	defer x.unlock()
	x.compactLocked()
	return x, nil
}

func (x *Index) path(id runID) string { return x.opts.FS.PathJoin(x.opts.Dir, id.fileName()) }

func (x *Index) load() error {
	fs := x.opts.FS
	if err := fs.MkdirAll(x.opts.Dir, 0o750); err != nil {
		return err
	}
	names, err := fs.List(x.opts.Dir)
	if err != nil {
		return err
	}
	var ids []runID
	for _, name := range names {
		if id, ok := parseRunID(name); ok {
			ids = append(ids, id)
			x.nextNumber = max(x.nextNumber, id.last+1)
		} else if err := fs.RemoveAll(fs.PathJoin(x.opts.Dir, name)); err != nil {
			// The file is from an older format.
			return err
		}
	}
	// The output of a merge sorts before its inputs, which are then rejected because they overlap
	// it.
	slices.SortFunc(ids, func(a, b runID) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(b.last, a.last)) })
	for _, id := range ids {
		if x.loadRun(id) {
			continue
		}
		if err := fs.Remove(x.path(id)); err != nil {
			return err
		}
	}
	return x.syncDir()
}

// loadRun adds a file to the index and reports whether it succeeded.
func (x *Index) loadRun(id runID) bool {
	file, err := x.opts.FS.Open(x.path(id))
	if err != nil {
		return false
	}
	r := &run{id: id, file: file}
	info, err := file.Stat()
	if err == nil {
		r.size = info.Size()
		err = r.readFooter()
	}
	isCompatible := r.hasAddresses == x.opts.HasAddresses && (len(x.runs) == 0 || r.hasher == x.hasher)
	if err != nil || !isCompatible || slices.ContainsFunc(r.spans, x.covered.overlaps) {
		_ = file.Close() // nothing was written to the file
		return false
	}
	x.hasher = r.hasher
	x.insertLocked(r)
	return true
}

func (x *Index) syncDir() error { return kv.SyncDir(x.opts.FS, x.opts.Dir) }

func (x *Index) insertLocked(r *run) {
	i, _ := slices.BinarySearchFunc(x.runs, r, func(a, b *run) int { return cmp.Compare(a.id.first, b.id.first) })
	x.runs = slices.Insert(x.runs, i, r)
	x.covered.insert(r.spans...)
	x.bytes += r.size
}

// retireLocked removes r from the index. It is idempotent.
func (x *Index) retireLocked(r *run) {
	x.retirements.Add(1)
	if r.retired {
		return
	}
	x.runs = slices.DeleteFunc(x.runs, func(o *run) bool { return o == r })
	x.covered.remove(r.spans)
	x.bytes -= r.size
	r.retired = true
	x.toRemove = append(x.toRemove, r)
	if r.users == 0 {
		x.toClose = append(x.toClose, r)
	}
}

func (x *Index) releaseLocked(r *run) {
	r.users--
	if r.users == 0 && r.retired {
		x.toClose = append(x.toClose, r)
	}
}

// unlock releases mu, and then closes and deletes the files of retired runs.
func (x *Index) unlock() {
	toRemove, toClose := x.toRemove, x.toClose
	x.toRemove, x.toClose = nil, nil
	x.mu.Unlock()
	for _, r := range toClose {
		_ = r.file.Close() // its contents are no longer needed
	}
	for _, r := range toRemove {
		x.reportWriteError(x.opts.FS.Remove(x.path(r.id)))
	}
}

// Verify checks that the runs describe the current contents of q, and drops those that do not. A
// run can be stale if a crash truncated the log and its offsets were reused, or if the log was
// replaced. The store must call Verify before it first uses the index for q.
//
// The matches callback must return true if the record at offset has the Sum that was passed to Add,
// or if the record has expired. One match validates all lower offsets, because a log changes only
// at its end.
func (x *Index) Verify(q store.Queue, matches func(offset int64, sum uint64) (bool, error)) error {
	if x == nil {
		return nil
	}
	for {
		s := x.lastStoredSpan(q)
		if s == nil {
			return nil
		}
		// A span whose last offset has no record cannot be validated.
		if s.witness.offset == s.To-1 {
			if ok, err := matches(s.witness.offset, s.witness.sum); ok || err != nil {
				return err
			}
		}
		if err := x.dropStale(s); err != nil {
			return fmt.Errorf("remove a stale part of the topic index: %w", err)
		}
	}
}

func (x *Index) lastStoredSpan(q store.Queue) *span {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range slices.Backward(x.covered[q]) {
		if s.run != nil {
			return s
		}
	}
	return nil
}

// dropStale durably removes the run that holds the span s. If the file reappeared after a crash,
// Verify would miss it, because Verify stops at the newest valid run.
func (x *Index) dropStale(s *span) error {
	x.mu.Lock()
	for s.run.merging {
		x.changed.Wait()
	}
	x.retireLocked(s.run)
	x.unlock()
	// the unlock method only logs removal errors
	if err := x.opts.FS.RemoveAll(x.path(s.run.id)); err != nil {
		return err
	}
	return x.syncDir()
}

// Covers reports whether the index covers any offsets of q.
func (x *Index) Covers(q store.Queue) bool {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.covered[q]) > 0
}

// Bytes returns the total size of the files.
func (x *Index) Bytes() int64 {
	if x == nil {
		return 0
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return totalSize(x.runs)
}

// Close stops merges and backfills, wakes waiting readers, and flushes the memtable. Later lookups
// behave as if the index were empty.
func (x *Index) Close() {
	if x == nil {
		return
	}
	x.mu.Lock()
	x.closed.Store(true)
	x.changed.Broadcast()
	x.mu.Unlock()
	x.tasks.Wait()

	x.mu.Lock()
	if len(x.active.spans) > 0 {
		x.flushLocked()
	}
	x.mu.Unlock()
	x.tasks.Wait()

	x.mu.Lock()
	defer x.unlock()
	for len(x.runs) > 0 {
		x.retireLocked(x.runs[0])
	}
	x.toRemove = nil
}
