package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Several clusters can be registered at one name server. A route then names the brokers of all clusters that have the
// topic, and Java clients use all of them. With Options.Name, this process uses the brokers of one cluster only.

// ownBrokers returns the brokers of a list that are used.
func (c *Cluster) ownBrokers(all map[string]remoting.Broker) map[string]remoting.Broker {
	if c.opts.Name == "" {
		return all
	}
	own := maps.Clone(all)
	maps.DeleteFunc(own, func(_ string, b remoting.Broker) bool { return b.Cluster != c.opts.Name })
	return own
}

// ownRoute returns the part of a topic's route that is used. The error is remoting.ErrTopicNotExist if there is none.
func (c *Cluster) ownRoute(topic string, r remoting.Route) (remoting.Route, error) {
	if c.opts.Name == "" {
		return r, nil
	}
	own := remoting.Route{Brokers: slices.DeleteFunc(r.Brokers, func(b remoting.Broker) bool { return b.Cluster != c.opts.Name })}
	for _, q := range r.Queues {
		if slices.ContainsFunc(own.Brokers, func(b remoting.Broker) bool { return b.Name == q.Broker }) {
			own.Queues = append(own.Queues, q)
		}
	}
	if len(own.Queues) == 0 {
		return own, fmt.Errorf("topic %q in cluster %s: %w", topic, c.opts.Name, remoting.ErrTopicNotExist)
	}
	return own, nil
}

// noteClusters warns if there are several clusters and none was chosen, or if the chosen one is missing.
func (c *Cluster) noteClusters(clusters map[string][]string) {
	names := slices.Sorted(maps.Keys(clusters))
	there := slices.Contains(names, c.opts.Name)
	odd := len(names) > 1 && c.opts.Name == "" || len(names) > 0 && c.opts.Name != "" && !there
	if c.oddClusters.Swap(odd) || !odd {
		return
	}
	if c.opts.Name != "" {
		c.Log.Warn("the name servers do not know rocketmqCluster", "rocketmqCluster", c.opts.Name, "clusters", names, "hint", "start its brokers, or correct the name")
		return
	}
	c.Log.Warn("several RocketMQ clusters are used as one", "clusters", names, "hint", "set rocketmqCluster to use the brokers of one only")
}
