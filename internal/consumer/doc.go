// Package consumer supervises the readers that the broker runs itself: bridges, webhooks and the
// subscriptions of an embedding program.
//
// Each is a named position in the log (session.Consumer). A Set attaches that session, passes it to
// the consumer's Spec, and attaches it again whenever it ends. In a cluster, the node that owns the
// session runs the consumer, and the others stand by.
//
// A bridge forwards the messages with its own relay, because QoS 2 needs their packet IDs. The
// others implement Sink, and share the retry loop in pump.go. docs/design/consumers.md explains the
// design.
package consumer
