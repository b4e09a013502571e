package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// This file has the events that the store reports to the judge of a broker, and the queries.

var (
	errNoMaster = fmt.Errorf("no route lists a master: %w", remoting.ErrNotSent)
	errDown     = fmt.Errorf("the broker is not responding: %w", remoting.ErrNotSent)
)

// update applies an event to the judge of b, and returns the states before and after it. It does
// not block.
func (b *Broker) update(event func(j *judge, now time.Time)) (before, after state) {
	b.mu.Lock()
	defer b.mu.Unlock()

	tick := b.judge.nextTick()
	event(&b.judge, time.Now())
	if !b.judge.nextTick().Equal(tick) {
		syncutil.Wake(b.rescheduled)
	}

	after = b.judge.state()
	return state(b.state.Swap(int32(after))), after
}

// snapshot returns a copy of the judge of b.
func (b *Broker) snapshot() *judge {
	b.mu.Lock()
	j := b.judge
	b.mu.Unlock()
	return &j
}

// noteResult records the result of a read or a write. An overloaded broker or connection is not
// failing.
func (b *Broker) noteResult(kind requestKind, err error) {
	if err == nil {
		b.update(func(j *judge, now time.Time) { j.of[kind].succeed(now) })
	} else if !IsBusy(err) && !errors.Is(err, remoting.ErrFull) {
		b.update(func(j *judge, now time.Time) { j.noteFailure(kind, now) })
	}
}

// NoteFailure must be called with the error of a request to b. It does not block.
func (b *Broker) NoteFailure(err error) {
	if IsUnreachable(err) {
		b.update((*judge).noteSilence)
	}
}

// Verify makes sure that b is read and written soon, even if there is no work for it.
func (b *Broker) Verify() {
	b.update(func(j *judge, now time.Time) {
		j.verify(reads, now)
		j.verify(writes, now)
	})
}

// FailOver records that a broker accepted no messages for QueueFailover. Until the broker accepts a
// write, its topics use their queues on other brokers, if they have any. The caller must not hold a
// lock.
func (c *Cluster) FailOver(b *Broker) {
	before, _ := b.update((*judge).failOver)
	if before.isFailedOver() {
		return
	}

	c.stats.BrokersFailed.Add(1)
	if c.opts.NeverFailOver {
		c.Log.Warn("broker is not accepting messages; refusing publishes to its topics", "broker", b.Name, "address", b.Addr(),
			"hint", "check that it is running, has free disk space and is reachable; queueFailover=never keeps its topics there")
		return
	}

	c.Log.Warn("broker is not accepting messages; failing over to other brokers, if any", "broker", b.Name, "address", b.Addr(),
		"hint", "check that it is running, has free disk space and is reachable")
	c.updateWritable(true)
}

// MayRead reports whether the broker's responses are worth waiting for, which is the case unless it
// is down.
func (b *Broker) MayRead() bool { return !state(b.state.Load()).isDown() }

// MayWrite reports whether messages may be queued for the broker, which is the case unless it has
// failed over. During a shorter outage they wait for it, and thus stay in order.
func (b *Broker) MayWrite() bool { return !state(b.state.Load()).isFailedOver() }

// ShouldFailOver reports whether a message that has timed out on b calls for Cluster.FailOver.
func (b *Broker) ShouldFailOver() bool { return b.snapshot().shouldFailOver(time.Now()) }

// ReturnedWithin reports whether the broker has stopped being down within the last d.
func (b *Broker) ReturnedWithin(d time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.judge.of[pings].recoveredAt) < d
}

// LiveAddr returns the address to send requests to. If the broker is down or has no known address,
// it returns an error that wraps remoting.ErrNotSent.
func (b *Broker) LiveAddr() (string, error) {
	addr, err := b.knownAddr()
	if err == nil && !b.MayRead() {
		return "", errDown
	}
	return addr, err
}

func (b *Broker) knownAddr() (string, error) {
	addr := b.Addr()
	switch {
	case b.HasLeft(): // Its address may belong to another broker by now.
		return "", errRetired
	case addr == "":
		return "", errNoMaster
	}
	return addr, nil
}

// Health summarizes the reads and writes of one broker, for a comparison with other nodes.
type Health struct {
	Broker *Broker
	// FailingSince is when either kind of request stopped working. It is zero if both work.
	FailingSince time.Time
	// WorkedAt is a time since which both kinds have succeeded.
	WorkedAt time.Time
}

// Health returns the health of the brokers that have a master.
func (c *Cluster) Health() (all []Health) {
	for _, b := range c.allBrokers() {
		if !c.isKnownUnlisted(b) && !b.IsRetired() {
			failingSince, workedAt := b.snapshot().summary(time.Now())
			all = append(all, Health{Broker: b, FailingSince: failingSince, WorkedAt: workedAt})
		}
	}
	return all
}

// Outages returns a problem for each broker because of which this node refuses or delays clients.
// failing has the errors of the brokers whose system logs cannot be read or written. The result is
// derived from the state that causes the refusals, so it ends with them.
func (c *Cluster) Outages(failing map[*Broker]error) (all []health.Problem) {
	for _, b := range c.allBrokers() {
		j := b.snapshot()
		what := "is not responding"
		switch err := cmp.Or(failing[b], j.refusal()); {
		case b.IsRetired() && failing[b] == nil:
			continue
		case c.opts.Problems.IsRaised(health.RocketMQBrokerUnreachable, b.Addr()):
			continue // that problem names the broker
		case j.state().isDown() || (err != nil && IsUnreachable(err)):
		case err == nil && c.opts.Problems.IsRaised(health.RocketMQLessDurable, b.Name):
			continue // that problem has the cause and the remedy
		case j.state().isFailedOver() || err != nil:
			what = "is rejecting requests"
		default:
			continue
		}

		text := fmt.Sprintf("RocketMQ broker %s %s, so the clients that depend on it are refused or delayed", b.Name, what)
		all = append(all, health.RocketMQBrokerUnavailable.New(text))
	}
	return all
}
