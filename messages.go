package rocketmqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Message is an MQTT message.
type Message struct {
	Topic   string
	Payload []byte
	QoS     byte // 0, 1 or 2
	Retain  bool
}

// Publish publishes a message without checking permissions. At QoS 1 and 2, it returns once the
// message is durable. If ctx ends first, the message may still be published. The caller may reuse
// the payload in either case.
func (b *Broker) Publish(ctx context.Context, m Message) error {
	if m.QoS > 2 {
		return invalid(fmt.Errorf("rocketmqtt: publish: invalid QoS %d", m.QoS))
	}
	msg := &store.Message{Topic: m.Topic, Payload: bytes.Clone(m.Payload), QoS: m.QoS, Retain: m.Retain}
	if err := b.node.Publish(ctx, msg); err != nil {
		return fmt.Errorf("rocketmqtt: publish to %.200q: %w", m.Topic, classify(err))
	}
	return nil
}

var durableNames = regexp.MustCompile(`^[A-Za-z0-9._-]{0,128}$`)

// Subscribe passes the messages that match a topic filter to handle, beginning with the retained
// ones. It returns once the subscription exists, and the subscription lasts until ctx ends or the
// broker stops. Permissions do not apply.
//
// handle gets one message at a time, which it may keep, and acknowledges it by returning nil. After
// an error or a panic, it gets the same message again, with increasing delays. Meanwhile, QoS 1 and
// 2 messages wait in the log, and QoS 0 messages are dropped once a buffer is full, unless a
// named subscription gets them through queueQos0. Delivery is at least once, also at QoS 2. When
// its context ends, handle has one second to return.
// [PublisherFromContext] tells it who published the message.
//
// If durable is not empty, the broker keeps the subscription under that name for maxSessionExpiry,
// even across restarts. The next call with the same name and filter continues with the first QoS 1
// or 2 message that was not acknowledged. Another filter keeps the pending messages that it
// matches. In a cluster, one of the nodes that use a name gets the messages, and the others stand
// by. A name consists of up to 128 letters, digits, dots, underscores and hyphens.
func (b *Broker) Subscribe(ctx context.Context, filter, durable string, handle func(context.Context, Message) error) (err error) {
	switch {
	case handle == nil:
		err = invalid(errors.New("the handler is nil"))
	case topic.TooDeep(filter):
		err = invalid(fmt.Errorf("invalid topic filter: %w", topic.ErrTooDeep))
	case !topic.ValidFilter(filter) || !utf8.ValidString(filter):
		err = invalid(errors.New("invalid topic filter"))
	case strings.HasPrefix(filter, "$share/"):
		err = invalid(errors.New("shared subscriptions need an MQTT client"))
	case !durableNames.MatchString(durable):
		err = invalid(fmt.Errorf("invalid durable name %.200q", durable))
	default:
		err = b.node.Subscribe(ctx, consumer.Subscription{
			Filter: filter, Name: durable, Handle: func(ctx context.Context, m *store.Record) error {
				ctx = context.WithValue(ctx, publisherKey{}, Publisher{ClientID: m.Publisher.Client, Username: m.Publisher.User})
				return handle(ctx, Message{Topic: m.Topic, Payload: bytes.Clone(m.Payload), QoS: m.QoS, Retain: m.Retain})
			},
		})
	}
	if err != nil {
		return fmt.Errorf("rocketmqtt: subscribe to %.200q: %w", filter, classify(err))
	}
	return nil
}
