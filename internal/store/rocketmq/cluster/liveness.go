package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	nodehealth "github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Each broker has one circuit breaker, which all readers and writers share. A request that gets no
// response starts a probe. If the probe gets none either, the broker is down: sends and pulls fail
// immediately, so that they neither occupy workers nor pile up in a hung broker, which would
// execute them much later. The probe repeats until the broker responds, whether or not any client
// needs the broker.

var (
	errNoMaster = fmt.Errorf("no route lists a master: %w", remoting.ErrNotSent)
	errDown     = fmt.Errorf("the broker is not responding: %w", remoting.ErrNotSent)
)

// IsDown reports whether the last probe of the broker got no response.
func (b *Broker) IsDown() bool { return b.down.Load() }

// ReturnedWithin reports whether the broker has stopped being down within the last d.
func (b *Broker) ReturnedWithin(d time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.returnedAt) < d
}

// LiveAddr returns the address to send requests to. If the broker is down or has no known address,
// it returns an error that wraps remoting.ErrNotSent.
func (b *Broker) LiveAddr() (string, error) {
	addr := b.Addr()
	switch {
	case b.HasLeft(): // Its address may belong to another broker by now.
		return "", errRetired
	case addr == "":
		return "", errNoMaster
	case b.IsDown():
		return "", errDown
	}
	return addr, nil
}

// NoteFailure must be called with the error of a request to b. It does not block.
func (c *Cluster) NoteFailure(b *Broker, err error) {
	if !IsUnreachable(err) {
		return
	}
	b.unresponsive.Store(true)
	if c.Context.Err() == nil && !b.probing.Swap(true) {
		c.Tasks.Go(func() { c.probeUntilAnswered(b) })
	}
}

func (c *Cluster) probeUntilAnswered(b *Broker) {
	defer b.probing.Store(false)
	for syncutil.Sleep(c.Context, RetryDelay) {
		switch addr := b.Addr(); {
		case !b.HasLeft() && c.answers(addr):
			c.setUp(b)
			return
		case addr == b.Addr() && !b.down.Swap(true):
			// A long poll on a dead connection would otherwise outlast the outage by up to 30 s.
			c.Client.EndPulls(addr)
			c.Verify(b)
		}
		b.unresponsive.Store(true) // keep looking for a new master
	}
}

// answers reports whether there is a broker at addr. An error response counts as an answer.
func (c *Cluster) answers(addr string) bool {
	if addr == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(c.Context, checkTimeout)
	defer cancel()
	_, err := c.Client.BrokerVersion(ctx, addr, c.opts.ProbeTopic)
	return err == nil || errors.Is(err, remoting.ErrFull)
}

func (c *Cluster) setUp(b *Broker) {
	if !b.IsDown() {
		return
	}
	b.mu.Lock()
	b.returnedAt = time.Now()
	b.mu.Unlock()
	b.down.Store(false)
	c.refreshSoon()
}

// Outages returns a problem for each broker because of which this node refuses or delays clients.
// failing has the errors of the brokers whose system logs cannot be read or written. The result is
// derived from the state that causes the refusals, so it ends with them.
func (c *Cluster) Outages(failing map[*Broker]error) (all []nodehealth.Problem) {
	for _, b := range c.allBrokers() {
		what := "is not responding"
		switch err := cmp.Or(failing[b], b.health.of(writes).probeErr, b.health.of(reads).probeErr); {
		case b.IsRetired() && failing[b] == nil:
			continue
		case c.opts.Problems.has(brokerUnreachable, b.Addr()): // that problem names the broker
			continue
		case b.IsDown() || (err != nil && IsUnreachable(err)):
		case b.HasFailed() || err != nil:
			what = "is rejecting requests"
		default:
			continue
		}

		all = append(all, nodehealth.Problem{
			Name: "RocketMQBrokerUnavailable", Link: "/storage",
			Text: fmt.Sprintf("RocketMQ broker %s %s, so the clients that depend on it are refused or delayed", b.Name, what),
			Hint: "check that it is running, reachable and writable; if it is lost permanently, see replacedBrokers",
		})
	}
	return all
}
