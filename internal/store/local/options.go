package local

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configures Open. Only Dir is required.
type Options struct {
	// Dir is the store's directory. It is created if it is missing, and only one process can use it
	// at a time.
	Dir string
	// FS is used for all file access. The default is the operating system's file system.
	FS vfs.FS

	// SegmentSize is the size in bytes at which a new segment is started. The default follows the
	// size of the disk, up to 64 MiB. The maximum is 2 GiB.
	SegmentSize int64
	// RetentionTime is the age after which messages may be deleted. The default is 72 hours. A
	// negative value disables deletion by age.
	RetentionTime time.Duration
	// RetentionBytes is the log size above which the oldest segments are deleted. 0 means no limit.
	RetentionBytes int64
	// MaxRecord is the maximum size in bytes of a stored message or change. The default, 257 MiB,
	// fits the largest MQTT packet.
	MaxRecord int64
	// RecentBytes is the size of the in-memory cache of the newest messages. The default is 16 MiB.
	// A negative value disables the cache.
	RecentBytes int64
	// ViewBytes is the memory for the view's memtables and block cache. The default is 12 MiB.
	ViewBytes int64
	// BatchBytes limits the records that share one write. One larger record at a time may exceed
	// it. The default and maximum is 2 MiB.
	BatchBytes int64
	// SurveyBytes is the memory for the readers whose pending messages one scan of the log finds.
	// More readers take several scans. The default is 32 MiB.
	SurveyBytes int64
	// IndexMemoryBytes sets index.Options.MemtableBytes.
	IndexMemoryBytes int64
	// Pressure shrinks the cache of the newest messages. It may be nil.
	Pressure *memory.Pressure

	// MaxIndexBytes limits the size of the topic index on disk. With 0, the index shrinks only when
	// the log does. A negative value disables the index.
	MaxIndexBytes int64
	// IndexRunRecords sets index.Options.MemtableRecords.
	IndexRunRecords int

	// LendBytes is the size of the largest payload that is lent to the sink, as described at
	// store.Events.Records. With 0, the sink may keep every record.
	LendBytes int

	// Queued holds the topics whose messages are written, and wait for their readers, at any QoS.
	Queued store.QueuedTopics

	// Shares limits each user to its share of the retained messages and of the disk. It may be nil.
	Shares *fair.Switch
	// MaxRetained limits the number of retained messages per first-level topic. 0 means no limit.
	MaxRetained int64
	// MaxRetainedBytes limits the total size of all retained messages. 0 means no limit.
	MaxRetainedBytes int64
	// RetainFor is the maximum lifetime of a retained message. 0 means no limit.
	RetainFor time.Duration
	// LeaveRetained disables the removal of expired retained messages. It is for a broker that does
	// not serve retained messages.
	LeaveRetained bool
	// DropWills discards a stored will when its client reconnects. It is for a broker that does not
	// publish wills.
	DropWills bool
	// NoWillGrace makes the store publish a will even if a broker restart ended the client's
	// connection. By default, such a will is discarded when the client reconnects.
	NoWillGrace bool

	// DiskReserve is the free space in bytes below which publishes are refused. The default is an
	// eighth of the disk, up to 256 MiB. A negative value disables the check.
	DiskReserve int64
	// NoSync acknowledges appends before they are synced (ASYNC_FLUSH). The log is then synced
	// every FlushInterval.
	NoSync bool
	// FlushInterval is the time between syncs when NoSync is set. It limits how much data can be
	// lost in a power failure. The default is 500 ms.
	FlushInterval time.Duration
	// CommitDelay is how long a message waits for others to share its sync. With NoSync, it is
	// instead the minimum of FlushInterval.
	CommitDelay time.Duration
	// CheckpointDelay is how long a store.Checkpoint change without a completion waits for the next
	// record. With 0, it is written at once.
	CheckpointDelay time.Duration
	// CheckInterval is how often retention and free space are checked. The default is 1 s.
	CheckInterval time.Duration

	// RebuildView lets Open replace a damaged view even though segments have been deleted, which
	// loses the state that only the view held. It has no effect on an intact view.
	RebuildView bool
	// Repair lets Open give up damaged records (repair.go).
	Repair RepairMode
	// Interrupted, if not nil, is polled during a repair. An error ends Open with that error.
	Interrupted func() error
	// Step, if not nil, is called when Open begins a step that may take long, such as "replay the
	// log". The directory is locked by then.
	Step func(name string)

	// AwaitStart keeps the store from deleting pending messages until Start is called with
	// Events.Dropped, because only the events tell it which messages are really pending.
	AwaitStart bool

	// BeforeWait is called before a publish blocks or reads from the disk, possibly with a lock
	// held. See server.Server.BeforeWait.
	BeforeWait func()

	// Logger may be nil to disable logging.
	Logger *slog.Logger
	// Clock overrides the store time, which decides when data expires. By default the store time
	// follows Wall but ignores its jumps (clock.go).
	Clock func() time.Time
	// Wall is the system clock. The default is time.Now.
	Wall func() time.Time
}

const (
	maxSegmentSize = 2 << 30
	maxRecordLimit = 1 << 30
)

// withDefaults validates o and returns it with the defaults filled in.
func (o Options) withDefaults() (Options, error) {
	if o.Dir == "" {
		return o, fmt.Errorf("open store: Options.Dir is required")
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.Step == nil {
		o.Step = func(string) {}
	}
	setDefault(&o.RetentionTime, 72*time.Hour)
	setDefault(&o.MaxRecord, 257<<20)
	setDefault(&o.RecentBytes, 16<<20)
	setDefault(&o.ViewBytes, 12<<20)
	o.BatchBytes = min(cmp.Or(o.BatchBytes, maxBatchBytes), maxBatchBytes)
	setDefault(&o.SurveyBytes, 32<<20)
	setDefault(&o.FlushInterval, 500*time.Millisecond)
	setDefault(&o.CheckInterval, time.Second)
	if (o.SegmentSize != 0 && o.SegmentSize < 4096) || o.SegmentSize > maxSegmentSize {
		return o, fmt.Errorf("open store: Options.SegmentSize is %d; it must be between 4096 and %d bytes",
			o.SegmentSize, int64(maxSegmentSize))
	}
	if o.MaxRecord < 1024 || o.MaxRecord > maxRecordLimit {
		return o, fmt.Errorf("open store: Options.MaxRecord is %d; it must be between 1024 and %d bytes",
			o.MaxRecord, int64(maxRecordLimit))
	}
	if o.RetentionBytes < 0 || o.FlushInterval < 0 || o.CheckInterval < 0 {
		return o, fmt.Errorf("open store: Options.RetentionBytes, FlushInterval and CheckInterval cannot be negative")
	}
	if o.NoSync {
		o.FlushInterval, o.CommitDelay = max(o.FlushInterval, o.CommitDelay), 0
	}
	if o.BeforeWait == nil {
		o.BeforeWait = func() {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Wall == nil {
		o.Wall = time.Now
	}
	return o, nil
}

func setDefault[T int64 | time.Duration](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}
