// Package produce sends messages to RocketMQ. Each queue has an outbox that preserves the order of
// its messages across failures. It retries them, splits batches if necessary, and moves messages to
// other brokers when their broker fails.
package produce
