package retain

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Messages is the retained messages of all nodes, in a topic of RocketMQ, with this node's view of it. nil: none are kept.
type Messages struct {
	opts     Options
	cluster  *cluster.Cluster
	registry *registry.Registry
	logs     *queuelog.Logs
	producer *produce.Producer
	log      *throttle.Logger
	ctx      context.Context // ends with the store

	dir    string // of the view
	view   *retained.View
	queues []*queue
	room   produce.Budget // of records that are to be written, beside the messages': whoever holds some of this waits for some of theirs, never the other way round
	late   atomic.Pointer[func(*store.Record)]
	some   atomic.Bool // a retained message was published here

	duplicates cluster.Table[duplicates] // by queue
}

// Limits say which retained messages are kept. The zero value of a field stands for no limit.
type Limits struct {
	MaxTopics int64         // below one first level
	MaxBytes  int64         // of all of them
	KeepFor   time.Duration // each
}

// Options configure Messages. All fields are demanded, except Limits.
type Options struct {
	Limits
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *queuelog.Logs
	Producer *produce.Producer
	Stats    *Stats
	Logger   *slog.Logger
	Clock    func() time.Time

	Topic string // in which the log is
	Dir   string // has this node's view of it
	// NewLog returns a log that all nodes read, in these queues. o has what is special to it.
	NewLog func(o nodelog.Options, names []cluster.QueueName) *nodelog.Log

	QueueFailover   time.Duration // as Options of the store has it
	MaxMessageBytes int           // largest payload
	MaxPendingBytes int64         // of records that RocketMQ has not acknowledged

	FailView func(log, dir string, err error) // ends the store, since the view of a log failed that is in dir
	Failed   <-chan struct{}                  // closed when the store has failed
	Chosen   func(topic string) bool          // reports whether this node, of those that live, is the one that writes again what a topic retains
}

// Stats are the counters of Messages; they only grow.
type Stats struct {
	NotRetained    atomic.Int64 // messages appended, of which was not written down that they are retained: refused to their publisher
	RetainedUnread atomic.Int64 // queues of retained messages that could not be read to their end for a new subscription
}

// Open opens the view and reads the log to its end. Queues whose broker does not answer are read when it does.
func Open(ctx context.Context, o Options) (*Messages, error) {
	names, err := o.Registry.LayoutOf(ctx, o.Topic)
	if err != nil {
		return nil, err
	}
	c := o.Cluster
	if _, err := c.FetchTopic(ctx, o.Topic); err != nil {
		return nil, err
	}
	l := &Messages{
		opts: o, cluster: c, registry: o.Registry, logs: o.Logs, producer: o.Producer, log: c.Log, ctx: c.Context,
		dir: filepath.Join(o.Dir, nodelog.ViewDir("retained", names)),
	}
	l.room.Init(o.MaxPendingBytes, o.Cluster.BeforeWait)
	l.view, err = retained.Open(retained.Options{
		Dir: l.dir, Queues: len(names), MaxTopics: o.MaxTopics, MaxBytes: o.MaxBytes, KeepFor: o.KeepFor,
		Late: l.notifyLate, Now: l.now, Failed: l.fail, Logger: o.Logger,
	})
	if err != nil {
		return nil, err
	}
	from := o.NewLog(nodelog.Options{
		Name: "the log of retained messages", Waits: "retained messages that stand there may be missing or old",
		Fail: l.fail, Failed: o.Failed, Unwritable: l.warnUnwritable, Elapsed: o.Producer.Elapsed,
	}, names)
	for _, q := range from.Queues {
		l.queues = append(l.queues, &queue{Queue: q})
	}
	from.Read(ctx, nodeView{l.view, l})
	c.Tasks.Go(l.keep)
	return l, nil
}

// now returns the time of this process's clock, Unix milliseconds.
func (l *Messages) now() int64 { return l.opts.Clock().UnixMilli() }

// nodeView is the view as its readers see it.
type nodeView struct {
	*retained.View
	l *Messages
}

// Seek implements nodelog.View. Retained messages have no snapshots.
func (nodeView) Seek(int, int64) error { return nil }

// Begin implements nodelog.View. What the log has lost is written again.
func (v nodeView) Begin(q int) error {
	err := v.View.Begin(q)
	v.l.registry.RenewNow()
	return err
}

var _ nodelog.View = nodeView{}

func (l *Messages) fail(err error) {
	l.opts.FailView("the log of retained messages", l.dir, err)
}

func (l *Messages) notifyLate(rec *store.Record) {
	if f := l.late.Load(); f != nil {
		(*f)(rec)
	}
}

// keep does what the time asks for, until the store closes.
func (l *Messages) keep() {
	sweep := time.NewTicker(time.Second)
	defer sweep.Stop()
	flush := time.NewTicker(time.Minute) // so much of the log at most is read again after a crash
	defer flush.Stop()
	swept := ""
	for {
		var err error
		select {
		case <-sweep.C:
			swept, err = l.view.Sweep(swept)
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

// RenewRetained writes records again that brokers are about to drop, or have lost. It waits for each portion.
func (l *Messages) RenewRetained() {
	if l == nil {
		return
	}
	due := retained.Due{Chosen: l.opts.Chosen}
	for _, q := range l.queues {
		due.Queues = append(due.Queues, l.registry.DueOn(q.Broker))
	}
	for after := ""; l.ctx.Err() == nil; {
		recs, next, err := l.view.Renew(after, &due)
		if err != nil {
			if !errors.Is(err, store.ErrClosed) {
				l.fail(err)
			}
			return
		}
		l.write(recs)
		if after = next; next == "" {
			return
		}
	}
}

// write writes records again, and returns when that is done, or given up for now.
func (l *Messages) write(recs [][]byte) {
	var written sync.WaitGroup
	for _, rec := range recs {
		written.Add(1)
		q := l.queues[l.view.QueueOf(retained.TopicOf(rec))]
		q.Writer.Append(nodelog.Record{Data: rec, Due: l.producer.Deadline(), Done: func(err error) {
			if err != nil {
				l.registry.RenewLater()
			}
			written.Done()
		}})
	}
	written.Wait()
}

// FindRetained returns retained messages that filter matches; see store.Store. What was acknowledged anywhere before the call is among them, but for what brokers have
// that do not answer. What was not, and lies below at, is told when it is known (store.Events.RetainedLate).
func (l *Messages) FindRetained(filter, after string, _ []store.Position, maxBytes int) (recs []store.Record, next string, err error) {
	if l == nil {
		return nil, "", nil
	}
	if after == "" {
		l.wait(filter)
	}
	return l.view.Find(filter, after, maxBytes)
}

// wait waits until what stands now in the queues that filter's topics are in has been read.
func (l *Messages) wait(filter string) {
	ctx, cancel := l.cluster.AskContext()
	defer cancel()
	if !strings.ContainsAny(filter, "+#") {
		l.waitFor(ctx, l.queues[l.view.QueueOf(filter)])
		return
	}
	var all sync.WaitGroup
	for _, q := range l.queues {
		all.Go(func() { l.waitFor(ctx, q) })
	}
	all.Wait()
}

func (l *Messages) waitFor(ctx context.Context, q *queue) {
	if !q.Reader.Answers() {
		l.opts.Stats.RetainedUnread.Add(1)
		return
	}
	if err := q.begun.wait(ctx); err != nil {
		return // what is on its way is told when it has come: store.Events.RetainedLate
	}
	end, err := q.AskEnd(func() (int64, error) {
		addr, err := q.MasterAddr()
		if err != nil {
			return 0, err
		}
		return l.cluster.Client.MaxOffset(ctx, addr, q.Name.Topic, q.Name.ID)
	})
	if err == nil {
		err = l.view.Wait(ctx, q.Number, max(end, q.Writer.Written()))
	}
	if err != nil && l.ctx.Err() == nil {
		l.opts.Stats.RetainedUnread.Add(1)
		l.log.Warn("a new subscription may get old retained messages: a broker does not answer",
			"topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "err", err)
	}
}

// RoomToRetain says why m is to be appended without Retain; see store.Store. What this node has ended makes room for it at once.
func (l *Messages) RoomToRetain(m *store.Message) error {
	if l == nil || l.view.HasRoom(m) {
		return nil
	}
	l.cluster.BeforeWait()
	err := l.view.Fits(m)
	if !errors.Is(err, store.ErrQuota) {
		return err
	}
	ctx, cancel := l.cluster.AskContext()
	defer cancel()
	for _, q := range l.queues {
		if q.Reader.Answers() {
			if err := l.view.Wait(ctx, q.Number, q.Writer.Written()); err != nil {
				break // it counts what has been read
			}
		}
	}
	return l.view.Fits(m)
}

// MayRetain is false when there is no retained message, as far as this node knows; see store.Store.
func (l *Messages) MayRetain() bool {
	if l == nil {
		return false
	}
	return l.view.Stats().Messages.Load() > 0 || l.some.Load()
}

// SetRetainedLate sets who is told of late messages, see store.Events; nil: nobody is.
func (l *Messages) SetRetainedLate(f func(rec *store.Record)) {
	if l != nil && f != nil {
		l.late.Store(&f)
	}
}

// RetainedStats returns the counters of the view of retained messages, which go on counting; nil when none are kept.
func (l *Messages) RetainedStats() *retained.Stats {
	if l == nil {
		return nil
	}
	return l.view.Stats()
}

// GetRetained returns the retained message that stands at a position; false: there is none.
func (l *Messages) GetRetained(at store.Position) (rec store.Record, found bool) {
	if l == nil {
		return rec, false
	}
	rec, found, err := l.view.Get(at)
	return rec, found && err == nil
}

// NoteWatched is told where a subscription begins.
func (l *Messages) NoteWatched(at []store.Position) {
	if l != nil {
		l.view.Watched(at)
	}
}

// CloseRetained closes the view. Nothing reads or writes any longer.
func (l *Messages) CloseRetained() error {
	if l == nil {
		return nil
	}
	return l.view.Close()
}

// Rooms returns what closing the producer waits for too.
func (l *Messages) Rooms() []*produce.Budget {
	if l == nil {
		return nil
	}
	return []*produce.Budget{&l.room}
}
