package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// masterInterval is how often a node looks for the new master of a silent broker.
	masterInterval = time.Second
	// masterTimeout is shorter than LookupTimeout, so that the next attempt follows soon.
	masterTimeout = 2 * time.Second
)

// CheckMaster returns an error unless addr is the master of q's broker. A slave responds like a
// master, but its replica of the log can lag, so a message that it lacks is not necessarily lost.
// This process can end up querying a slave that acts as master (enableSlaveActingMaster) or that
// was the master until a moment ago.
func (c *Cluster) CheckMaster(ctx context.Context, q *Queue, addr string) error {
	info, err := c.listBrokers(ctx)
	if IsForbidden(err) {
		return nil // Without access to the broker list there is no way to check.
	}
	if err != nil {
		return c.ReadError(q, err)
	}

	known := info.Brokers[q.Broker.Name].Addrs
	master := known[masterID]
	switch {
	// A broker with no registered address is assumed to be a master that is about to register.
	case master == addr, len(known) == 0:
		return c.checkUniqueAddr(q, addr, info)
	case master == "":
		return fmt.Errorf("%w: broker %s has no master, and the slave at %s does not have all messages",
			store.ErrUnavailable, q.Broker.Name, addr)
	}

	c.setMaster(q.Broker, master)
	return fmt.Errorf("%w: the master of broker %s is now at %s, not at %s", store.ErrUnavailable, q.Broker.Name, master, addr)
}

// ConfirmEnd is called after a broker has responded that q ends at the broker offset end, although
// it had once reached the offset expected. Behind a proxy, it returns an error unless the master
// agrees that the queue is too short.
//
// CheckMaster is not enough there. A route lists an acting slave as the master, and the proxy may
// send any two requests to different replicas. One response therefore has to show both the end and
// the role: only a master rejects an offset as illegal, whereas a slave asks for a retry.
func (c *Cluster) ConfirmEnd(ctx context.Context, q *Queue, end, expected int64) error {
	if !c.Client.IsProxied() || end >= expected {
		return nil
	}
	res, err := c.AwaitPull(ctx, q, c.StartPull(q, expected, 1))
	if err != nil || (res.Status == remoting.OffsetIllegal && res.MaxOffset < expected) {
		return err
	}
	return fmt.Errorf("%w: the proxy has read from a slave of broker %s that does not have all messages",
		store.ErrUnavailable, q.Broker.Name)
}

// checkUniqueAddr returns an error if another broker is also registered at addr. This happens when
// a pod is assigned the address of a broker that the name servers still list.
func (c *Cluster) checkUniqueAddr(q *Queue, addr string, info remoting.ClusterInfo) error {
	for name, other := range info.Brokers {
		for _, otherAddr := range other.Addrs {
			if otherAddr == addr && name != q.Broker.Name {
				return fmt.Errorf("%w: the name servers list both broker %s and broker %s at %s",
					store.ErrUnavailable, q.Broker.Name, name, addr)
			}
		}
	}
	return nil
}

// followMasters looks for new masters, and updates the writable queues of topics that have lost a
// broker, until the store closes.
func (c *Cluster) followMasters() {
	tick := time.NewTicker(masterInterval)
	defer tick.Stop()

	last := time.Now()
	for {
		select {
		case now := <-tick.C:
			c.refreshMasters(last)
			c.updateWritable(false)
			last = now
		case <-c.Context.Done():
			return
		}
	}
}

// refreshMasters fetches the broker list if a request has gone unanswered since the given time,
// because its broker may have a new master. All nodes must learn of a new master at about the same
// time. A node that learns of it late cannot write its heartbeats, and would be declared dead.
func (c *Cluster) refreshMasters(since time.Time) {
	wasSilent := func(b *Broker) bool { return !b.snapshot().missedAt.Before(since) && !b.HasLeft() }
	if !slices.ContainsFunc(c.allBrokers(), wasSilent) {
		return
	}

	ctx, cancel := context.WithTimeout(c.Context, masterTimeout)
	defer cancel()
	_ = c.FetchBrokers(ctx) // The error is ignored, because refreshRoutes logs name server outages.
}
