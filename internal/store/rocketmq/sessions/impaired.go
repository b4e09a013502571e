package sessions

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// A node is impaired if it alone has lost a broker (reach.go), or if its clock is wrong (clock.go).
// It then leaves the cluster as it would in a shutdown, but keeps running. It disconnects its
// clients, including bridges and webhooks, and gives them a moment to store their sessions. Some of
// that may need a broker that it has lost, so it then fences itself in every queue, which frees all
// of its remaining sessions, units and claims at once.
//
// After that it writes nothing to the session log, so it cannot acquire work in any way. To package
// sessionlog, its records are simply lost, and are repeated when the node returns.

var (
	errImpaired        = errors.New("this node is impaired, and leaves its work to the other nodes")
	errClockUnverified = errors.New("this node has yet to compare its clock with the brokers and the other nodes")
)

// impairment is the state of that procedure.
type impairment struct {
	problem atomic.Pointer[health.Problem] // nil unless the node is impaired
	silent  atomic.Bool                    // whether the node has fenced itself

	mu    sync.Mutex // a leaf
	reach *reach
	clock clockJudge

	// Only the caller of checkClock uses these fields.
	system    store.ClockReading // at the previous check
	steppedAt time.Time          // when the last step of the system clock was noticed
}

// Impairment returns the problem because of which this node leaves its work to the others, or nil.
func (k *Keeper) Impairment() *health.Problem { return k.sessionLog.impairment.problem.Load() }

// HasWrongClock reports whether the node is impaired by its clock, and not by RocketMQ.
func (k *Keeper) HasWrongClock() bool {
	cause, _ := k.sessionLog.impairment.cause()
	return cause == store.WrongClock
}

// ownStatus implements sessionlog.Options.Status.
func (l *sessionLog) ownStatus() []byte {
	i := &l.impairment
	i.mu.Lock()
	defer i.mu.Unlock()
	s := i.reach.status
	s.idle = l.clientEvents() == nil || i.problem.Load() != nil
	return s.encode()
}

// clientEvents returns the callbacks, or nil if the process does not serve clients.
func (l *sessionLog) clientEvents() *store.Events {
	if e := l.events.Load(); e != nil && e.Impaired != nil {
		return e
	}
	return nil
}

// notePeerStatus implements sessionlog.Options.PeerStatus.
func (i *impairment) notePeerStatus(process, seq uint64, status []byte) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.reach.hear(process, seq, status, time.Now())
}

// checkReach compares the brokers that this node can use with those of the other nodes.
func (l *sessionLog) checkReach() {
	i, brokers := &l.impairment, l.k.cluster.Health()
	i.mu.Lock()
	doubted := i.reach.step(brokers, time.Now())
	i.mu.Unlock()

	for _, b := range doubted {
		b.Verify()
	}
}

// checkClock compares the system clock with the other clocks, and sets the store time.
func (l *sessionLog) checkClock() {
	i, steady := &l.impairment, l.k.opts.Steady
	system := steady.System()
	// A suspended machine wakes up with a step that is right, but with readings that are not.
	if system.HasStepped(i.system) {
		i.steppedAt = l.k.opts.Monotonic()
	}
	i.system = system
	others := l.Clocks(i.steppedAt)

	i.mu.Lock()
	defer i.mu.Unlock()
	if t := i.clock.step(system.Time, steady.TimeAt(system), others, system.At); !t.IsZero() {
		steady.Set(store.ClockReading{Time: t, At: system.At})
	}
}

// awaitClock delays startup until the clock has been judged. That takes one heartbeat if it agrees
// with a broker. If no queue works, the node starts anyway, but expires nothing until one does.
func (l *sessionLog) awaitClock(ctx context.Context) {
	const poll = 5 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()

	l.Tick() // appends the first heartbeats now
	works := func(q *systemlog.Queue) bool { return q.Reader.IsReadable() && q.Writer.Outage() == nil }
	for !l.k.opts.Steady.IsVerified() && l.failure() == nil && slices.ContainsFunc(l.queues, works) && syncutil.Sleep(ctx, poll) {
		l.checkClock()
	}
}

// cause returns why the node should leave, with the name of the broker or the error of the clock.
func (i *impairment) cause() (cause store.Impairment, detail string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch ahead := i.clock.ahead.Round(time.Second); {
	case i.reach.lost != "":
		return store.LostBroker, i.reach.lost
	case !slices.ContainsFunc(i.clock.witnesses, i.reach.isServing): // the last serving node stays
		return store.NotImpaired, ""
	case ahead < 0:
		return store.WrongClock, fmt.Sprint(-ahead, " behind")
	default:
		return store.WrongClock, fmt.Sprint(ahead, " ahead")
	}
}

// watchImpairment makes the node leave and rejoin the cluster, until the store closes.
func (l *sessionLog) watchImpairment() {
	current := store.NotImpaired
	for syncutil.Sleep(l.k.ctx, l.k.opts.Timers.HeartbeatInterval/4) {
		l.checkReach()
		l.checkClock()

		cause, detail := l.impairment.cause()
		e := l.clientEvents()
		if e == nil || cause == current {
			continue
		}
		current = cause

		if cause != store.NotImpaired {
			l.giveBackWork(cause, detail, e)
			continue
		}
		l.impairment.silent.Store(false)
		l.impairment.problem.Store(nil)
		e.Impaired(cause)
		l.k.log.Info("this node is serving clients again")
	}
}

// awaitDeparture waits until a node that is impaired from its start has left, so that it never
// accepts a client.
func (l *sessionLog) awaitDeparture() {
	for l.clientEvents() != nil && !l.impairment.silent.Load() {
		if cause, _ := l.impairment.cause(); cause == store.NotImpaired || !syncutil.Sleep(l.k.ctx, tickInterval) {
			return
		}
	}
}

// reportImpairment logs a result of impairment.cause, and returns its problem.
func (l *sessionLog) reportImpairment(cause store.Impairment, detail string) health.Problem {
	if cause == store.WrongClock {
		p := health.NodeImpaired.New("this node's clock is " + detail + ", so it leaves all clients to the other nodes").
			WithHint("synchronize this machine's clock with NTP; the node then returns by itself")
		l.k.log.Error("this node's clock is wrong; disconnecting its clients", "by", detail, "hint", p.Hint)
		return p
	}

	p := health.NodeImpaired.New(
		fmt.Sprintf("this node cannot use RocketMQ broker %s although other nodes can, so it leaves all clients to them", detail))
	l.k.log.Error("this node cannot use a broker that other nodes can; disconnecting its clients", "broker", detail, "hint", p.Hint)
	return p
}

func (l *sessionLog) giveBackWork(cause store.Impairment, detail string, e *store.Events) {
	l.impairment.problem.Store(new(l.reportImpairment(cause, detail)))
	e.Impaired(cause)
	// The clients resend their messages elsewhere, and these copies would arrive after newer ones.
	l.k.producer.SupersedeAll()
	syncutil.Sleep(l.k.ctx, min(l.k.opts.Timers.HandoffTimeout, time.Second))
	l.impairment.silent.Store(true)
	for n, q := range l.queues {
		q.Writer.Append(systemlog.Record{Data: l.OwnFence(n)})
	}
}
