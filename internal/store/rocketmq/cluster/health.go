package cluster

import (
	"errors"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// The health of a broker is judged by the requests that this node makes to it, separately for reads
// and writes. A failed request raises a suspicion, and any successful request of the same kind ends
// it. If the work provides no such request, a probe on a system topic does. So a broker with a full
// disk does not recover by answering reads, and the errors of one topic never fail a broker.
//
// Failover, readiness, health problems and the comparison with other nodes all use this judgment.

// requestKind is either reads or writes.
type requestKind int

const (
	reads requestKind = iota
	writes
)

// errNoProbe means that a broker has no system topic that this node may use.
var errNoProbe = errors.New("the broker cannot be probed")

// record is the recent history of one kind of request to a broker.
type record struct {
	succeededAt time.Time
	// suspectedAt is when the first request failed after the last success. It is zero if none has.
	suspectedAt time.Time
	// probeErr is the error of a probe after the last success. It confirms the suspicion.
	probeErr    error
	recoveredAt time.Time // when a success last ended a confirmed suspicion
	probing     bool      // whether probeUntilSuccess is running
}

// failingSince returns when the requests stopped working, or the zero time if they do work. The
// first failure may have taken a timeout to show.
func (r record) failingSince() time.Time {
	if r.suspectedAt.IsZero() {
		return time.Time{}
	}
	if began := r.suspectedAt.Add(-maxSilence); began.After(r.succeededAt) {
		return began
	}
	return r.succeededAt
}

// brokerHealth holds the records of a broker. Its lock is a leaf.
type brokerHealth struct {
	mu     sync.Mutex
	byKind [2]record
}

func (h *brokerHealth) update(kind requestKind, change func(*record)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.byKind[kind])
}

func (h *brokerHealth) of(kind requestKind) record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byKind[kind]
}

// note records the result of a request. An overloaded broker or connection is not failing.
func (c *Cluster) note(b *Broker, kind requestKind, err error) {
	if err != nil && (IsBusy(err) || errors.Is(err, remoting.ErrFull)) {
		return
	}

	now := time.Now()
	b.health.update(kind, func(r *record) {
		switch {
		case err == nil:
			if r.probeErr != nil {
				r.recoveredAt = now
			}
			r.succeededAt = now
			r.suspectedAt = time.Time{}
			r.probeErr = nil
		case r.suspectedAt.IsZero():
			r.suspectedAt = now
		}
	})

	if err != nil {
		c.verify(b, kind)
	}
}

// verify makes sure that requests of one kind are made to b until one of them succeeds.
func (c *Cluster) verify(b *Broker, kind requestKind) {
	if c.Context.Err() != nil {
		return
	}

	running := false
	now := time.Now()
	b.health.update(kind, func(r *record) {
		running = r.probing
		r.probing = true
	})
	if !running {
		c.Tasks.Go(func() { c.probeUntilSuccess(b, kind, now) })
	}
}

// probeUntilSuccess probes b until a request has succeeded after the given time, and no suspicion
// remains. A write probe leaves a record, so the work gets the first chance to succeed.
func (c *Cluster) probeUntilSuccess(b *Broker, kind requestKind, after time.Time) {
	quiet := c.probeAfter()
	for wait := min(quiet, RetryDelay); ; wait = min(quiet, probeInterval) {
		syncutil.Sleep(c.Context, wait)

		var last record
		b.health.update(kind, func(r *record) {
			needsSuccess := r.succeededAt.Before(after) || !r.suspectedAt.IsZero()
			r.probing = c.Context.Err() == nil && needsSuccess
			last = *r
		})
		if !last.probing {
			return
		}
		if time.Since(last.succeededAt) < quiet {
			continue
		}

		err := c.probe(b, kind)
		b.health.update(kind, func(r *record) {
			// A success during the probe is newer evidence than the probe's error.
			isStillSuspected := !r.suspectedAt.IsZero() && r.succeededAt.Equal(last.succeededAt)
			switch {
			case errors.Is(err, errNoProbe): // Only the work can tell, so it has to try again.
				r.suspectedAt = time.Time{}
				r.probeErr = nil
				after = time.Time{}
			case isStillSuspected && !IsBusy(err):
				r.probeErr = err
			}
		})
	}
}

// probeAfter returns how long a suspected broker may go without a success before it is probed. It
// is a small part of QueueFailover, so that several probes precede the decision to fail over.
func (c *Cluster) probeAfter() time.Duration { return min(c.opts.QueueFailover/4, maxSilence) }

// stoppedWritingAfter returns the time without a successful write after which the broker is blamed
// for a timeout. It is well above probeAfter, so a working broker has answered a probe by then. It
// is below QueueFailover, because the last success can be slightly later than the start of the
// message's timeout.
func (c *Cluster) stoppedWritingAfter() time.Duration { return c.opts.QueueFailover * 3 / 4 }

// probe reads or writes the registry on b. Its result counts toward the health of b.
func (c *Cluster) probe(b *Broker, kind requestKind) error {
	if _, err := b.LiveAddr(); err != nil {
		c.note(b, kind, err)
		return err
	}
	q := c.FindQueue(QueueName{Topic: c.opts.RegistryTopic, Broker: b.Name}.Key())
	if q == nil {
		return errNoProbe
	}

	var err error
	if kind == writes {
		err = c.opts.WriteProbe(c.Context, q)
	} else {
		_, err = c.AwaitPull(c.Context, q, c.StartPull(q, 0, 1, 0))
	}
	if IsMissing(err) || IsForbidden(err) {
		return errNoProbe
	}
	return err
}

// HasStoppedWriting reports whether b has stored nothing from this node during most of the last
// QueueFailover. If it has, a message that timed out there has failed because of its topic.
func (c *Cluster) HasStoppedWriting(b *Broker) bool {
	return b.IsDown() || time.Since(b.health.of(writes).succeededAt) >= c.stoppedWritingAfter()
}

// acceptsWrites reports whether this node can count on b for new messages.
func (c *Cluster) acceptsWrites(b *Broker) bool {
	r := b.health.of(writes)
	if b.HasFailed() || c.opts.Problems.has(diskFull, b.Addr()) {
		return false
	}

	// Messages are retried for QueueFailover, so a shorter failure only delays them.
	return r.probeErr == nil || time.Since(r.failingSince()) < c.opts.QueueFailover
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
		if c.isKnownUnlisted(b) || b.IsRetired() {
			continue
		}

		h := Health{Broker: b, WorkedAt: time.Now()}
		for _, r := range []record{b.health.of(reads), b.health.of(writes)} {
			// A topic that always fails must not make an idle broker look as if it were failing.
			since := r.failingSince()
			isFailing := (r.probeErr != nil || b.probing.Load()) && !since.IsZero()
			isEarliest := h.FailingSince.IsZero() || since.Before(h.FailingSince)
			if isFailing && isEarliest {
				h.FailingSince = since
			}

			if r.succeededAt.Before(h.WorkedAt) {
				h.WorkedAt = r.succeededAt
			}
		}
		all = append(all, h)
	}
	return all
}

// Verify makes sure that b is read and written soon, even if there is no work for it.
func (c *Cluster) Verify(b *Broker) {
	c.verify(b, reads)
	c.verify(b, writes)
}
