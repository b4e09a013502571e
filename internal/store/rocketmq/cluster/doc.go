// Package cluster tracks the brokers, topics and queues of a RocketMQ cluster. It keeps routes up
// to date, detects broker failures and master changes, creates topics, and pulls messages from
// individual queues. It does not interpret messages.
package cluster
