// Package logical reads RocketMQ queues and hides two of their flaws. A queue can be truncated,
// after which its offsets are reused for different messages, and a resent message can be stored
// twice. This package gives each message a permanent position that is the same on all nodes, and
// detects duplicates.
//
// A broker offset is the offset that RocketMQ assigns to a message. A logical offset is the
// permanent offset that positions use; see Offsets.
package logical
