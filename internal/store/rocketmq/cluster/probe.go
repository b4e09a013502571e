package cluster

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// probeResult is the outcome of a probe.
type probeResult struct {
	probe
	addr string // to which a ping was sent
	err  error
}

// runProbes starts the probes that the judge of b asks for, and acts on their results, until the
// store closes. Probes run concurrently, because a write may hang for much longer than a ping.
func (c *Cluster) runProbes(b *Broker) {
	results := make(chan probeResult)
	for c.Context.Err() == nil {
		var due <-chan time.Time
		if at := b.snapshot().nextTick(); !at.IsZero() {
			due = time.After(time.Until(at))
		}

		select {
		case <-due:
			for _, p := range c.tick(b) {
				c.Tasks.Go(func() { c.sendProbe(b, p, results) })
			}
		case r := <-results:
			c.applyProbe(b, r)
		case <-b.rescheduled:
		case <-c.Context.Done():
		}
	}
}

// tick lets the judge of b act on the passing of time, and returns the probes to start.
func (c *Cluster) tick(b *Broker) (start []probe) {
	before, after := b.update(func(j *judge, now time.Time) { start = j.tick(now) })
	if before.isFailedOver() && !after.isFailedOver() {
		c.Log.Info("broker recovered; publishing to it again", "broker", b.Name, "address", b.Addr())
		c.updateWritable(true)
	}
	return start
}

func (c *Cluster) sendProbe(b *Broker, p probe, results chan<- probeResult) {
	r := probeResult{probe: p}
	if p.kind == pings {
		r.addr, r.err = c.ping(b)
	} else {
		r.err = c.probeRegistry(c.Context, b, p.kind)
	}

	select {
	case results <- r:
	case <-c.Context.Done():
	}
}

// ping returns an error unless b responds. An error response counts as a response, and so does a
// connection that is too busy for the request.
func (c *Cluster) ping(b *Broker) (addr string, err error) {
	addr, err = b.knownAddr()
	if err != nil {
		return b.Addr(), err
	}

	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	version, err := c.Client.BrokerVersion(ctx, addr, c.opts.ProbeTopic)
	if errors.Is(err, remoting.ErrFull) {
		return addr, nil
	}
	if err == nil {
		b.isVersion4.Store(strings.HasPrefix(version, "V4"))
	}
	return addr, err
}

// probeRegistry reads or writes the registry on b. The request is noted like any other.
func (c *Cluster) probeRegistry(ctx context.Context, b *Broker, kind requestKind) error {
	if _, err := b.LiveAddr(); err != nil {
		b.noteResult(kind, err)
		return err
	}
	q := c.FindQueue(QueueName{Topic: c.opts.RegistryTopic, Broker: b.Name}.Key())
	if q == nil {
		return errNoProbe
	}

	var err error
	if kind == writes {
		err = c.opts.WriteProbe(ctx, q)
	} else {
		_, err = c.AwaitPull(ctx, q, c.StartPull(q, 0, 1))
	}
	if IsMissing(err) || IsForbidden(err) {
		return errNoProbe
	}
	return err
}

// applyProbe passes the result of a probe to the judge of b, and acts on the verdict.
func (c *Cluster) applyProbe(b *Broker, r probeResult) {
	if c.Context.Err() != nil {
		return // A canceled request says nothing about the broker.
	}

	var counted, unreachable bool
	before, after := b.update(func(j *judge, now time.Time) {
		counted = j.noteProbe(r.probe, r.err, now)
		unreachable = j.isUnreachable(now)
	})
	if !counted || r.kind != pings {
		return
	}

	switch {
	case after.isDown() && !before.isDown():
		// A long poll on a dead connection would otherwise outlast the outage by up to 30 s.
		c.Client.EndPulls(r.addr)
	case before.isDown() && !after.isDown():
		c.refreshSoon()
	}

	if r.err == nil {
		c.opts.Problems.Clear(health.RocketMQBrokerUnreachable, r.addr)
	} else if unreachable && b.Listed.Load() && !b.IsRetired() {
		c.reportUnreachable(b, r.addr, r.err)
	}
}

func (c *Cluster) reportUnreachable(b *Broker, addr string, err error) {
	hint := hintFor(err)
	if hint == "" && c.Client.IsProxied() {
		hint = "check that the proxy and the broker are running, and that the proxy can reach the broker"
	}
	raise(c.opts.Problems, health.RocketMQBrokerUnreachable, addr, hint, "broker", b.Name, "address", addr, "err", err)
}
