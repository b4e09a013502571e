package sessions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// sessionLog connects this node's view of the session log to the RocketMQ topic that stores the log
// for all nodes.
type sessionLog struct {
	*sessionlog.Core // this node's view

	k        *Keeper
	names    []cluster.QueueName
	queues   []*systemlog.Queue
	windows  []connectWindow // one for each queue
	events   atomic.Pointer[store.Events]
	caughtUp atomic.Bool // whether a queue has caught up since renewOld last ran

	impairment impairment

	dir     string     // directory of the view
	anchor  *kv.Anchor // detects the removal of dir
	failing sync.Once
	failed  chan struct{}
	err     error // set before failed is closed
}

const (
	// connectMargin is how long a CONNECT waits for RocketMQ, in addition to the handoff timeout.
	connectMargin = 4 * time.Second
	// snapshotTimeout is how long startup waits for a required snapshot to appear in the log.
	snapshotTimeout = 20 * time.Second
	tickInterval    = 100 * time.Millisecond
	flushInterval   = time.Minute // bounds how much of the session log is read again after a crash
)

// openSessionLog opens the session log and catches up with it, which must happen before any client
// is served. Queues on unresponsive brokers are read when the brokers recover. Until then, clients
// whose sessions are stored in those queues are refused.
func (k *Keeper) openSessionLog(ctx context.Context) (*sessionLog, error) {
	names, err := k.registry.LayoutOf(ctx, k.opts.Topic)
	if err != nil {
		return nil, err
	}
	if err := k.registry.FetchLogTopic(ctx, k.opts.Topic); err != nil {
		return nil, err
	}
	l := &sessionLog{k: k, names: names, dir: filepath.Join(k.opts.Dir, systemlog.ViewDir("sessions", names)), failed: make(chan struct{})}
	from := k.opts.NewLog(systemlog.Options{
		Name: "the session log", Impact: "the sessions stored on it are unavailable", Fail: l.fail, Failed: l.failed,
		Unwritable: l.warnUnwritable, TooLarge: l.refuseRecord, HasHeartbeats: true,
	}, names)
	l.queues, l.windows = from.Queues, make([]connectWindow, len(names))
	l.impairment.reach = newReach(k.opts.Timers.FenceAfter)
	l.impairment.reach.skew = k.skew()
	l.impairment.clock.votingTime, l.impairment.system = k.opts.Timers.FenceAfter/2, k.opts.Steady.System()

	l.Core, err = sessionlog.Open(sessionlog.Options{
		Dir: l.dir, Queues: len(names), Log: l, Taken: l.notifyTaken, Superseded: k.supersede, Shared: l.notifyShared, Failed: l.fail,
		Now: k.opts.Monotonic, Logger: k.opts.Logger, Timers: k.opts.Timers, Finalize: k.opts.FinalizeUpgrade,
		ViewBytes: k.opts.ViewBytes, MaxPending: k.opts.MaxPendingBytes, Clock: k.opts.Steady.Now,
		Orphaned: l.notifyOrphaned, Status: l.ownStatus, PeerStatus: l.impairment.notePeerStatus,
	})
	if err != nil {
		return nil, err
	}
	l.anchor = kv.NewAnchor(vfs.Default, l.dir)
	from.Read(ctx, l)
	k.cluster.Tasks.Go(l.runTimers)
	k.cluster.Tasks.Go(l.repeatHeartbeats)
	// The node must detect any pause that is long enough for the other nodes to have fenced it.
	k.pulse = pulse.New(k.opts.Timers.FenceAfter/2, k.opts.Monotonic)
	k.cluster.Tasks.Go(l.runPulse)

	l.awaitSnapshots(ctx)
	l.awaitClock(ctx)
	k.cluster.Tasks.Go(l.watchImpairment)
	return l, nil
}

// awaitSnapshots delays startup, for at most snapshotTimeout, while this node would have to refuse
// sessions because a snapshot is missing, or does not know yet whether a legacy node is running.
func (l *sessionLog) awaitSnapshots(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	for n, q := range l.queues {
		done := q.Reader.Hurry()
		for ctx.Err() == nil && l.failure() == nil &&
			(l.AwaitsSnapshot(n) || ((q.Reader.CatchUpErr() != nil || !l.IsAdmitted(n)) && q.Reader.IsReadable())) {
			syncutil.Sleep(ctx, tickInterval)
		}
		done()
	}
}

// Begin implements systemlog.View. It schedules a call to renewOld, because Registry.Renew
// skips a queue while this node is catching up with it.
func (l *sessionLog) Begin(n int) error {
	err := l.Core.Begin(n)
	l.caughtUp.Store(true)
	l.k.registry.RenewLater()
	return err
}

// Append implements sessionlog.Log. The backlog is bounded by sessionlog.Options.MaxPending plus a
// few records per client.
func (l *sessionLog) Append(n int, record []byte) {
	if !l.impairment.silent.Load() {
		l.queues[n].Writer.Append(systemlog.Record{Data: record, ValidUntil: l.k.producer.SystemTime().Add(sessionlog.MaxRecordAge)})
	}
}

func (l *sessionLog) refuseRecord(n int, record []byte) {
	if err := l.TooLarge(n, record); err != nil && !errors.Is(err, store.ErrClosed) {
		l.fail(err)
	}
}

// Unavailable implements sessionlog.Log.
func (l *sessionLog) Unavailable(n int) error {
	if l.impairment.problem.Load() != nil {
		return errImpaired
	}
	err := cmp.Or(l.queues[n].Reader.CatchUpErr(), l.queues[n].Writer.Outage())
	if err == nil && !l.k.opts.Steady.IsVerified() {
		return errClockUnverified
	}
	return err
}

// warnUnwritable logs that a broker does not accept records, unless the store is closing.
func (l *sessionLog) warnUnwritable(q *cluster.Queue, err error) {
	if l.k.ctx.Err() == nil {
		l.k.log.Warn("failed to write to the session log on a broker", "topic", q.Name.Topic, "broker", q.Name.Broker, "err", err,
			"hint", "until it responds, persistent sessions stored on it cannot be created or resumed, "+
				"and their QoS 2 messages are delayed")
	}
}

var (
	_ sessionlog.Log          = (*sessionLog)(nil)
	_ systemlog.LookAheadView = (*sessionLog)(nil)
)

// runTimers performs the periodic work of the session log until the store closes.
func (l *sessionLog) runTimers() {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	flush := time.NewTicker(flushInterval)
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
			l.allowForProxySkew()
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

// repeatHeartbeats keeps sending heartbeats even while this node is busy applying records. It runs
// until the store closes.
func (l *sessionLog) repeatHeartbeats() {
	tick := time.NewTicker(l.k.opts.Timers.HeartbeatInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			l.RepeatHeartbeats()
		case <-l.k.ctx.Done():
			return
		}
	}
}

// renewOld passes on which records the brokers are about to delete, so that a snapshot replaces
// them in time.
func (l *sessionLog) renewOld(expiring bool) {
	// Lost records need no work here, because package sessionlog detects them immediately.
	if !l.caughtUp.Swap(false) && !expiring {
		return
	}
	cutoffs := make([]view.RefreshCutoff, len(l.queues))
	for n, q := range l.queues {
		cutoffs[n] = l.k.registry.RenewalCutoff(q.Current().Broker)
	}
	l.SetRetention(cutoffs)
}

// fail stops the store, because the store cannot determine the state of sessions without its view.
func (l *sessionLog) fail(err error) { l.failView("the session log", l.dir, err) }

// failView stops the store because the view of the named log, which is stored in dir, has failed. A
// corrupt view is rebuilt when the node restarts.
func (l *sessionLog) failView(log, dir string, err error) {
	l.failing.Do(func() {
		l.err = err
		if !errors.Is(err, sessionlog.ErrUpgrade) { // a refusal leaves the view intact
			l.err = fmt.Errorf("the view of %s in %s failed; %w", log, dir, prepareRestart(dir, err))
		}
		l.k.log.Error("the store has failed", "err", l.err)
		close(l.failed)
	})
}

// prepareRestart marks the view in dir if err means that it is damaged, and adds advice to err.
func prepareRestart(dir string, err error) error {
	advice := "free up space on the disk or replace it, and restart"
	if kv.IsDamage(err) || errors.Is(err, kv.ErrFileGone) {
		advice = "restart to rebuild it from RocketMQ"
	}
	if kv.IsDamage(err) {
		err = errors.Join(err, kv.MarkDamaged(vfs.Default, dir))
	}
	return fmt.Errorf("%s: %w", advice, err)
}

// failure returns the error that has stopped the store, or nil.
func (l *sessionLog) failure() error {
	select {
	case <-l.failed:
		return l.err
	default:
		return nil
	}
}

// leave records that this node's clients have disconnected, and then stops writing. It waits up to
// timeout for the remaining records to be written.
func (l *sessionLog) leave(timeout time.Duration) error {
	l.Leave()
	var errs error
	until := time.Now().Add(timeout)
	for _, q := range l.queues {
		if !q.Writer.Flush(time.Until(until)) {
			errs = errors.Join(errs,
				errors.New("timed out writing this node's shutdown to the session log; the other nodes will detect it themselves"))
		}
	}
	return errs
}

func (l *sessionLog) notifyTaken(client string) {
	if e := l.events.Load(); e != nil && e.OwnerChanged != nil {
		e.OwnerChanged(client)
	}
}

func (l *sessionLog) notifyOrphaned(client string) {
	if e := l.events.Load(); e != nil && e.Orphaned != nil {
		e.Orphaned(client)
	} else {
		l.notifyTaken(client)
	}
}

func (l *sessionLog) notifyShared(filter string) {
	if e := l.events.Load(); e != nil && e.GroupChanged != nil {
		e.GroupChanged(filter)
	}
}

// connectResult is the result of sessionlog.Core.Connect.
type connectResult struct {
	old *store.Session
	err error
}

// Connect implements store.Sessions. It waits, up to a timeout, for RocketMQ and for a handoff from
// the previous owner.
func (l *sessionLog) Connect(c *store.Change) (*store.Session, error) {
	timeout := l.k.opts.Timers.HandoffTimeout + connectMargin
	waitUntil := c.WaitUntil
	if waitUntil == nil {
		waitUntil = func() time.Time { return time.Now().Add(timeout) }
	}

	q := sessionlog.QueueOf(c.Client, len(l.queues))
	endHurry := l.queues[q].Reader.Hurry()
	defer endHurry()

	// An unavailable queue refuses the CONNECT at once.
	if l.Unavailable(q) == nil {
		if !l.windows[q].enter(l.Lag(q), waitUntil) {
			return nil, fmt.Errorf("%w: %w with the session log, and other work came first", store.ErrUnavailable, store.ErrBehind)
		}
		defer func() { l.windows[q].leave(l.Lag(q)) }()
	}
	offline, err := l.LoadOffline(c.Client)
	if err != nil {
		return nil, err
	}
	done := make(chan connectResult, 1)
	l.Core.Connect(c, func(old *store.Session, err error) { done <- connectResult{old, err} })
	var r connectResult
	select {
	case r = <-done:
	case <-time.After(timeout):
		if l.Abandon(c.Client) {
			err := fmt.Errorf("%w: timed out after %v waiting for the session log to assign the client ID %.200q",
				store.ErrUnavailable, timeout, c.Client)
			return nil, l.explainTimeout(c.Client, err)
		}
		r = <-done
	}
	// Restore the offline session's fields, which Connect replaced with those of the new
	// connection.
	if r.old != nil && offline != nil && !offline.Connected {
		r.old.Will, r.old.WillAt, r.old.Expiry, r.old.ExpiresAt, r.old.Connected, r.old.Stopped = offline.Will,
			offline.WillAt, offline.Expiry, offline.ExpiresAt, false, offline.Stopped
	}
	return r.old, r.err
}

// EarlierWills implements store.Sessions. A CONNECT polls it while another node publishes a will,
// so the queue is read without pauses until the next call is due.
func (l *sessionLog) EarlierWills(client string) ([]store.PendingWill, error) {
	wills, err := l.Core.EarlierWills(client)
	if len(wills) > 0 && wills[0].Busy {
		done := l.queues[sessionlog.QueueOf(client, len(l.queues))].Reader.Hurry()
		time.AfterFunc(store.MaxWillPoll, done)
	}
	return wills, err
}

// WithdrawHeldWill implements store.HeldWills. A client waits for it, so the queue is read without
// pauses.
func (l *sessionLog) WithdrawHeldWill(client string, id uint64) (withdrawn bool, err error) {
	endHurry := l.queues[sessionlog.QueueOf(client, len(l.queues))].Reader.Hurry()
	defer endHurry()
	return l.Core.WithdrawHeldWill(client, id)
}

// explainTimeout adds store.ErrBehind to err if this node's view of a client's queue lags.
func (l *sessionLog) explainTimeout(client string, err error) error {
	const minLag = time.Second // less explains no timeout
	lag, _ := l.queues[sessionlog.QueueOf(client, len(l.queues))].Backlog()
	if lag < minLag {
		return err
	}
	return fmt.Errorf("%w: %w, and is %v behind", err, store.ErrBehind, lag.Round(time.Second))
}

// Clustered implements store.Shares.
func (l *sessionLog) Clustered() bool { return true }

// CountSessions implements store.Sessions.
func (l *sessionLog) CountSessions() int64 { return l.Tally().Persistent() }

// Usage implements store.Sessions.
func (l *sessionLog) Usage() *store.Usage { return &l.Tally().Usage }
