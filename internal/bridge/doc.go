// Package bridge connects this broker to other MQTT brokers as their client.
//
// A bridge is a consumer (package consumer), so its backlog is a position in the log. Its session
// stays attached while the remote broker is unreachable.
//
// A relay passes packets between the session and the remote broker, and keeps their packet IDs. It
// acknowledges a message to one side only after the other side has acknowledged it, so after a
// crash both sessions resend what is unacknowledged. The rest of its state is stored with the
// session (state.go). A link makes the bridge's own requests, such as subscriptions and pings. A
// retainedSync keeps the retained messages of both brokers equal, by the rules of package mirror.
// docs/design/bridges.md explains the design.
//
// One goroutine owns the state of a relay. Two more read and write the remote connection.
package bridge
