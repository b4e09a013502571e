// Package retained shares retained messages between nodes. It defines the records of a log that all
// nodes read, each of which sets the retained message of one topic, and maintains a local view of
// that log.
//
// A record contains the whole message and its position in the message log. If two records of a
// topic refer to the same queue, the higher offset wins regardless of the order of the records, so
// the retained message is always the topic's last one in the message log. A topic may move to
// another queue when a broker is unavailable. Between queues, the later record wins, and the view
// remembers the topic's positions in earlier queues (head.before) so that it can ignore late
// records from them. All nodes read the same records and therefore reach the same state.
//
// A record with an empty payload deletes its topic's retained message. It is kept as a tombstone
// for as long as an older record may still arrive (tombstoneTTL).
//
// Brokers trim old records, so each record is rewritten before that happens (View.Renew). A
// rewritten record keeps the message's position and has flagRewritten set. It carries no new
// information, so it never overrides an original record from another queue.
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
package retained
