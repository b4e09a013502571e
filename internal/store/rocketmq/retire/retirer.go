// Package retire takes a live RocketMQ broker out of service. It moves the broker's queues of the
// system logs to another broker, and finds out when nobody needs its messages any more. See
// docs/design/retirement.md.
package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// Options configures a Retirer. All fields are required.
type Options struct {
	Cluster  *cluster.Cluster
	Registry *registry.Registry
	Logs     *logical.Logs
	Source   *consume.Source
	Clock    func() time.Time

	ReplacedBrokers   map[string]string
	RouteInterval     time.Duration
	HeartbeatInterval time.Duration

	QueuesQoS0 func() bool // see store.Log
	// CopyLists writes all bans and users to the broker of a registry queue.
	CopyLists func(context.Context, *cluster.Queue) error
}

// Views holds the system logs and what this node has read from them.
type Views struct {
	SystemLogs []*systemlog.Log // the session log, and then the retained message log, if any
	Sessions   *sessionlog.Core
	Retained   *retain.Messages // nil if retained messages are disabled
}

// Retirer is one node's part in retirements. It is safe for concurrent use.
type Retirer struct {
	Options
	Views

	started atomic.Bool // whether Views is set
	events  atomic.Pointer[store.Events]
	polls   polls

	commandedAt atomic.Pointer[time.Time] // when Retire last found a move to be incomplete
	carryErr    atomic.Pointer[error]     // the result of the last rewrite of retained messages

	running chan struct{} // a semaphore that Retire holds; it guards quiet
	quiet   cluster.Table[quietPeriod]
}

// New returns a Retirer. It must be called before the registry is opened.
func New(o Options) *Retirer {
	r := &Retirer{Options: o, running: make(chan struct{}, 1)}
	r.events.Store(new(store.Events))
	r.polls.seen = map[uint64]bool{}
	o.Registry.Notes.OnNote(questionTag, r.handleQuestion)
	o.Registry.Notes.OnNote(answerTag, r.handleAnswer)
	return r
}

// Start begins the background work, once the store is open.
func (r *Retirer) Start(v Views) {
	r.Views = v
	r.started.Store(true)
	r.Cluster.Tasks.Go(r.runBackground)
}

// SetEvents sets the callbacks that describe this node's clients.
func (r *Retirer) SetEvents(e store.Events) { r.events.Store(&e) }

// awaitView waits until this node has read what all nodes have written to the session log so far.
func (r *Retirer) awaitView(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.HeartbeatInterval+stallTimeout)
	defer cancel()
	start := time.Now()
	for q := range r.SystemLogs[0].Queues {
		for r.Sessions.CaughtUpAt(q).Before(start) {
			syncutil.Sleep(ctx, cluster.MinBackoff)
			if ctx.Err() != nil {
				return errors.New("this node has not read the session log to its end")
			}
		}
	}
	return r.Sessions.CheckComplete()
}

// countQueues returns the number of queues of the system logs that satisfy a condition.
func (r *Retirer) countQueues(matches func(*systemlog.Queue) bool) (n int) {
	for _, l := range r.SystemLogs {
		for _, q := range l.Queues {
			if matches(q) {
				n++
			}
		}
	}
	return n
}

func (r *Retirer) hasQueuesOn(b *cluster.Broker) bool {
	return r.countQueues(func(q *systemlog.Queue) bool { return q.Current().Broker == b }) > 0
}

func (r *Retirer) countNeeding(b *cluster.Broker) int {
	return r.countQueues(func(q *systemlog.Queue) bool { return q.Needs(b) })
}

// Problems returns a problem for each drained broker that an operator might believe to be unused.
func (r *Retirer) Problems() (all []health.Problem) {
	for _, b := range r.Cluster.Masters() {
		if queues, writable := r.Cluster.KnownTopic(r.Registry.Topic()).RouteTo(b); len(queues) > 0 && !writable && r.hasQueuesOn(b) {
			text := fmt.Sprintf("RocketMQ broker %s is read-only, but still holds sessions or retained messages", b.Name)
			hint := fmt.Sprintf("before you remove it, run: rocketmqtt retire %s --to OTHER_BROKER", b.Name)
			all = append(all, health.RocketMQBrokerDrained.New(text).WithHint(hint))
		}
	}
	return all
}

// ProblemLogger returns a function that logs the problems that are new since its last call.
func (r *Retirer) ProblemLogger() func() {
	var logged []health.Problem
	return func() {
		current := r.Problems()
		for _, p := range current {
			if !slices.Contains(logged, p) {
				r.Cluster.Log.Warn("a drained broker still holds sessions or retained messages", "hint", p.Hint)
			}
		}
		logged = current
	}
}
