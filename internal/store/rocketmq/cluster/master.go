package cluster

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// CheckMaster returns an error unless the master of q's broker is at addr. A slave answers like a master, but its copy
// of the log can be behind, so messages that it lacks need not be gone. This process asks a slave if that acts as
// master (enableSlaveActingMaster), or if it was the master until a moment ago.
func (c *Cluster) CheckMaster(ctx context.Context, q *Queue, addr string) error {
	info, err := c.Client.ClusterInfo(ctx)
	if IsForbidden(err) {
		return nil // nobody can tell
	}
	if err != nil {
		return c.ReadError(q, err)
	}
	known := info.Brokers[q.Broker.Name].Addrs
	master := known[0]
	switch {
	case master == addr, len(known) == 0: // without other brokers it is the master, which is about to register
		return c.checkAlone(q, addr, info)
	case master == "":
		return fmt.Errorf("%w: broker %s has no master, and the slave at %s does not have all messages", store.ErrAway, q.Broker.Name, addr)
	}
	c.setMaster(q.Broker, master)
	return fmt.Errorf("%w: the master of broker %s is at %s now, not at %s", store.ErrAway, q.Broker.Name, master, addr)
}

// checkAlone returns an error if another broker is at addr too. A pod can get the address of a broker that the name
// servers still list.
func (c *Cluster) checkAlone(q *Queue, addr string, info remoting.ClusterInfo) error {
	for name, other := range info.Brokers {
		for _, its := range other.Addrs {
			if its == addr && name != q.Broker.Name {
				return fmt.Errorf("%w: the name servers have broker %s and broker %s at %s", store.ErrAway, q.Broker.Name, name, addr)
			}
		}
	}
	return nil
}

// seekMasters fetches the list of brokers if one of them does not answer: it may have a new master. Nodes must learn of
// that at about the same time. The late ones cannot write their heartbeats, and others would take them for dead.
func (c *Cluster) seekMasters() {
	cut := false
	for _, b := range c.allBrokers() {
		cut = b.cut.Swap(false) || cut
	}
	if !cut {
		return
	}
	ctx, cancel := context.WithTimeout(c.Context, probePatient)
	defer cancel()
	_ = c.FetchBrokers(ctx) // refreshRoutes logs it if name servers do not answer
}
