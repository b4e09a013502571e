// Package retain stores the retained messages of all nodes in a log on RocketMQ.
//
// A retained message is first appended to its own topic, like any other message. Once its position
// is known, a record with the message and its position is appended to the retained message log, and
// only then is the publisher acknowledged. For each topic, the message with the highest position is
// retained, regardless of which record was written first. If a node dies between the two writes,
// the publisher has not been acknowledged and resends the message.
//
// For example, suppose that two nodes publish retained messages to t1/a at the same time, and
// RocketMQ stores "on" at offset 7 and "off" at offset 8. Even if the record of "on" is written
// last, every node retains "off".
//
// If a message was stored twice, its record holds the position of the first copy, the original. For
// example, if the response to the first request was lost and the message is stored at offsets 7 and
// 9, readers drop the duplicate at 9, so the record holds offset 7 (see write.go and
// duplicates.go).
package retain
