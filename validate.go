package rocketmqtt

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Incoming is a client's message as [Options.Validate] sees it. It is a copy, which the function
// may keep. Changing it has no effect.
type Incoming struct {
	// Message has the real topic of a delayed message, without the prefix $delayed/SECONDS/.
	Message
	// Will means that the message is the will of a client that is connecting.
	Will bool

	// These are the MQTT 5 properties that subscribers receive. They are empty in MQTT 3.
	UTF8            bool // the Payload Format Indicator, which the broker does not verify
	ContentType     string
	ResponseTopic   string
	CorrelationData []byte
	UserProperties  []UserProperty // in the client's order; a key may occur more than once
}

// UserProperty is a user property of an MQTT 5 message.
type UserProperty struct{ Key, Value string }

func (o *Options) validator() auth.Validator {
	if o.Validate == nil {
		return nil
	}
	return auth.ValidateBy(func(ctx context.Context, r *auth.Request, c *auth.Content) error {
		var p mqtt.Properties
		if err := p.Decode(c.Forward); err != nil {
			return err
		}
		m := Incoming{
			Message: Message{Topic: c.Topic, Payload: c.Payload, QoS: c.QoS, Retain: c.Retain}, Will: c.Will,
			UTF8: p.PayloadFormat == 1, ContentType: string(p.ContentType), ResponseTopic: string(p.ResponseTopic),
			CorrelationData: p.CorrelationData,
		}
		for _, u := range p.User {
			m.UserProperties = append(m.UserProperties, UserProperty{string(u.Key), string(u.Value)})
		}
		return o.Validate(ctx, clientOf(r), m)
	})
}
