package sessions

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
)

// A node that was stopped may find all of its clients at other nodes, which did not wait for it. When the process runs again, it first appends a heartbeat to the
// sessions' changelog, and reads up to that: then it has heard of all clients that were taken from it. Until then a gate is shut. The node handles nothing that
// it has read from clients, writes nothing to them, and sends nothing from its outboxes. So QoS 1 messages that other nodes have taken care of are not sent once more.
// Sessions and QoS 2 need no such gate, since the changelog itself says what counts.
//
// A broker that is away does not shut the gate, and after a while the node does not wait for it. The node cannot tell whether others reach that broker. If none does, nobody can
// take a client over there.

const pausePatience = 5 * time.Second // for a queue of the changelog whose broker does not answer; longer than RequestTimeout

// Pulse is to be waited for before anything is done for a client, once for each batch. nil, which is always open: the sessions are this node's own.
func (k *Keeper) Pulse() *pulse.Pulse { return k.pulse }

// keepPulse ticks until the store closes. It has a goroutine of its own, since whatever holds it up is taken for a stop.
func (l *sharedLog) keepPulse() {
	k := l.k
	defer k.pulse.Close()
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if d := k.pulse.Tick(); d > 0 {
				k.opts.Stats.Paused.Add(1)
				k.log.Warn("this process was stopped: it serves nobody until it has caught up", "for", d,
					"hint", "it reads what other nodes did meanwhile; see whether the machine was halted, or swaps")
			}
			if woke := k.pulse.Woke(); !woke.IsZero() && l.hasCaughtUp(woke) {
				k.pulse.Open()
				k.log.Info("this process has caught up, and serves again", "after", k.opts.Monotonic().Sub(woke))
			}
		case <-k.ctx.Done():
			return
		}
	}
}

// hasCaughtUp reports whether all that stood in the changelog at woke has been read and acted on, but for what brokers have that do not answer.
func (l *sharedLog) hasCaughtUp(woke time.Time) bool {
	patient := l.k.opts.Monotonic().Sub(woke) < pausePatience // what was under way during the stop fails, whatever the broker does
	for _, q := range l.queues {
		if l.Changelog.Heard(q.Number).Before(woke) && (patient || !isUnreachable(q)) {
			return false
		}
	}
	return true
}

// isUnreachable reports whether the queue's broker did not answer the last time.
func isUnreachable(q *nodelog.Queue) bool {
	_, err := q.Writer.Silence()
	return err != nil || q.Reader.IsDeaf()
}
