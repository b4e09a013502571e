package rocketmqtt

import "context"

// Publisher identifies the client that published a message. It comes from the client's connection,
// so the content of a message cannot forge it. Names of more than 1,024 bytes are shortened.
type Publisher struct {
	// ClientID is chosen by the client. For a message that came in over a bridge, it is the ID of
	// the bridge's session.
	ClientID string
	// Username is the verified name, and is empty for an anonymous client.
	Username string
}

type publisherKey struct{}

// PublisherFromContext returns the publisher of the message that a handler of [Broker.Subscribe]
// has received with ctx. ok is false if the message is not from a client, but from
// [Broker.Publish], the HTTP API, a RocketMQ application or the broker itself.
func PublisherFromContext(ctx context.Context) (p Publisher, ok bool) {
	p, _ = ctx.Value(publisherKey{}).(Publisher)
	return p, p != Publisher{}
}
