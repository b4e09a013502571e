// Package rocketmq implements the store on Apache RocketMQ. It works with unmodified brokers from
// 4.9 to 5.x, and any number of nodes can share the same brokers.
//
// Each publish becomes one RocketMQ message. The first level of its MQTT topic (the first-level
// topic) names the RocketMQ topic, and a hash of the full MQTT topic selects the queue.
// Subscriptions are not registered with RocketMQ. The node simply reads the queues that may contain
// matching messages.
//
// Sessions are stored in the session log, a system topic that every node reads (see packages
// sessions and sessionlog), so a session can resume on any node.
//
// The work is done by the subpackages, which ARCHITECTURE.md lists. This package wires them
// together, and opens and closes them in the right order.
package rocketmq
