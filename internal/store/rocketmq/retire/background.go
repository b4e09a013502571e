package retire

import (
	"context"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

const (
	stepInterval = time.Second
	// takeoverDelay is how long the retained messages are left to the node that runs the command.
	takeoverDelay = 30 * time.Second
	// layoutCheckInterval is how often a node checks whether old versions can still start.
	layoutCheckInterval = time.Hour
)

// runBackground starts the work that follows the first move. Every node does all of it, so that it
// does not depend on the node that ran the command.
func (r *Retirer) runBackground() {
	select {
	case <-r.Registry.HasHistory():
	case <-r.Cluster.Context.Done():
		return
	}
	r.repeat(func(ctx context.Context) {
		r.completeSessionMoves()
		r.noteReturns(ctx)
		_ = r.Registry.PublishHistory(ctx) // Registry.Renew logs a failure that lasts.
	})
	if r.Retained != nil {
		c := new(retainedCarrier)
		r.repeat(func(context.Context) { c.step(r) })
	}
	r.keepOutOldNodes(r.Cluster.Context)
}

func (r *Retirer) repeat(step func(context.Context)) {
	r.Cluster.Tasks.Go(func() {
		for ctx := r.Cluster.Context; ctx.Err() == nil; syncutil.Sleep(ctx, stepInterval) {
			step(ctx)
		}
	})
}

func (r *Retirer) completeSessionMoves() {
	for _, q := range r.SystemLogs[0].Queues {
		if at := q.MovedAt(); r.Sessions.RequireSnapshot(q.Number, at) && at > 0 && !q.IsCompleteFrom(at) {
			q.CompleteMove(at)
		}
	}
}

// retainedCarrier completes the moves of the retained message log. It checks this node's view even
// if another node has completed a move, because that node may have lacked records that were lost.
type retainedCarrier struct {
	offsets []int64   // by queue, the result of MovedAt
	since   time.Time // when they changed
	done    bool
}

func (c *retainedCarrier) step(r *Retirer) {
	queues := r.SystemLogs[1].Queues
	offsets := make([]int64, len(queues))
	for i, q := range queues {
		offsets[i] = q.MovedAt()
	}
	if !slices.Equal(offsets, c.offsets) {
		*c = retainedCarrier{offsets: offsets, since: time.Now(), done: slices.Max(offsets) == 0}
	}
	if c.done {
		return
	}
	at := r.commandedAt.Load()
	rewrite := (at != nil && time.Since(*at) < takeoverDelay) || time.Since(c.since) > takeoverDelay
	done, err := r.Retained.CarryRetained(offsets, rewrite)
	r.carryErr.Store(&err)
	c.done = done
	if done {
		for i, q := range queues {
			q.CompleteMove(offsets[i])
		}
	}
}

// noteReturns ends the retirement of a broker that takes messages again, which may be a new broker
// with an old name. Its next outage would otherwise make sessions skip its messages.
func (r *Retirer) noteReturns(ctx context.Context) {
	for _, b := range r.Cluster.Masters() {
		isWritable := func(name string) bool {
			t := r.Cluster.KnownTopic(name)
			// The route may be from before the retirement, if this process was paused.
			if _, writable := t.RouteTo(b); !writable || r.Cluster.UpdateTopic(ctx, t) != nil {
				return false
			}
			_, writable := t.RouteTo(b)
			return writable
		}
		if b.IsRetired() && slices.ContainsFunc(r.topicNames(), isWritable) {
			r.noteReturn(b)
		}
	}
}

func (r *Retirer) noteReturn(b *cluster.Broker) {
	if b.IsRetired() && r.Registry.SetRetired(b.Name, false) == nil {
		r.Cluster.Log.Warn("a retired broker takes messages again", "broker", b.Name,
			"hint", "retire it again before you remove it; a new broker should have a new name")
	}
}

// keepOutOldNodes makes a node of version 0.4 exit at startup. It would use the oldest layout that
// it finds, stay in the sealed queues, and declare all other nodes dead there. The only thing that
// stops it is a running node of version 0.2, so this imitates one until those layouts have expired.
func (r *Retirer) keepOutOldNodes(ctx context.Context) {
	for ctx.Err() == nil {
		heartbeat := sessionlog.LegacyHeartbeat()
		for start := time.Now(); ctx.Err() == nil && time.Since(start) < layoutCheckInterval; {
			round, cancel := context.WithTimeout(ctx, r.HeartbeatInterval)
			r.SystemLogs[0].WriteToOldVersions(round, heartbeat)
			<-round.Done()
			cancel()
		}
		if !r.Registry.MayAdmitOldNodes(ctx) {
			return
		}
	}
}
