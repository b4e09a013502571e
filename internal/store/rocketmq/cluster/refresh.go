package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Limits for route lookups.
const (
	// LookupTimeout is the timeout of a routine request to the name servers. They answer from
	// memory, so a longer wait would only delay the next attempt.
	LookupTimeout = 5 * time.Second
	// maxAbsentPerRefresh limits the nonexistent topics that are looked up in one refresh. Clients
	// choose these names, and must not be able to multiply the load on the name servers.
	maxAbsentPerRefresh = 256
	// Subscribers are waiting for the first message of a nonexistent topic, so such topics are also
	// polled between refreshes: this many times per RouteInterval, and this many topics each time.
	// Together, the polls cost less than the lookups of one refresh.
	pollsPerRefresh  = 10
	maxAbsentPerPoll = 16
	pollTimeout      = time.Second // short, so that a poll does not delay the next refresh
)

// refreshRoutes refreshes all routes every RouteInterval until the store closes.
func (c *Cluster) refreshRoutes() {
	tick := time.NewTicker(c.opts.RouteInterval)
	defer tick.Stop()
	poll := time.NewTicker(c.opts.RouteInterval / pollsPerRefresh)
	defer poll.Stop()

	for {
		select {
		case <-tick.C:
			c.refreshOnce()
		case <-c.refreshNow:
			c.refreshOnce()
		case <-poll.C:
			c.pollAbsent()
		case <-c.Context.Done():
			return
		}
	}
}

// refreshSoon refreshes the routes without waiting for RouteInterval.
func (c *Cluster) refreshSoon() {
	syncutil.Wake(c.refreshNow)
}

// refreshOnce refreshes the broker list, the routes of all topics that exist or once existed, and
// the routes of a limited number of nonexistent topics. If the name servers do not respond, the
// previous state is kept.
func (c *Cluster) refreshOnce() {
	ctx, cancel := context.WithTimeout(c.Context, LookupTimeout)
	err := c.FetchBrokers(ctx)
	cancel()
	if err != nil && IsUnreachable(err) {
		c.LogRefreshFailure(err)
		return
	}

	c.repairTopics()

	// Once the name servers stop responding, each further lookup would only wait for its timeout.
	var failed, gaveUp atomic.Bool
	ForEachParallel(c.topicsToRefresh(maxAbsentPerRefresh), func(topic string) {
		if gaveUp.Load() || c.Context.Err() != nil {
			return
		}
		if err := c.refreshTopic(c.Context, topic); err != nil && !c.isOptional(topic) {
			failed.Store(true)
			gaveUp.Store(gaveUp.Load() || IsUnreachable(err))
			c.LogRefreshFailure(err)
		}
	})

	if err == nil && !failed.Load() && c.refreshFailed.Swap(false) {
		c.Log.Info("route refresh recovered")
	}
	c.opts.Refreshed()
}

// pollAbsent looks up a few of the nonexistent topics. It leaves errors to refreshOnce, and does
// nothing while the name servers are failing.
func (c *Cluster) pollAbsent() {
	if c.refreshFailed.Load() {
		return
	}
	exists := func(topic string) bool { return c.KnownTopic(topic) != nil }
	absent := slices.DeleteFunc(c.topicsToRefresh(maxAbsentPerPoll), exists)
	ctx, cancel := context.WithTimeout(c.Context, pollTimeout)
	defer cancel()
	ForEachParallel(absent, func(topic string) { _ = c.refreshTopic(ctx, topic) })
	c.opts.Refreshed()
}

// refreshTopic refreshes the route of one topic. A nonexistent topic is not an error.
func (c *Cluster) refreshTopic(ctx context.Context, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	t := c.HoldTopic(topic, false)
	defer c.ReleaseTopic(t)
	if err := c.UpdateTopic(ctx, t); err != nil && !errors.Is(err, remoting.ErrTopicNotExist) {
		return err
	}
	return nil
}

// LogRefreshFailure logs, once per outage, that routes cannot be fetched from the name servers.
func (c *Cluster) LogRefreshFailure(err error) {
	if c.Context.Err() == nil && !c.refreshFailed.Swap(true) {
		c.Log.Warn("failed to refresh routes; using the last known routes", "err", err)
	}
}

// FetchBrokers fetches the broker list from the name servers. If access control denies the request,
// the cluster knows only the brokers that appear in routes.
func (c *Cluster) FetchBrokers(ctx context.Context) error {
	info, err := c.listBrokers(ctx)
	c.noteNameServers(info, err)
	if err != nil {
		c.stats.RouteErrors.Add(1)
		if !IsForbidden(err) {
			return err
		}
		if !c.listDenied.Swap(true) {
			c.Log.Warn("not allowed to list the brokers; topics will not be created", "err", err,
				"hint", "allow the account to get the cluster info, or create the topics yourself")
		}
	} else {
		c.listDenied.Store(false)
	}

	c.applyBrokerList(info)
	return nil
}

// applyBrokerList records the registered brokers, and the broker and cluster names that client
// topics must not use.
func (c *Cluster) applyBrokerList(info remoting.ClusterInfo) {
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
		if addr := b.Addrs[masterID]; addr != "" {
			c.setMaster(c.BrokerNamed(name), addr)
		}
	}
	for _, b := range c.allBrokers() {
		names[b.Name] = struct{}{} // The name of an unavailable broker stays reserved.
		c.noteListed(b, own[b.Name].Addrs[masterID] != "")
	}

	if old := c.reservedNames.Load(); old == nil || !maps.Equal(*old, names) {
		c.reservedNames.Store(&names)
		c.opts.NamesReserved(names)
	}
}

// noteListed records whether a broker is in the broker list, and logs when it leaves or returns.
func (c *Cluster) noteListed(b *Broker, listed bool) {
	if b.Listed.Swap(listed) == listed || c.listDenied.Load() {
		return
	}
	switch {
	case listed && b.everListed.Swap(true):
		c.Log.Info("broker registered with the name servers again", "broker", b.Name)
		c.refreshSoon()
	case listed && c.KnowsBrokers(): // this node started before the broker had registered
		c.refreshSoon()
	case !listed && !b.IsRetired():
		c.Log.Warn("broker is no longer registered; its messages are delayed until it returns", "broker", b.Name,
			"hint", "if it is gone permanently, see replacedBrokers")
	}
}

// isKnownUnlisted reports whether the name servers are known to list no master for b. If this node
// may not list the brokers, no broker is Listed, so that flag proves nothing.
func (c *Cluster) isKnownUnlisted(b *Broker) bool { return !b.Listed.Load() && !c.listDenied.Load() }

// Masters returns the brokers whose master is in the latest broker list, sorted by name.
func (c *Cluster) Masters() []*Broker {
	list := slices.DeleteFunc(c.allBrokers(), func(b *Broker) bool { return !b.Listed.Load() })
	slices.SortFunc(list, func(a, b *Broker) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
