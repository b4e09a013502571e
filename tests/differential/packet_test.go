//go:build mosquitto || long

package differential

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// packet is a packet that a client received, without the values that a broker is free to choose:
// packet identifiers, topic aliases and the broker's limits.
type packet struct {
	conn   int // number of the client's connection within the script
	kind   mqtt.Type
	order  string // packets with the same ordering key must arrive in the same order
	number int    // number of the message that the packet refers to; 0 for none

	qos  byte
	dup  bool
	ids  []uint32 // subscription identifiers, sorted
	code mqtt.ReasonCode
	text string // all other fields, formatted
}

// closed is a pseudo packet type that marks the end of a connection.
const closed mqtt.Type = 0

func (p *packet) String() string {
	var b strings.Builder
	b.WriteString(kindName(p.kind))
	if p.number != 0 {
		fmt.Fprintf(&b, " #%d", p.number)
	}
	if p.kind == mqtt.PUBLISH {
		fmt.Fprintf(&b, " qos=%d", p.qos)
	}
	if p.dup {
		b.WriteString(" dup")
	}
	if len(p.ids) > 0 {
		fmt.Fprintf(&b, " ids=%d", p.ids)
	}
	if p.code != 0 {
		fmt.Fprintf(&b, " code=0x%02X", byte(p.code))
	}
	if p.text != "" {
		b.WriteString(" " + p.text)
	}
	return b.String()
}

// orderOn returns the packet's full ordering key on the given connection.
func (p *packet) orderOn(conn int) string {
	return strings.TrimSpace(fmt.Sprintf("%d %s %s", conn, kindName(p.kind), p.order))
}

func kindName(k mqtt.Type) string {
	if k == closed {
		return "closed"
	}
	return k.String()
}

// longExpiry is the message expiry that scripts use, in seconds. The remaining expiry on delivery
// may be up to expirySlack seconds lower.
const (
	longExpiry  = 10_000
	expirySlack = 600
)

// properties formats the PUBLISH properties that a broker must forward [MQTT-3.3.2-4 -15 -16 -18
// -20], with the user properties in order [MQTT-3.3.2-18].
func properties(p *mqtt.Publish) string {
	var all []string
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if p.HasMessageExpiry {
		if p.MessageExpiry <= longExpiry && p.MessageExpiry > longExpiry-expirySlack {
			add("expiry")
		} else {
			add("expiry=%d", p.MessageExpiry)
		}
	}
	if p.HasPayloadFormat {
		add("format=%d", p.PayloadFormat)
	}
	if p.ContentType != nil {
		add("type=%q", p.ContentType)
	}
	if p.ResponseTopic != nil {
		add("response=%q", p.ResponseTopic)
	}
	if p.CorrelationData != nil {
		add("correlation=%x", p.CorrelationData)
	}
	for _, u := range p.User {
		add("%q=%q", u.Key, u.Value)
	}
	return strings.Join(all, " ")
}

func connackPacket(v mqtt.Version, p *mqtt.Connack) packet {
	text := fmt.Sprintf("present=%t", p.SessionPresent)
	if v == mqtt.V31 {
		text = "" // MQTT 3.1 has no Session Present flag
	}
	if p.SessionExpiry != nil {
		text += fmt.Sprintf(" expiry=%d", *p.SessionExpiry)
	}
	if p.ServerKeepAlive != nil {
		text += fmt.Sprintf(" keepAlive=%d", *p.ServerKeepAlive)
	}
	if p.AssignedClientID != "" {
		text += " assigned"
	}
	return packet{kind: mqtt.CONNACK, code: p.Code, text: text}
}

// publishPacket converts a received PUBLISH to a packet, reading the message number from its
// payload. The argument sent holds the messages of the script.
func publishPacket(p *mqtt.Publish, name string, sent map[int]message) packet {
	got := packet{kind: mqtt.PUBLISH, qos: p.QoS, dup: p.Dup, ids: slices.Clone(p.SubscriptionIDs)}
	slices.Sort(got.ids)
	// several subscriptions may share an identifier
	got.ids = slices.Compact(got.ids)
	// on error the number stays 0, which matches no message
	_, _ = fmt.Sscanf(string(p.Payload), "%d", &got.number)
	m := sent[got.number]
	got.order = fmt.Sprintf("%q published at QoS %d, delivered at QoS %d", name, m.qos, p.QoS)
	got.text = fmt.Sprintf("%q", name)
	if p.Retain {
		got.text += " retain"
	}
	if s := properties(p); s != "" {
		got.text += " " + s
	}
	if !bytes.Equal(p.Payload, m.payload()) {
		got.text += fmt.Sprintf(" payload=%q", p.Payload)
	}
	return got
}

func codes(p *mqtt.Suback) string { return fmt.Sprintf("codes=%d", p.Codes) }
