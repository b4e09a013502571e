package sessions

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// Keeper stores the sessions in the session log. It also sends QoS 2 messages and will messages,
// because they depend on a session.
type Keeper struct {
	// These fields all refer to the session log, and are nil until Open. The embedded
	// interfaces supply the methods that Keeper does not need to intercept.
	store.Sessions
	store.HeldWills
	store.Shares
	sessionLog *sessionLog

	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *logical.Logs
	producer *produce.Producer
	log      *throttle.Logger
	ctx      context.Context // canceled when the store closes

	intents intents
	pulse   *pulse.Pulse // detects pauses of this process, after which the view may be stale
}

// Options configures a Keeper. All fields are required.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Producer *produce.Producer
	Stats    *Stats
	Logger   *slog.Logger

	Steady    *store.SteadyClock // set by the Keeper
	Clock     func() time.Time
	Monotonic func() time.Time // the clock that is used to detect pauses of this process

	Topic string // RocketMQ topic of the session log
	Dir   string // parent directory of this node's view
	// NewLog creates a log that all nodes share and that consists of the given queues. The caller
	// sets only the log-specific options in o.
	NewLog func(o systemlog.Options, names []cluster.QueueName) *systemlog.Log

	Timers          sessionlog.Timers // all values must be set
	FinalizeUpgrade bool              // see sessionlog.Options.Finalize
	QueueFailover   time.Duration     // see rocketmq.Options
	RequireSendOK   bool              // see rocketmq.Options
	MaxMessageBytes int               // maximum payload size
	ViewBytes       int64             // see sessionlog.Options
	MaxPendingBytes int64             // see sessionlog.Options.MaxPending
}

// Stats holds the monotonic counters of a Keeper.
type Stats struct {
	// Times that this process was paused and had to catch up before serving clients again.
	Paused atomic.Int64
}

// New returns a Keeper, which must be opened before use.
func New(o Options) *Keeper {
	c := o.Cluster
	k := &Keeper{opts: o, cluster: c, registry: o.Registry, logs: o.Logs, producer: o.Producer, log: c.Log, ctx: c.Context}
	k.intents.init(k)
	return k
}

// now returns the current time in Unix milliseconds.
func (k *Keeper) now() int64 { return k.opts.Clock().UnixMilli() }

// Open opens the session log. It may be called again after an error other than
// sessionlog.ErrUpgrade, and does nothing once it has succeeded.
func (k *Keeper) Open(ctx context.Context) error {
	if k.sessionLog != nil {
		return nil
	}
	l, err := k.openSessionLog(ctx)
	if err != nil {
		return err
	}
	k.Sessions, k.HeldWills, k.Shares, k.sessionLog = l, l, l, l
	k.registry.SetAllSupport(l.AllSupport)
	if err := l.failure(); errors.Is(err, sessionlog.ErrUpgrade) {
		k.Leave(LeaveTimeout)
		return err
	}
	return nil
}

// Start sets the callbacks for changes of session ownership and of shared subscription groups.
func (k *Keeper) Start(e store.Events) {
	k.sessionLog.events.Store(&e)
	k.sessionLog.awaitDeparture()
}

// Failed implements store.Store.
func (k *Keeper) Failed() <-chan struct{} { return k.sessionLog.failed }

// Err implements store.Store.
func (k *Keeper) Err() error { return k.sessionLog.failure() }

// LoadBookmark returns the last bookmark that SaveBookmark saved for a message queue.
func (k *Keeper) LoadBookmark(q store.Queue) ([]byte, error) { return k.sessionLog.Bookmark(q) }

// SaveBookmark saves a bookmark for a message queue.
func (k *Keeper) SaveBookmark(q store.Queue, bookmark []byte) {
	k.sessionLog.Change(&store.Change{Kind: store.Bookmark, Cursor: []store.Position{{Queue: q}}, Value: bookmark}, nil, 0)
}

// AppendQoS2 sends a QoS 2 message of a persistent session. retain is nil unless the message is to
// be retained.
func (k *Keeper) AppendQoS2(m *store.Message, retain produce.Recorder, done store.Completion, token uint64) {
	k.intents.append(m, retain, produce.DelayWill(m, done), token)
}

// SessionLog returns this node's view of the session log.
func (k *Keeper) SessionLog() *sessionlog.Core { return k.sessionLog.Core }

// BusyQueue returns a session log queue on the given broker, or nil if there is none.
func (k *Keeper) BusyQueue(b *cluster.Broker) *cluster.Queue {
	for _, q := range k.sessionLog.queues {
		if at := q.Current(); at.Broker == b {
			return at
		}
	}
	return nil
}

// RenewOld replaces the session log records that brokers are about to delete. expiring is true if
// the registry's renewal cutoff has advanced since the last call.
func (k *Keeper) RenewOld(expiring bool) { k.sessionLog.renewOld(expiring) }

// FailView stops the store because the view in dir has failed. The store cannot work without its
// views. The first argument is the human-readable name of the log from which the view was built.
func (k *Keeper) FailView(log, dir string, err error) { k.sessionLog.failView(log, dir, err) }

// LeaveTimeout is normally enough time for Leave to finish.
const LeaveTimeout = 3 * time.Second

// Leave records that this node's clients have disconnected, and then stops writing to RocketMQ. It
// waits up to timeout for the remaining records to be written.
func (k *Keeper) Leave(timeout time.Duration) {
	if err := k.sessionLog.leave(timeout); err != nil {
		k.log.Warn("failed to leave the session log cleanly", "err", err)
	}
}

// Close closes the session log if it was opened.
func (k *Keeper) Close() error {
	if k.sessionLog == nil {
		return nil
	}
	return k.sessionLog.Close()
}
