package sessions

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// sharedLog is the changelog of the sessions of all nodes, in a topic of RocketMQ, with this node's view of it.
type sharedLog struct {
	*changelog.Changelog // the view

	k      *Keeper
	names  []cluster.QueueName
	queues []*nodelog.Queue
	events atomic.Pointer[store.Events]
	begun  atomic.Bool // a queue was read to its end since renewOld ran

	dir     string     // of the view
	anchor  *kv.Anchor // of dir
	failing sync.Once
	failed  chan struct{}
	err     error // set before failed is closed
}

const (
	// connectMargin is how long a CONNECT waits for RocketMQ, in addition to the handoff timeout.
	connectMargin = 4 * time.Second
	// snapshotTimeout is how long a start waits for a snapshot that the log does not have yet.
	snapshotTimeout = 20 * time.Second
	tickEvery       = 100 * time.Millisecond
	flushEvery      = time.Minute // so much of the changelog at most is read again after a crash
)

// openShared opens the changelog and reads it to its end: until then nobody is served. Queues whose broker does not answer are read when it does. Until
// then the clients whose sessions stand there are refused.
func (k *Keeper) openShared(ctx context.Context) (*sharedLog, error) {
	names, err := k.registry.LayoutOf(ctx, k.opts.Topic)
	if err != nil {
		return nil, err
	}
	if _, err := k.cluster.FetchTopic(ctx, k.opts.Topic); err != nil { // its brokers are kept up to date from now on
		return nil, err
	}
	l := &sharedLog{k: k, names: names, dir: filepath.Join(k.opts.Dir, nodelog.ViewDir("sessions", names)), failed: make(chan struct{})}
	from := k.opts.NewLog(nodelog.Options{
		Name: "the sessions' changelog", Waits: "the sessions that stand there wait", Fail: l.fail, Failed: l.failed, Unwritable: l.warnUnwritable,
	}, names)
	l.queues = from.Queues
	l.Changelog, err = changelog.Open(changelog.Options{
		Dir: l.dir, Queues: len(names), Log: l, Taken: l.notifyTaken, Shared: l.notifyShared, Failed: l.fail,
		Now: k.opts.Monotonic, Logger: k.opts.Logger, Timers: k.opts.Timers, Finalize: k.opts.FinalizeUpgrade,
	})
	if err != nil {
		return nil, err
	}
	l.anchor = kv.NewAnchor(vfs.Default, l.dir)
	from.Read(ctx, l)
	k.cluster.Tasks.Go(l.keep)
	k.cluster.Tasks.Go(l.repeatBeats)
	// The node must notice its own pause before the other nodes can have fenced it.
	k.pulse = pulse.New(k.opts.Timers.FenceAfter/2, k.opts.Monotonic)
	k.cluster.Tasks.Go(l.keepPulse)
	l.awaitSnapshots(ctx)
	return l, nil
}

// awaitSnapshots delays the start while this node would refuse sessions for lack of a snapshot.
func (l *sharedLog) awaitSnapshots(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	for n := range l.queues {
		for ctx.Err() == nil && (l.AwaitsSnapshot(n) || l.queues[n].Reader.Unread() != nil && l.queues[n].Reader.Answers()) {
			cluster.Pause(ctx, tickEvery)
		}
	}
}

// Begin implements nodelog.View. Renew has passed over the queue while it was being read, so it runs again.
func (l *sharedLog) Begin(n int) error {
	err := l.Changelog.Begin(n)
	l.begun.Store(true)
	l.k.registry.RenewLater()
	return err
}

// Append implements changelog.Log. What waits is bounded by changelog.Options.MaxPending, and a few records for each client.
func (l *sharedLog) Append(n int, record []byte) {
	l.queues[n].Writer.Append(nodelog.Record{Data: record})
}

// Away implements changelog.Log.
func (l *sharedLog) Away(n int) error {
	if err := l.queues[n].Reader.Unread(); err != nil {
		return err
	}
	_, err := l.queues[n].Writer.Silence()
	if outcome, answered := cluster.OutcomeOf(err); answered && outcome == remoting.Busy {
		return nil // a broker says so of each request that has waited 200 ms, and mostly takes the next one: Connect waits
	}
	return err
}

// warnUnwritable has the log tell that a broker takes no records. At the end of the store that is no news.
func (l *sharedLog) warnUnwritable(q *cluster.Queue, err error) {
	if l.k.ctx.Err() == nil {
		l.k.log.Warn("the sessions' changelog cannot be written to on a broker", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err,
			"hint", "until it answers, persistent sessions that stand there cannot begin or go on, and their QoS 2 waits")
	}
}

var _ changelog.Log = (*sharedLog)(nil)

// keep does what the time asks for, until the store closes.
func (l *sharedLog) keep() {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	flush := time.NewTicker(flushEvery)
	defer flush.Stop()
	check := time.NewTicker(kv.AnchorInterval)
	defer check.Stop()
	for {
		select {
		case <-check.C:
			if err := l.anchor.Check(); err != nil {
				l.fail(err)
			}
		case <-tick.C:
			l.Tick()
		case <-flush.C:
			if err := l.Flush(); err != nil {
				l.fail(err)
			}
		case <-l.k.ctx.Done():
			return
		}
	}
}

// repeatBeats says that this node lives while it is busy with what it reads, until the store closes.
func (l *sharedLog) repeatBeats() {
	tick := time.NewTicker(l.k.opts.Timers.Beat)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			l.RepeatBeats()
		case <-l.k.ctx.Done():
			return
		}
	}
}

// renewOld writes again what brokers are about to drop, some at a time. l may be nil.
func (l *sharedLog) renewOld(isDue bool) {
	if l == nil || !l.begun.Swap(false) && !isDue { // what the log has lost is known at once, to package changelog
		return
	}
	due := make([]view.Due, len(l.queues))
	for n, q := range l.queues {
		due[n] = l.k.registry.DueOn(q.Broker)
	}
	l.SetRetention(due)
	for from := ""; l.k.ctx.Err() == nil; {
		next, err := l.Renew(from, due)
		if err != nil {
			l.fail(err)
		}
		if next == "" || err != nil {
			return
		}
		from = next
		l.awaitWritten()
	}
}

// awaitWritten returns when there is little left to write, but to brokers that do not answer.
func (l *sharedLog) awaitWritten() {
	for _, q := range l.queues {
		for q.Writer.IsBehind() && l.k.ctx.Err() == nil {
			cluster.Pause(l.k.ctx, tickEvery)
		}
	}
}

// fail ends the store: without its view it cannot tell what counts.
func (l *sharedLog) fail(err error) { l.failView("the sessions' changelog", l.dir, err) }

// failView is fail for the view of any log, which is in dir. A damaged view is built again when the node is started again.
func (l *sharedLog) failView(log, dir string, err error) {
	l.failing.Do(func() {
		advice := "free the disk or replace it, and start again"
		if kv.IsDamage(err) || errors.Is(err, kv.ErrFileGone) {
			advice = "start again: it is built again from RocketMQ"
		}
		if kv.IsDamage(err) {
			err = errors.Join(err, kv.MarkDamaged(vfs.Default, dir))
		}
		l.err = fmt.Errorf("the view of %s in %s failed; %s: %w", log, dir, advice, err)
		l.k.log.Error("the store has failed", "err", l.err)
		close(l.failed)
	})
}

// leave says that this node's clients have gone, and ends writing, after patience at the latest.
func (l *sharedLog) leave(patience time.Duration) error {
	l.Leave()
	var errs error
	until := time.Now().Add(patience)
	for _, q := range l.queues {
		if !q.Writer.Flush(time.Until(until)) {
			errs = errors.Join(errs, errors.New("the end of this node's part in the sessions' changelog was not written in time: other nodes find out by themselves"))
		}
	}
	return errs
}

func (l *sharedLog) notifyTaken(client string) {
	if e := l.events.Load(); e != nil && e.OwnerChanged != nil {
		e.OwnerChanged(client)
	}
}

func (l *sharedLog) notifyShared(filter string) {
	if e := l.events.Load(); e != nil && e.GroupChanged != nil {
		e.GroupChanged(filter)
	}
}

// connected is what became of a connect.
type connected struct {
	old *store.Session
	err error
}

// Connect implements Changelog. It waits for a former owner, and for RocketMQ, but not for ever.
func (l *sharedLog) Connect(c *store.Change) (*store.Session, error) {
	was, err := l.LoadAway(c.Client)
	if err != nil {
		return nil, err
	}
	done := make(chan connected, 1)
	l.Changelog.Connect(c, func(old *store.Session, err error) { done <- connected{old, err} })
	timeout := l.k.opts.Timers.Handover + connectMargin
	t := time.NewTimer(timeout)
	defer t.Stop()
	var r connected
	select {
	case r = <-done:
	case <-t.C:
		if l.Abandon(c.Client) {
			return nil, fmt.Errorf("%w: the sessions' changelog has not said within %v whose client id %.200q is", store.ErrAway, timeout, c.Client)
		}
		r = <-done
	}
	if r.old != nil && was != nil && !was.Connected { // connect has put this connection's in their place
		r.old.Will, r.old.WillAt, r.old.Expiry, r.old.ExpiresAt, r.old.Connected, r.old.Stopped = was.Will, was.WillAt, was.Expiry, was.ExpiresAt, false, was.Stopped
	}
	return r.old, r.err
}

// Gone implements Changelog.
func (l *sharedLog) Gone(client string) {
	l.Change(&store.Change{Kind: store.Remove, Client: client}, nil, 0)
}

// Start implements Changelog.
func (l *sharedLog) Start(e store.Events) { l.events.Store(&e) }

// Clustered implements Changelog.
func (l *sharedLog) Clustered() bool { return true }

// CountSessions implements Changelog.
func (l *sharedLog) CountSessions() int64 { return l.Sessions() }

// Failed implements Changelog.
func (l *sharedLog) Failed() <-chan struct{} { return l.failed }

// Err implements Changelog.
func (l *sharedLog) Err() error {
	select {
	case <-l.failed:
		return l.err
	default:
		return nil
	}
}

var _ Changelog = (*sharedLog)(nil)
