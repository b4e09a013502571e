package retain

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// Messages manages the RocketMQ topic that stores the retained messages of all nodes, and this
// node's local view of that topic. A nil *Messages means that retained messages are disabled.
type Messages struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *logical.Logs
	producer *produce.Producer
	log      *throttle.Logger
	ctx      context.Context // canceled when the store closes

	dir    string // directory of the view
	view   *retained.View
	queues []*queue
	// Limits the total size of unwritten records. A goroutine may wait for the producer's budget
	// while it holds bytes from this budget, but never the other way around.
	budget    produce.Budget
	late      atomic.Pointer[func(*store.Record)]
	published atomic.Bool // whether a retained message has been published through this node

	finders cluster.Table[originalFinder] // indexed by queue
}

// Limits restricts which retained messages are kept. A zero field means no limit.
type Limits struct {
	MaxTopics int64         // number of retained topics under one first-level topic
	MaxBytes  int64         // total size of all retained messages
	KeepFor   time.Duration // how long each retained message is kept

	Shares *fair.Switch // limits each user to its share; may be nil
}

// Options configures Messages. All fields except Limits are required.
type Options struct {
	Limits
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Producer *produce.Producer
	Stats    *Stats
	Logger   *slog.Logger
	Clock    func() time.Time
	// MayExpire reports whether Clock is reliable enough to delete messages by it.
	MayExpire func() bool

	Topic string // RocketMQ topic of the retained message log
	Dir   string // parent directory of this node's view
	// NewLog creates a log that all nodes share and that consists of the given queues. The caller
	// sets only the log-specific options in o.
	NewLog func(o systemlog.Options, names []cluster.QueueName) *systemlog.Log

	QueueFailover   time.Duration // see rocketmq.Options
	MaxMessageBytes int           // maximum payload size
	MaxPendingBytes int64         // limit on the size of records that RocketMQ has not acknowledged
	ViewBytes       int64         // see retained.Options

	// FailView stops the store because the view of the named log in dir has failed.
	FailView func(log, dir string, err error)
	Failed   <-chan struct{} // Failed is closed when the store has failed.
	// Chosen reports whether, among the live nodes, this node is the one responsible for rewriting
	// a topic's retained message.
	Chosen func(topic string) bool
}

// Stats holds the monotonic counters of Messages.
type Stats struct {
	// Publishes that failed because their retained record could not be written, although the
	// message itself was stored.
	NotRetained atomic.Int64
	// Times that a new subscription or a lookup was served without reading a queue of the retained
	// message log to its end.
	RetainedUnread atomic.Int64
	// Retained publishes that waited because the view was behind.
	RetainedPaced atomic.Int64
}

// Open opens the view and catches up with the log. Queues on unresponsive brokers are read when the
// brokers recover.
func Open(ctx context.Context, o Options) (*Messages, error) {
	names, err := o.Registry.LayoutOf(ctx, o.Topic)
	if err != nil {
		return nil, err
	}
	c := o.Cluster
	if err := o.Registry.FetchLogTopic(ctx, o.Topic); err != nil {
		return nil, err
	}
	l := &Messages{
		opts: o, cluster: c, registry: o.Registry, logs: o.Logs, producer: o.Producer, log: c.Log, ctx: c.Context,
		dir: filepath.Join(o.Dir, systemlog.ViewDir("retained", names)),
	}
	l.budget.Init(o.MaxPendingBytes, o.Cluster.BeforeWait)
	l.view, err = retained.Open(retained.Options{
		Dir: l.dir, Queues: len(names), MaxTopics: o.MaxTopics, MaxBytes: o.MaxBytes, KeepFor: o.KeepFor, ViewBytes: o.ViewBytes,
		Late: l.notifyLate, Now: l.now, Elapsed: o.Producer.Elapsed, Failed: l.fail, Logger: o.Logger, Shares: o.Shares,
	})
	if err != nil {
		return nil, err
	}
	from := o.NewLog(systemlog.Options{
		Name: "the retained message log", Impact: "retained messages stored on it may be missing or stale",
		Fail: l.fail, Failed: o.Failed, Unwritable: l.warnUnwritable, Elapsed: o.Producer.Elapsed, SkipAhead: l.view.SkipAhead,
	}, names)
	for _, q := range from.Queues {
		l.queues = append(l.queues, &queue{Queue: q})
	}
	from.Read(ctx, nodeView{l.view, l})
	c.Tasks.Go(l.runTimers)
	c.Tasks.Go(l.runCompaction)
	return l, nil
}

// now returns the current time in Unix milliseconds.
func (l *Messages) now() int64 { return l.opts.Clock().UnixMilli() }

// nodeView adapts the view of retained messages to systemlog.View.
type nodeView struct {
	*retained.View
	l *Messages
}

// Seek implements systemlog.View. It does nothing, because the Reader finds the starting point.
func (nodeView) Seek(int, int64) error { return nil }

// Begin implements systemlog.View. It triggers a rewrite of any records that the log has lost.
func (v nodeView) Begin(q int) error {
	err := v.View.Begin(q)
	v.l.registry.RenewNow()
	return err
}

var _ systemlog.View = nodeView{}

func (l *Messages) fail(err error) {
	l.opts.FailView("the retained message log", l.dir, err)
}

func (l *Messages) notifyLate(rec *store.Record) {
	if f := l.late.Load(); f != nil {
		(*f)(rec)
	}
}

// runTimers periodically removes expired messages and flushes the view, until the store closes.
func (l *Messages) runTimers() {
	sweep := time.NewTicker(time.Second)
	defer sweep.Stop()
	// The flush interval bounds how much of the log is read again after a crash.
	flush := time.NewTicker(time.Minute)
	defer flush.Stop()
	swept := ""
	for {
		var err error
		select {
		case <-sweep.C:
			if l.opts.MayExpire() {
				swept, err = l.view.Sweep(swept)
			}
		case <-flush.C:
			err = l.view.Flush()
		case <-l.ctx.Done():
			return
		}
		if err != nil && !errors.Is(err, store.ErrClosed) {
			l.fail(err)
			return
		}
	}
}

// AddPublishers implements store.Retained.
func (l *Messages) AddPublishers(recs []store.Record) error {
	if l == nil {
		return nil
	}
	return l.view.AddPublishers(recs)
}

// RoomToRetain implements store.Retained. When this node deletes a retained message, its quota
// becomes available immediately.
func (l *Messages) RoomToRetain(m *store.Message) error {
	if l == nil || l.view.HasRoom(m) {
		return nil
	}
	l.cluster.BeforeWait()
	err := l.view.CheckQuota(m)
	if !errors.Is(err, store.ErrQuota) {
		return err
	}
	ctx, cancel := l.cluster.QueryContext()
	defer cancel()
	for _, q := range l.queues {
		_ = q.AwaitKnown(ctx) // After an error, decide based on what has been read so far.
	}
	return l.view.CheckQuota(m)
}

// MayHaveRetained returns false if this node knows of no retained message; see store.Store.
func (l *Messages) MayHaveRetained() bool {
	if l == nil {
		return false
	}
	// The count is read last, because the view may catch up in between.
	return l.published.Load() || slices.ContainsFunc(l.queues, (*queue).IsBehind) || l.view.Stats().Messages.Load() > 0
}

// SetRetainedLate sets the callback for retained messages that arrive late; see store.Events. A nil
// f is ignored.
func (l *Messages) SetRetainedLate(f func(rec *store.Record)) {
	if l != nil && f != nil {
		l.late.Store(&f)
	}
}

// RetainedStats returns the live counters of the view, or nil if retained messages are disabled.
func (l *Messages) RetainedStats() *retained.Stats {
	if l == nil {
		return nil
	}
	return l.view.Stats()
}

// GetRetained returns the retained message with the given position, and whether there is one.
func (l *Messages) GetRetained(at store.Position) (rec store.Record, found bool) {
	if l == nil {
		return rec, false
	}
	rec, found, err := l.view.Get(at)
	return rec, found && err == nil
}

// NoteWatched records the start positions of a new subscription, which determine the retained
// messages that are reported as late.
func (l *Messages) NoteWatched(at []store.Position) {
	if l != nil {
		l.view.Watch(at)
	}
}

// CloseRetained closes the view. All reading and writing must have stopped.
func (l *Messages) CloseRetained() error {
	if l == nil {
		return nil
	}
	return l.view.Close()
}

// Budgets returns the additional budgets that produce.Producer.Close must wait for.
func (l *Messages) Budgets() []*produce.Budget {
	if l == nil {
		return nil
	}
	return []*produce.Budget{&l.budget}
}
