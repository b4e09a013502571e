package kv

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
)

// ErrNoRoom means that a compaction or a new table did not fit on the disk. The database is
// unchanged.
var ErrNoRoom = errors.New("not enough free disk space")

// compactionCategory is the label under which Pebble creates the output of a compaction.
const compactionCategory = "pebble-compaction"

// Compactions keeps the compactions of one database from filling the disk. A compaction needs space
// for its output before it frees its input. One that runs out of space is abandoned, and no other
// one starts until Resume is called, because Pebble would retry it in a tight loop.
//
// It implements pebble.CompactionScheduler, and runs one compaction at a time.
type Compactions struct {
	// Write runs a write of n bytes of output, or returns ErrNoRoom. It must be set before Open.
	Write func(n int64, write func() error) error

	failed   func() error // OpenOptions.Failed
	written  atomic.Int64
	granting sync.WaitGroup

	mu                      sync.Mutex
	db                      pebble.DBForCompaction // nil once it is closed
	running, paused, wanted bool
	cancel                  context.CancelFunc // ends the current call to Compact; may be nil
	ended                   chan struct{}      // nil unless AwaitIdle is waiting
}

// Written returns the size of the running compaction's output so far.
func (c *Compactions) Written() int64 { return c.written.Load() }

// Paused reports whether a compaction has run out of space since the last call to Resume.
func (c *Compactions) Paused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.paused
}

// AwaitIdle waits until no compaction is running, or the timeout has passed.
func (c *Compactions) AwaitIdle(timeout time.Duration) {
	for expired := time.After(timeout); ; {
		c.mu.Lock()
		if !c.running {
			c.mu.Unlock()
			return
		}
		if c.ended == nil {
			c.ended = make(chan struct{})
		}
		ended := c.ended
		c.mu.Unlock()
		select {
		case <-ended:
		case <-expired:
			return
		}
	}
}

func (c *Compactions) endLocked() {
	c.running = false
	if c.ended != nil {
		close(c.ended)
		c.ended = nil
	}
}

// Resume lets compactions run again.
func (c *Compactions) Resume() {
	c.mu.Lock()
	c.paused = false
	c.mu.Unlock()
	c.grant()
}

// Compact compacts a range of keys, and waits until the replaced files have been removed. It
// returns ErrNoRoom if compactions are or become paused. Calls must not overlap.
func (c *Compactions) Compact(db *pebble.DB, start, end []byte) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.mu.Lock()
	c.cancel = cancel
	if c.paused {
		cancel()
	}
	c.mu.Unlock()
	err := db.Compact(ctx, start, end, true)
	AwaitRemovals(db)
	if ctx.Err() != nil {
		return ErrNoRoom
	}
	return err
}

// AwaitRemovals waits until Pebble has removed the files that are obsolete. It does that in the
// background, and offers no other way to wait for it.
func AwaitRemovals(db *pebble.DB) { db.TestOnlyWaitForCleaning() }

// ReplacedBytes returns the size of the tables that compactions have replaced, but that are still
// on the disk. An open iterator holds on to all tables that existed when it was created.
func ReplacedBytes(db *pebble.DB) int64 {
	tables := &db.Metrics().Table
	return int64(tables.ZombieSize + tables.ObsoleteSize)
}

func (c *Compactions) pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pauseLocked()
}

func (c *Compactions) pauseLocked() {
	c.paused = true
	if c.cancel != nil {
		c.cancel()
	}
}

// mayStartLocked reports whether a compaction may start now. Compactions are pointless after a
// failure, because their output is discarded and their input may be missing.
func (c *Compactions) mayStartLocked() bool {
	if c.db != nil && c.failed() != nil {
		c.pauseLocked()
	}
	return !c.running && !c.paused && c.db != nil
}

// grant starts the compaction that TrySchedule has turned down, if it may run now.
func (c *Compactions) grant() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for db := c.db; c.wanted && c.mayStartLocked(); {
		c.wanted, c.running = false, true
		c.granting.Add(1)
		c.mu.Unlock()
		started := db.Schedule(c)
		c.granting.Done()
		c.mu.Lock()
		if started {
			return
		}
		c.endLocked()
	}
}

// Register implements pebble.CompactionScheduler.
func (c *Compactions) Register(_ int, db pebble.DBForCompaction) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.db = db
}

// Unregister implements pebble.CompactionScheduler.
func (c *Compactions) Unregister() {
	c.Register(0, nil)
	c.granting.Wait()
}

// TrySchedule implements pebble.CompactionScheduler.
func (c *Compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.mayStartLocked() {
		c.wanted = true
		return false, nil
	}
	c.running = true
	return true, c
}

// Done implements pebble.CompactionGrantHandle.
func (c *Compactions) Done() {
	c.written.Store(0)
	c.mu.Lock()
	// Once Pebble has been turned down, it does not ask again until grant finds no work.
	c.wanted = true
	c.endLocked()
	c.mu.Unlock()
	c.grant()
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler.
func (*Compactions) UpdateGetAllowedWithoutPermission() {}

// Started implements pebble.CompactionGrantHandle.
func (*Compactions) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*Compactions) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*Compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// compactionFile is an output of a compaction. Pebble gets to see that it does not fit, because
// it handles that error by removing the output.
type compactionFile struct {
	*haltingFile
	compactions *Compactions
	pacer       memory.Pacer
}

// Write implements vfs.File.
func (f *compactionFile) Write(p []byte) (int, error) {
	f.pacer.Add(len(p))
	fits := true
	err := f.fs.do(func() error {
		err := f.compactions.Write(int64(len(p)), func() error { _, err := f.File.Write(p); return tableError(err) })
		fits = !errors.Is(err, ErrNoRoom)
		if !fits {
			return nil
		}
		return err
	})
	if !fits {
		f.compactions.pause()
		return 0, ErrNoRoom
	}
	f.compactions.written.Add(int64(len(p)))
	return len(p), err
}

var _ vfs.File = (*compactionFile)(nil)
