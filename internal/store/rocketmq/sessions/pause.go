package sessions

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// While this process is paused, other nodes may take over all of its clients. When it resumes, it
// therefore first appends a heartbeat to the session log and reads the log up to that heartbeat,
// which reveals every takeover. Until then a gate is closed: the node does not process packets from
// clients, write to clients, or send from its outboxes. This avoids duplicates of QoS 1 messages
// that other nodes have already handled. The correctness of sessions and of QoS 2 does not depend
// on the gate, because the session log decides their outcome.
//
// An unavailable broker does not close the gate, and after a pause the node waits only briefly for
// such a broker. The node cannot tell whether other nodes can reach that broker, and if none can,
// no session stored there can have been taken over.

// how long to wait for an unresponsive session log queue; longer than a write takes to fail
const pauseTimeout = 5 * time.Second

// Pulse returns the pause gate. Before callers act on behalf of a client, they must wait for the
// gate to open, once per batch of work.
func (k *Keeper) Pulse() *pulse.Pulse { return k.pulse }

// runPulse ticks the pause detector until the store closes. It runs on its own goroutine, because
// any delay would be mistaken for a pause.
func (l *sessionLog) runPulse() {
	k := l.k
	defer k.pulse.Close()
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if d := k.pulse.Tick(); d > 0 {
				k.opts.Stats.Paused.Add(1)
				k.log.Warn("this process was paused; not serving clients until it has caught up", "for", d,
					"hint", "it is reading what other nodes did in the meantime; check whether the machine was suspended or is swapping")
			}
			if woke := k.pulse.Woke(); !woke.IsZero() && l.hasCaughtUp(woke) {
				k.pulse.Open()
				k.log.Info("this process has caught up and is serving clients again", "after", k.opts.Monotonic().Sub(woke))
			}
		case <-k.ctx.Done():
			return
		}
	}
}

// hasCaughtUp reports whether this node has applied every record that was in the session log at the
// given wake-up time, except for records on unresponsive brokers.
func (l *sessionLog) hasCaughtUp(woke time.Time) bool {
	// Errors are ignored at first, because requests that were in flight during the pause time out
	// even if the broker is healthy.
	inGrace := l.k.opts.Monotonic().Sub(woke) < pauseTimeout
	for _, q := range l.queues {
		if l.Core.CaughtUpAt(q.Number).Before(woke) && (inGrace || !isUnreachable(q)) {
			return false
		}
	}
	return true
}

// isUnreachable reports whether the last read or write on the queue failed.
func isUnreachable(q *systemlog.Queue) bool {
	_, err := q.Writer.Failure()
	return err != nil || q.Reader.IsFailing()
}
