// Package sessions stores the sessions of all nodes in the session log on RocketMQ. It also sends
// the messages that depend on a session: QoS 2 messages and will messages. The session log records
// each such message both before it is sent and after it is stored, so the message is stored exactly
// once, regardless of when a node crashes.
//
// For example, suppose that client c1 publishes a QoS 2 message with packet ID 7. Before the node
// sends the message, it writes an intent to the session log and waits until it is durable. The
// intent holds the packet ID, the message's key and a queue position. If the node is then killed,
// c1 resends the message to another node. That node finds the intent, searches the queue for the
// key starting at the recorded position, and does not send the message again if it is already
// there.
package sessions
