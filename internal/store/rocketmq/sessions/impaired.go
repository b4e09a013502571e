package sessions

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// A node that alone is impaired (reach.go) leaves the cluster as it would in a shutdown, but keeps
// running. It disconnects its clients, including bridges and webhooks, and gives them a moment to
// store their sessions. Some of that needs the broker that it has lost, so it then fences itself in
// every queue, which frees all of its remaining sessions, units and claims at once.
//
// After that it writes nothing to the session log, so it cannot acquire work in any way. To package
// sessionlog, its records are simply lost, and are repeated when the node returns.

var errImpaired = errors.New("this node cannot use a broker that other nodes can")

// impairment is the state of that procedure.
type impairment struct {
	problem atomic.Pointer[health.Problem] // nil unless the node is impaired
	silent  atomic.Bool                    // whether the node has fenced itself

	mu    sync.Mutex // a leaf
	reach *reach
}

// Impairment returns the problem because of which this node leaves its work to the others, or nil.
func (k *Keeper) Impairment() *health.Problem { return k.sessionLog.impairment.problem.Load() }

// ownStatus implements sessionlog.Options.Status.
func (i *impairment) ownStatus() []byte {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.reach.status.encode()
}

// notePeerStatus implements sessionlog.Options.PeerStatus.
func (i *impairment) notePeerStatus(process, seq uint64, status []byte) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.reach.hear(process, seq, status, time.Now())
}

func (i *impairment) step(brokers []cluster.Health) (lost string, doubted []*cluster.Broker) {
	i.mu.Lock()
	defer i.mu.Unlock()
	doubted = i.reach.step(brokers, time.Now())
	return i.reach.lost, doubted
}

// watchReach makes the node leave and rejoin the cluster, until the store closes.
func (l *sessionLog) watchReach() {
	c, interval := l.k.cluster, l.k.opts.Timers.HeartbeatInterval/4
	for syncutil.Sleep(c.Context, interval) {
		lost, doubted := l.impairment.step(c.Health())
		for _, b := range doubted {
			b.Verify()
		}
		switch e, impaired := l.events.Load(), l.impairment.problem.Load() != nil; {
		case e == nil || e.Impaired == nil: // nobody would disconnect the clients
		case lost != "" && !impaired:
			l.giveBackWork(lost, e)
		case lost == "" && impaired:
			l.impairment.silent.Store(false)
			l.impairment.problem.Store(nil)
			e.Impaired(false)
			l.k.log.Info("this node is serving clients again")
		}
	}
}

func (l *sessionLog) giveBackWork(broker string, e *store.Events) {
	p := health.NodeImpaired.New(
		fmt.Sprintf("this node cannot use RocketMQ broker %s although other nodes can, so it leaves all clients to them", broker))
	l.k.log.Error("this node cannot use a broker that other nodes can; disconnecting its clients", "broker", broker, "hint", p.Hint)
	l.impairment.problem.Store(&p)
	e.Impaired(true)
	// The clients resend their messages elsewhere, and these copies would arrive after newer ones.
	l.k.producer.SupersedeAll()
	syncutil.Sleep(l.k.ctx, min(l.k.opts.Timers.HandoffTimeout, time.Second))
	l.impairment.silent.Store(true)
	for n, q := range l.queues {
		q.Writer.Append(systemlog.Record{Data: l.OwnFence(n)})
	}
}
