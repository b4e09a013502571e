// Package local implements the embedded store of a standalone broker: an append-only log on the
// local disk, and a view of it in Pebble.
//
// The log is a directory of segment files (segment.go, record.go). One goroutine at a time writes
// to it and syncs once per batch (commit.go). Messages and session changes share the log, so a
// single sync makes both durable and a single offset orders both.
//
// The view holds state that is derived from the log: sessions, groups, the expiry index and the
// file positions of records (view.go). Pebble runs without a write-ahead log. Instead, every update
// of the view records the log offset that it reflects, and Open replays the log from there. A
// segment is deleted only after the view has been flushed past it.
//
// An append that completed without an error survives a crash of the process and, unless
// Options.NoSync is set, a power loss. Open truncates a torn write at the end of the log.
// Corruption anywhere else is reported and never silently skipped (recover.go, read.go). After a
// failed write or sync, nothing is acknowledged until the store is opened again.
//
// Append blocks once 2 MiB or 8,192 records are waiting to be written. One more batch of that size
// can be in the middle of being written, and two more can wait for the sink. Readers near the end
// of the log are served from memory, up to Options.RecentBytes.
package local

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/semaphore"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/gather"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// Store is the embedded store. All methods may be called concurrently.
type Store struct {
	opts       Options
	log        *slog.Logger
	limitedLog *throttle.Logger // rate-limited, for log messages that clients can trigger
	dir        dataDir
	salt       uint32 // initial value of all record checksums in this log
	lock       closer // the directory's lock file

	mu          sync.Mutex // guards the following fields, up to and including closing
	work        sync.Cond  // the committer waits here for work
	room        sync.Cond  // publishers wait here for room in the batch
	pending     *batch
	checkpoint  deferredCheckpoint
	gather      gather.Policy
	commitTimer *time.Timer // nil until a batch waits for more records
	requested   requests
	streams     streamEnds
	held        heldMessages
	shares      diskShares
	refuse      error // if not nil, every append fails with this error
	committing  bool  // a goroutine is using writer
	closing     bool  // the committer exits once nothing is pending

	// hasOversized is set while a record that exceeds Options.BatchBytes is on its way to the view.
	// It is guarded by mu too.
	hasOversized bool

	tail   atomic.Int64 // offset of the next append; written with mu held
	next   atomic.Int64 // every record below this offset is visible to readers
	opened int64        // end of the log when this process opened it
	waits  atomic.Int64 // number of times that an append waited for room in the batch

	batchers   atomic.Int32 // event loops between BeginBatch and EndBatch
	unfinished atomic.Int32 // batches that were taken for writing but are not finished

	writer         writer
	visibleSegment *segment // segment of the last visible batch; only the finisher uses it
	toFinish       chan *batch
	free           chan *batch
	deliveries     deliveryQueue

	segMu sync.Mutex               // held while replacing segs
	segs  atomic.Pointer[segments] // never empty once open

	onVisible   notifier     // notified when next advances
	delivered   atomic.Int64 // the sink has returned for every message below this offset
	onDelivered notifier     // notified when delivered advances

	ledger        *space.Ledger
	plainFS       vfs.FS // unlike opts.FS, it never draws on the ballast
	compactions   kv.Compactions
	kept          keptMessages
	obsolete      obsoleteSegments
	surveyor      surveyor
	reclaimer     *reclaimer
	segmentAnchor atomic.Pointer[kv.Anchor] // detects the deletion of the last segment

	sawRetained atomic.Bool // a retained message was published during this run

	sink   atomic.Pointer[func([]store.Record)]
	recent tailCache
	large  largeBodies
	topics topicIndexes
	view   *sessionView
	clock  clock
	stats  counters

	snapshots snapshots
	latency   latency
	damage    *DamageTracker

	changeBufs sync.Pool // *[]byte

	failure   failure
	users     refCount // counts the users of the view and the sink
	stop      chan struct{}
	flushes   chan struct{}
	trims     chan struct{}
	tasks     sync.WaitGroup // all background goroutines
	closeOnce sync.Once
	closeErr  error // set by closeOnce

	births fair.Allowance // see birth.go
}

var (
	_ store.Store    = (*Store)(nil)
	_ store.BatchLog = (*Store)(nil)
)

type closer interface{ Close() error }

// Open opens the store in o.Dir, creating it if necessary. It returns once the log has been checked
// and the view is up to date.
func Open(o Options) (*Store, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if err := kv.MakeDir(o.FS, o.FS.PathJoin(o.Dir, LogDir)); err != nil {
		return nil, fmt.Errorf("open store in %s: %w", o.Dir, err)
	}
	s := &Store{
		opts: o, log: o.Logger, dir: newDataDir(&o),
		pending: new(batch), toFinish: make(chan *batch, 2), free: make(chan *batch, 3),
		users: refCount{left: make(chan struct{}, 1)},
		stop:  make(chan struct{}), flushes: make(chan struct{}, 1), trims: make(chan struct{}, 1),
	}
	s.limitedLog = throttle.New(s.log, time.Second, time.Now)
	s.large.loading = semaphore.NewWeighted(maxLoading)
	s.work.L, s.room.L, s.held.directDone.L, s.deliveries.room.L = &s.mu, &s.mu, &s.mu, &s.deliveries.mu
	s.failure.done = make(chan struct{})
	s.changeBufs.New = func() any { return new([]byte) }
	s.recent.limit, s.recent.pressure = o.RecentBytes, o.Pressure
	s.clock.init(&s.opts)
	s.stats = newCounters()
	s.writer.syncs = s.stats.syncs
	s.writer.latency, s.latency.epoch = &s.latency, time.Now()
	if err := s.open(); err != nil {
		return nil, fmt.Errorf("open store in %s: %w", o.Dir, err)
	}
	return s, nil
}

// open recovers the log and starts the background goroutines. On error, it releases everything that
// it has acquired.
func (s *Store) open() (err error) {
	fs := s.opts.FS
	s.lock, err = lockDir(fs, s.opts.Dir)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			s.release() //nolint:errcheck // err is the original error
		}
	}()

	s.opts.Step("check the log and its view")
	err = removeLeftover(fs, s.dir.path(snapshotDir))
	if err != nil { // left by a crash
		return err
	}
	s.openLedger()
	err = replaceUnreadableFiles(&s.opts)
	if err != nil {
		return err
	}
	s.damage, err = openDamageTracker(s.damageEnv())
	if err != nil {
		return err
	}

	repair := repairer{repairEnv: repairEnv{
		dir: s.dir, opts: &s.opts, damage: s.damage, ledger: s.ledger, wall: s.clock.Wall, writeCompaction: s.compactions.Write,
	}}
	err = repair.recoverOrRepair(s)
	if err != nil {
		return err
	}

	s.opts.Step("open the topic index and check the disk space")
	err = s.openKept()
	if err != nil {
		return err
	}
	s.delivered.Store(s.next.Load()) // the records of earlier runs never go to the sink
	s.surveyor.view, s.surveyor.topics, s.surveyor.now, s.surveyor.maxBytes = s.view, &s.topics, s.now, s.opts.SurveyBytes
	s.reclaimer = newReclaimer(s)
	if err := s.openIndexes(); err != nil {
		s.topics.close()
		s.topics.log, s.topics.kept = nil, nil
		s.log.Error("failed to open the topic index; continuing without it", "err", err,
			"hint", "no message is lost, but returning sessions catch up more slowly")
	}

	s.anchorSegment(s.writer.segment) // recovery has not done that if it continues a segment
	anchors := []*kv.Anchor{kv.NewAnchor(fs, s.dir.path(LockFile)), kv.NewAnchor(fs, s.dir.path(ViewDir))}
	s.tasks.Go(func() { s.watchFiles(anchors) })
	s.tasks.Go(s.commit)
	s.tasks.Go(s.finish)
	s.tasks.Go(s.logSlowDisk)
	s.tasks.Go(s.housekeep)

	err = s.beginRun()
	if err == nil {
		err = repair.finish(s, s.view)
	}
	if err == nil { // the ledger does not know what the replay has added to the view
		err = s.view.flush()
	}
	for again := true; again && err == nil; { // detect a full disk before the first append
		again, err = s.reclaimer.makeRoom()
	}
	if err != nil {
		s.stopTasks()
		return err
	}

	if s.opts.Shares != nil { // they may be turned on at any time
		s.guessShares()
	}
	s.tasks.Go(s.trim)
	s.tasks.Go(func() { s.ledger.Maintain(s.stop, s.opts.CheckInterval) })
	s.tasks.Go(s.keepIndexed)
	return nil
}

func (s *Store) damageEnv() damageEnv {
	return damageEnv{
		dir: s.dir, plainFS: s.plainFS, ledger: s.ledger, log: s.log, limitedLog: s.limitedLog, now: s.clock.now,
		repairMode: s.opts.Repair, segs: &s.segs, next: &s.next,
		readView:  func() *pebble.Snapshot { return s.view.db.NewSnapshot() },
		flushSoon: s.flushSoon,
		rollSoon:  func() { s.request(requestRoll) },
	}
}

// Damage returns the tracker of the damage in the store's directory.
func (s *Store) Damage() *DamageTracker { return s.damage }

// beginRun writes the start record, whose offset identifies this run.
func (s *Store) beginRun() error {
	s.opened = s.tail.Load()
	w := store.NewWaiter()
	if err := s.putBody(kindStart, nil, space.Concluding, w, 0); err != nil {
		return err
	}
	s.hurry()
	err := w.Wait()
	// An older segment is still the last one if it was empty; see needsRoll.
	if segs := s.allSegments(); segs[len(segs)-1].version < segmentVersion {
		s.request(requestRoll)
	}
	return err
}

// Start implements store.Store. Events.OwnerChanged, GroupChanged and RetainedLate never occur,
// because no other node shares the store and FindRetained waits for all earlier appends.
func (s *Store) Start(e store.Events) {
	if e.Records != nil {
		s.sink.Store(&e.Records)
	}
	s.surveyor.events.Store(&e)
}

// Next implements store.Log. The embedded log has a single queue, 0.
func (s *Store) Next(store.Queue) int64 { return s.next.Load() }

// Watch implements store.Log. It only returns the next offset to be assigned, because the sink
// receives all messages whether or not they are watched.
func (s *Store) Watch(string) ([]store.Position, error) {
	return []store.Position{{Offset: s.tail.Load()}}, nil
}

// Unwatch does nothing, because the sink receives all messages.
func (s *Store) Unwatch(string) {}

// Queues implements store.Log. It always returns queue 0.
func (s *Store) Queues(string) []store.Queue { return []store.Queue{0} }

// Spread implements store.Log. It returns nil because there is only one queue.
func (s *Store) Spread(store.Queue) []store.Queue { return nil }

// Close waits for in-flight appends and then releases all resources. It is idempotent.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		s.stopTasks()
		s.users.close()
		s.snapshots.cancel(store.ErrClosed)
		s.closeErr = s.release()
	})
	return s.closeErr
}

// stopTasks refuses new appends and waits for the background goroutines to exit.
func (s *Store) stopTasks() {
	s.mu.Lock()
	if s.refuse == nil {
		if s.checkpoint.body != nil {
			s.addCheckpointLocked()
		}
		s.refuse = store.ErrClosed
	}
	s.closing = true
	s.room.Broadcast()
	s.work.Signal()
	s.mu.Unlock()
	s.ledger.Close()
	close(s.stop)
	s.tasks.Wait()
	s.topics.close()
}

// release closes the resources that open acquired. It flushes the view first, so that the next Open
// has little to replay.
func (s *Store) release() error {
	var errs []error
	if s.writer.file != nil {
		if s.failure.get() == nil {
			errs = append(errs, s.writer.sync())
		}
		errs = append(errs, s.writer.close())
	}
	if s.view != nil {
		if s.failure.get() == nil && s.view.state.next == s.writer.durable.Load() {
			errs = append(errs, s.view.markLogDurable())
		}
		if s.failure.get() == nil {
			errs = append(errs, s.view.flush())
		}
		errs = append(errs, s.view.db.Close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("close store in %s: %w", s.opts.Dir, err)
	}
	return nil
}
