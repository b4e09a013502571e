package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Limits of looks at routes.
const (
	LookTimeout  = 5 * time.Second // for name servers, in regular looks
	absentAtOnce = 256             // topics that do not exist, in one round
)

// refreshRoutes looks at all routes every RouteInterval, until the store closes.
func (c *Cluster) refreshRoutes() {
	tick := time.NewTicker(c.opts.RouteInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.refreshOnce()
		case <-c.Context.Done():
			return
		}
	}
}

// refreshOnce looks at the brokers, then at all topics that exist or did once, and at some that do not. If name servers
// do not answer, everything stays as it is.
func (c *Cluster) refreshOnce() {
	ctx, cancel := context.WithTimeout(c.Context, LookTimeout)
	err := c.FetchBrokers(ctx)
	cancel()
	if err != nil && IsUnreachable(err) {
		c.LogNameServersAway(err)
		return
	}
	c.repairTopics()
	var failed, gaveUp atomic.Bool
	SideBySide(c.dueTopics(absentAtOnce), func(topic string) {
		if gaveUp.Load() || c.Context.Err() != nil {
			return
		}
		if err := c.refreshTopic(topic); err != nil {
			failed.Store(true)
			gaveUp.Store(gaveUp.Load() || IsUnreachable(err))
			c.LogNameServersAway(err)
		}
	})
	if err == nil && !failed.Load() && c.lost.Swap(false) {
		c.Log.Info("routes are refreshed again")
	}
	c.opts.Refreshed()
}

// refreshTopic looks at one topic. That it does not exist is no error.
func (c *Cluster) refreshTopic(topic string) error {
	ctx, cancel := context.WithTimeout(c.Context, LookTimeout)
	defer cancel()
	t := c.HoldTopic(topic, false)
	defer c.ReleaseTopic(t)
	if err := c.UpdateTopic(ctx, t); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}
	return nil
}

// LogNameServersAway logs that name servers do not answer, once for each outage.
func (c *Cluster) LogNameServersAway(err error) {
	if c.Context.Err() == nil && !c.lost.Swap(true) {
		c.Log.Warn("routes cannot be refreshed: the last ones are used", "err", err)
	}
}

// FetchBrokers asks the name servers for all brokers. If access control forbids that, the brokers of routes have to do.
func (c *Cluster) FetchBrokers(ctx context.Context) error {
	info, err := c.Client.ClusterInfo(ctx)
	c.noteNameServers(info, err)
	if err != nil {
		c.stats.RouteErrors.Add(1)
		if !IsForbidden(err) {
			return err
		}
		if !c.blind.Swap(true) {
			c.Log.Warn("the name servers do not list the brokers for us: no topics are created", "err", err,
				"hint", "give the account the right to get the cluster's info, or create the topics")
		}
	} else {
		c.blind.Store(false)
	}
	c.takeBrokers(info)
	return nil
}

// takeBrokers notes which brokers there are, and which names clients' topics cannot have.
func (c *Cluster) takeBrokers(info remoting.ClusterInfo) {
	names := make(map[string]struct{}, len(info.Brokers)+len(info.Clusters))
	for name := range info.Clusters {
		names[name] = struct{}{}
	}
	c.noteClusters(info.Clusters)
	for name := range info.Brokers {
		names[name] = struct{}{}
	}
	own := c.ownBrokers(info.Brokers)
	for name, b := range own {
		if addr := b.Addrs[0]; addr != "" {
			c.setMaster(c.BrokerNamed(name), addr)
		}
	}
	for _, b := range c.allBrokers() {
		names[b.Name] = struct{}{} // also that of a broker that is away
		c.noteListed(b, own[b.Name].Addrs[0] != "")
	}
	if old := c.names.Load(); old == nil || !maps.Equal(*old, names) {
		c.names.Store(&names)
		c.opts.NamesReserved(names)
	}
}

// noteListed logs that a broker has left the list, or is back.
func (c *Cluster) noteListed(b *Broker, listed bool) {
	if b.Listed.Swap(listed) == listed || c.blind.Load() {
		return
	}
	switch {
	case listed && b.once.Swap(true):
		c.Log.Info("a broker is registered at the name servers again", "broker", b.Name)
	case !listed:
		c.Log.Warn("a broker is not registered any more: messages there wait until it is back", "broker", b.Name, "hint", "if it is gone for good, see replacedBrokers")
	}
}

// Masters returns the brokers whose master is in the last list, sorted by name.
func (c *Cluster) Masters() []*Broker {
	list := slices.DeleteFunc(c.allBrokers(), func(b *Broker) bool { return !b.Listed.Load() })
	slices.SortFunc(list, func(a, b *Broker) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
