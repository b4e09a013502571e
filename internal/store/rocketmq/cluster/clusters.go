package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// Several RocketMQ clusters can register with the same name server. A route then lists the brokers
// of every cluster that has the topic, and Java clients use all of them. If Options.Name is set,
// this process uses only the brokers of that cluster.

// ownBrokers filters a broker list down to the configured cluster.
func (c *Cluster) ownBrokers(all map[string]remoting.Broker) map[string]remoting.Broker {
	if c.opts.Name == "" {
		return all
	}
	own := maps.Clone(all)
	maps.DeleteFunc(own, func(_ string, b remoting.Broker) bool { return b.Cluster != c.opts.Name })
	return own
}

// ownRoute filters a topic's route down to the configured cluster. It returns
// remoting.ErrTopicNotExist if that cluster has no queues for the topic.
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

// noteClusters warns if there are several clusters and none is configured, or if the configured
// cluster is not registered.
func (c *Cluster) noteClusters(clusters map[string][]string) {
	names := slices.Sorted(maps.Keys(clusters))
	found := slices.Contains(names, c.opts.Name)
	isAmbiguous := len(names) > 1 && c.opts.Name == ""
	// If no cluster is registered at all, noteNameServers reports that instead.
	isMissing := len(names) > 0 && c.opts.Name != "" && !found
	suspicious := isAmbiguous || isMissing
	if c.warnedClusters.Swap(suspicious) || !suspicious {
		return
	}

	if c.opts.Name != "" {
		c.Log.Warn("rocketmqCluster is not registered with the name servers", "rocketmqCluster", c.opts.Name,
			"clusters", names, "hint", "start its brokers, or correct the name")
		return
	}
	c.Log.Warn("using several RocketMQ clusters as one", "clusters", names,
		"hint", "set rocketmqCluster to use the brokers of only one cluster")
}
