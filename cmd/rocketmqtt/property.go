package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// property is the value of one -D flag: a packet type, a property name and a value. User properties
// also have a key.
type property struct{ packet, name, key, value string }

// properties holds the values of all -D flags.
type properties []property

// Decode implements kong.MapperValue. -D takes three arguments, or four for a user property.
func (all *properties) Decode(ctx *kong.DecodeContext) error {
	var p property
	words := []*string{&p.packet, &p.name, &p.key, &p.value}
	for _, w := range words {
		if w == &p.key && p.name != "user-property" {
			continue
		}
		if err := ctx.Scan.PopValueInto("PACKET NAME VALUE", w); err != nil {
			return err
		}
	}
	p.packet = strings.ToLower(p.packet)
	switch p.packet {
	case "connect", "publish", "subscribe":
		*all = append(*all, p)
		return nil
	}
	return fmt.Errorf("cannot set properties of %s: want connect, publish or subscribe", p.packet)
}

func (p *property) unknownError() error {
	return usageError("-D %s %s: unknown or unsupported property", p.packet, p.name)
}

// number parses the value as a whole number that must not exceed the given limit.
func (p *property) number(limit uint32) (uint32, error) {
	n, err := strconv.ParseUint(p.value, 10, 32)
	if err != nil || n > uint64(limit) {
		return 0, usageError("-D %s %s %s: want a whole number up to %d", p.packet, p.name, p.value, limit)
	}
	return uint32(n), nil
}

// setProperties handles the -D flags for one packet type. It appends user properties to the given
// slice, and passes every other property to the callback.
func (c *connection) setProperties(packet string, users *[]mqtt.UserProperty, set func(*property) error) error {
	for i := range c.Property {
		switch p := &c.Property[i]; {
		case p.packet != packet:
		case p.name == "user-property":
			*users = append(*users, mqtt.UserProperty{Key: []byte(p.key), Value: []byte(p.value)})
		default:
			if err := set(p); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *connection) setConnectProperties(to *mqtt.Connect) error {
	if len(c.Property) > 0 && to.Version != mqtt.V5 {
		return usageError("-D requires MQTT 5")
	}
	return c.setProperties("connect", &to.User, func(p *property) (err error) {
		switch p.name {
		case "session-expiry-interval":
			to.SessionExpiry, err = p.number(math.MaxUint32)
		case "receive-maximum":
			var n uint32
			n, err = p.number(math.MaxUint16)
			to.ReceiveMaximum = uint16(n) //nolint:gosec // number checked the range
		case "maximum-packet-size":
			to.MaximumPacketSize, err = p.number(math.MaxUint32)
		default:
			err = p.unknownError()
		}
		return err
	})
}

func (c *connection) setPublishProperties(to *mqtt.Publish) error {
	return c.setProperties("publish", &to.User, func(p *property) (err error) {
		switch p.name {
		case "message-expiry-interval":
			to.HasMessageExpiry = true
			to.MessageExpiry, err = p.number(math.MaxUint32)
		case "payload-format-indicator":
			var n uint32
			n, err = p.number(1)
			to.HasPayloadFormat, to.PayloadFormat = true, byte(n)
		case "content-type":
			to.ContentType = []byte(p.value)
		case "response-topic":
			to.ResponseTopic = []byte(p.value)
		case "correlation-data":
			to.CorrelationData = []byte(p.value)
		default:
			err = p.unknownError()
		}
		return err
	})
}

func (c *connection) setSubscribeProperties(to *mqtt.Subscribe) error {
	return c.setProperties("subscribe", &to.User, func(p *property) (err error) {
		if p.name != "subscription-identifier" {
			return p.unknownError()
		}
		to.SubscriptionID, err = p.number(mqtt.MaxLength)
		return err
	})
}
