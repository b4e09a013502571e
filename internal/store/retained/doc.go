// Package retained shares retained messages between nodes. It defines the records of a log that all
// nodes read, and maintains a local view of that log. Each record sets the retained message of one
// topic.
//
// A record contains the whole message and its position in the message log. If two records of a
// topic refer to the same queue of the message log, the one with the higher message offset wins,
// regardless of the order of the records. The retained message is therefore always the topic's last
// one in the message log. A topic may move to another queue when a RocketMQ broker is unavailable.
// If two records refer to different queues, the one with the later publish time wins, and with
// equal times the later record. The view also remembers the topic's positions in earlier queues
// (head.before), so that it can ignore late records for those queues.
// All nodes read the same records and therefore reach the same state.
//
// A record with an empty payload deletes its topic's retained message. It is kept as a tombstone
// for as long as an older record may still arrive (tombstoneTTL).
//
// RocketMQ brokers trim old records, so each record is rewritten before that happens (View.Renew).
// A rewritten record keeps the message's position and has flagRewritten set. It carries no new
// information, so it overrides an original record from another queue only after a gap. Compaction
// rewrites records earlier, so that new nodes can skip the obsolete ones (compact.go).
//
// A record is encoded as follows:
//
//	version   1 byte, always 1
//	flags     1 byte: the QoS, plus 4 if the record was rewritten
//	queue     8 bytes, big endian: the message's queue
//	offset    8 bytes, big endian: the message's offset
//	origin    8 bytes, big endian
//	expires   varint, Unix milliseconds, or 0 for never
//	time      varint, Unix milliseconds: when the message was published
//	topic     length, bytes
//	forward   length, bytes
//	payload   the remaining bytes
//
// The publisher of the message is stored beside the record (publisher.go).
package retained
