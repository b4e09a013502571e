package registry

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// The queues of a system log never change (see layout.go), so the queues on a permanently lost
// broker would stay unavailable forever. Options.ReplacedBrokers assigns them to another broker.
// For example, if broker-a replaces broker-b, queue 3 of MQTT_SYS_SESSION on broker-b becomes queue
// 3 of the topic MQTT_SYS_SESSION_broker-b on broker-a. To the nodes this looks like a queue that
// has lost all of its data, so they rewrite the records from their local state. The mapping depends
// only on the configuration, so ReplacedBrokers must be the same on all nodes.

// Locate returns the current location of a system log queue, taking replaced brokers into account.
func (r *Registry) Locate(name cluster.QueueName) cluster.QueueName {
	if by := r.opts.ReplacedBrokers[name.Broker]; by != "" {
		return cluster.QueueName{Topic: name.Topic + "_" + name.Broker, Broker: by, ID: name.ID}
	}
	return name
}

// createReplacementTopics creates the topics that hold the log queues of replaced brokers.
func (r *Registry) createReplacementTopics(ctx context.Context, names []cluster.QueueName) error {
	queues := map[cluster.QueueName]int32{}
	for _, name := range names {
		if at := r.Locate(name); at != name {
			if r.cluster.BrokerNamed(name.Broker).Listed.Load() {
				return fmt.Errorf(
					"%w: replacedBrokers: broker %s is still registered with the name servers: stop it permanently first, "+
						"or remove it from replacedBrokers on all nodes",
					store.ErrTopic, name.Broker)
			}
			part := cluster.QueueName{Topic: at.Topic, Broker: at.Broker}
			queues[part] = max(queues[part], at.ID+1)
		}
	}
	for part, n := range queues {
		if err := r.cluster.CreateTopicOn(ctx, r.cluster.BrokerNamed(part.Broker), part.Topic, n); err != nil {
			return fmt.Errorf("replacedBrokers: topic %s: %w", part.Topic, err)
		}
	}
	return nil
}
