package rocketmq

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
)

// Resources lists the topics and the group that a store with these options needs.
func (o *Options) Resources() cluster.Resources {
	r := cluster.Resources{
		Cluster: o.Cluster, Queues: map[string]int32{}, Registry: o.Prefix.Registry(), Channel: o.Prefix.Nodes(),
		Users: o.Prefix.Users(), Group: cmp.Or(o.Group, cluster.PullGroup),
	}
	for _, topic := range o.requiredTopics() {
		r.Queues[topic] = o.queuesOf(topic)
	}
	return r
}

// requiredTopics returns the topics without which a node cannot work.
func (o *Options) requiredTopics() []string {
	topics := append([]string{o.Prefix.Registry(), o.Prefix.Sessions()}, o.StaticFirstTopics...)
	if o.Retained != nil {
		topics = append(topics, o.Prefix.Retained())
	}
	if o.DefaultTopic != "" {
		topics = append(topics, o.DefaultTopic)
	}
	return topics
}

// queuesOf returns the number of queues per broker for a new topic.
func (o *Options) queuesOf(topic string) int32 {
	switch topic {
	case o.Prefix.Registry(), o.Prefix.Users(), o.Prefix.Nodes():
		return 1
	case o.Prefix.Sessions(), o.Prefix.Retained():
		return registry.LogQueuesPerBroker
	}
	return o.TopicQueues
}
