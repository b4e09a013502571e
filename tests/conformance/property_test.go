package conformance

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func propertyTests() []test {
	return []test{
		{"", "3.3.2-4 3.3.2-15 3.3.2-16 3.3.2-17 3.3.2-18 3.3.2-20", propertiesForwarded},
		{"", "3.3.2-5", expiredBeforeDelivery},
		{"", "3.3.2-6", remainingExpiry},
		{"", "3.3.2-7", aliasesEndWithConnection},
		{"", "3.3.2-8", aliasZero},
		{"", "3.2.2-17 3.3.2-9", aliasTooHigh},
		{"", "3.1.2-26 3.3.2-8 3.3.2-11", aliasesOfServer},
		{"", "3.1.2-27", noAliasesUnlessRequested},
		{"", "3.3.2-12", everyAlias},
		{"", "3.3.2-13", responseTopicIllFormed},
		{"", "3.3.2-14", responseTopicWithWildcard},
		{"", "3.3.2-19", contentTypeIllFormed},
		{"", "3.1.2-24 3.1.2-25", messageTooLarge},
		{"", "3.1.2-28", noResponseInformation},
		{"", "3.1.2-29", noProblemInformation},
	}
}

func user(pairs ...string) []mqtt.UserProperty {
	var all []mqtt.UserProperty
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, mqtt.UserProperty{Key: []byte(pairs[i]), Value: []byte(pairs[i+1])})
	}
	return all
}

// The test covers live delivery and catch-up, every QoS, and messages with and without each
// property, including empty and unusual values.
func propertiesForwarded(r *run) {
	sub, pub := r.connect("sub", mqtttest.Persistent), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	sent := []mqtt.Publish{
		{},
		{HasPayloadFormat: true, PayloadFormat: 1, ContentType: []byte("text/plain; charset=\u00fctf-8")},
		{HasPayloadFormat: true, PayloadFormat: 0, ContentType: []byte{}, CorrelationData: []byte{}},
		{ResponseTopic: []byte("answers/" + r.topic), CorrelationData: []byte{0, 0xFF, 0, 1}},
		{User: user("b", "2", "a", "1", "b", "1", "b", "1", "", "", "\ufeff", "\u00e9")},
		{
			HasPayloadFormat: true, PayloadFormat: 1, ContentType: []byte("c"), ResponseTopic: []byte("r"),
			CorrelationData: []byte("d"), User: user("k", "v", "k", "v"),
		},
	}
	publish := func() {
		for i := range sent {
			for qos := range byte(3) {
				p := sent[i]
				p.Topic, p.Payload, p.QoS = []byte(r.topic), fmt.Append(nil, i), qos
				if qos > 0 {
					p.PacketID = pub.NextID()
				}
				pub.PublishPacket(&p)
			}
		}
	}
	check := func(n int) {
		for range n {
			p := mqtttest.Expect[mqtt.Publish](sub)
			sub.Acknowledge(p)
			var i int
			_, _ = fmt.Sscan(string(p.Payload), &i)
			want := sent[i]
			got := mqtt.Publish{
				HasPayloadFormat: p.HasPayloadFormat, PayloadFormat: p.PayloadFormat, ContentType: p.ContentType,
				ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData, User: p.User,
			}
			if len(got.User) == 0 {
				got.User = nil
			}
			if !reflect.DeepEqual(got, want) {
				r.Errorf("QoS %d: read %+v, want %+v", p.QoS, got, want)
			}
		}
	}
	publish()
	check(3 * len(sent))
	sub.Disconnect()
	publish()
	sub = r.connect("sub", mqtttest.Persistent)
	check(2 * len(sent)) // QoS 0 messages are not kept for offline sessions
}

func expiring(p *mqtt.Publish, seconds uint32) *mqtt.Publish {
	p.HasMessageExpiry, p.MessageExpiry = true, seconds
	return p
}

// A message expires both while it waits for an offline session and while it waits for room in a
// client's receive window.
func expiredBeforeDelivery(r *run) {
	offline, full, pub := r.connect("away", mqtttest.Persistent), r.connect("full", receiveMaximum(1)), r.connect("pub")
	offline.Subscribe(r.topic, 1)
	full.Subscribe(r.topic, 1)
	offline.Disconnect()
	pub.Publish(r.topic, "first", 1)
	pub.PublishPacket(expiring(pub.Message(r.topic, "expires", 1), 1))
	expires := time.Now().Add(1200 * time.Millisecond)
	pub.PublishPacket(expiring(pub.Message(r.topic, "end", 1), 3600))
	first := full.ExpectMessage(r.topic, "first", 1)
	testutil.WaitUntil(expires)
	full.Acknowledge(first)
	full.ReceiveMessage(r.topic, "end", 1)
	offline = r.connect("away", mqtttest.Persistent)
	offline.ReceiveMessage(r.topic, "first", 1)
	offline.ReceiveMessage(r.topic, "end", 1)
}

func remainingExpiry(r *run) {
	offline, live, pub := r.connect("away", mqtttest.Persistent), r.connect("live"), r.connect("pub")
	offline.Subscribe(r.topic, 1)
	live.Subscribe(r.topic, 1)
	offline.Disconnect()
	pub.PublishPacket(expiring(pub.Message(r.topic, "m", 1), 100))
	if p := live.ReceiveMessage(r.topic, "m", 1); !p.HasMessageExpiry || p.MessageExpiry > 100 ||
		p.MessageExpiry < 100-uint32(testutil.Timeout/time.Second) {
		r.Errorf("remaining expiry on immediate delivery is %d s", p.MessageExpiry)
	}
	testutil.WaitUntil(time.Now().Add(1200 * time.Millisecond))
	offline = r.connect("away", mqtttest.Persistent)
	if p := offline.ReceiveMessage(r.topic, "m", 1); !p.HasMessageExpiry || p.MessageExpiry > 99 ||
		p.MessageExpiry < 99-uint32(testutil.Timeout/time.Second) {
		r.Errorf("remaining expiry after more than a second is %d s", p.MessageExpiry)
	}
	pub.Publish(r.topic, "for ever", 1)
	if p := live.ReceiveMessage(r.topic, "for ever", 1); p.HasMessageExpiry {
		r.Errorf("a message without an expiry was delivered with an expiry of %d s", p.MessageExpiry)
	}
}

func aliased(p *mqtt.Publish, alias uint16) *mqtt.Publish {
	p.TopicAlias = alias
	return p
}

func aliases(limit uint16) edit { return func(p *mqtt.Connect) { p.TopicAliasMaximum = limit } }

// Topic aliases in both directions are reset on reconnect, even if the session is resumed.
func aliasesEndWithConnection(r *run) {
	c := r.connect("", mqtttest.Persistent, aliases(5))
	c.Subscribe(r.topic, 1)
	c.PublishPacket(aliased(c.Message(r.topic, "m", 0), 1))
	c.ExpectMessage(r.topic, "m", 0)
	c.PublishPacket(aliased(c.Message("", "m", 0), 1))
	c.ExpectMessage("", "m", 0) // delivered using the broker's alias
	c.Disconnect()
	c = r.connect("", mqtttest.Persistent, aliases(5))
	c.Publish(r.topic, "n", 0)
	c.ExpectMessage(r.topic, "n", 0)
	c.PublishPacket(aliased(c.Message("", "m", 0), 1))
	c.expectDisconnect(mqtt.ProtocolError)
}

func aliasZero(r *run) {
	r.expectEachDisconnects(mqtt.TopicAliasInvalid,
		packet(0x30, str(r.topic), r.props([]byte{0x23, 0, 0})),
		packet(0x32, str(r.topic), []byte{0, 1}, r.props([]byte{0x23, 0, 0})),
	)
}

func aliasTooHigh(r *run) {
	c, a := r.connack("")
	if a.TopicAliasMaximum == nil {
		r.Fatal("CONNACK has no Topic Alias Maximum")
	}
	c.PublishPacket(aliased(c.Message(r.topic, "m", 0), *a.TopicAliasMaximum+1))
	c.expectDisconnect(mqtt.TopicAliasInvalid)
}

func aliasesOfServer(r *run) {
	const limit = 2
	sub, pub := r.connect("sub", aliases(limit)), r.connect("pub")
	sub.Subscribe(r.topic+"/#", 1)
	known := map[uint16]string{}
	for i := range 20 {
		name := fmt.Sprint(r.topic, "/", i%4)
		pub.Publish(name, fmt.Sprint(i), byte(i%2))
	}
	for range 20 {
		p := mqtttest.Expect[mqtt.Publish](sub)
		sub.Acknowledge(p)
		if p.TopicAlias > limit {
			r.Errorf("topic alias %d exceeds the client's maximum", p.TopicAlias)
		}
		name := string(p.Topic)
		if name == "" {
			name = known[p.TopicAlias]
		} else if p.TopicAlias != 0 {
			known[p.TopicAlias] = name
		}
		var i int
		_, _ = fmt.Sscan(string(p.Payload), &i)
		if want := fmt.Sprint(r.topic, "/", i%4); name != want {
			r.Errorf("message %d arrived with topic %q and alias %d, which resolves to %q, want %q", i, p.Topic, p.TopicAlias, name, want)
		}
	}
}

func noAliasesUnlessRequested(r *run) {
	for _, e := range []edit{func(*mqtt.Connect) {}, aliases(0)} {
		c := r.connect("", e)
		c.Subscribe(r.topic, 1)
		for range 3 {
			c.Publish(r.topic, "m", 0)
			if p := c.ExpectMessage(r.topic, "m", 0); p.TopicAlias != 0 {
				r.Errorf("unexpected topic alias %d", p.TopicAlias)
			}
		}
	}
}

// Each alias is set, used, remapped to another topic, and used again.
func everyAlias(r *run) {
	c, a := r.connack("")
	c.Subscribe(r.topic+"/#", 0)
	limit := *a.TopicAliasMaximum
	for round := range 2 {
		for i := uint16(1); i <= limit; i++ {
			name := fmt.Sprint(r.topic, "/", round, "/", i)
			c.PublishPacket(aliased(c.Message(name, "set", 0), i))
			c.ExpectMessage(name, "set", 0)
		}
		for i := uint16(1); i <= limit; i++ {
			c.PublishPacket(aliased(c.Message("", "used", 0), i))
			c.ExpectMessage(fmt.Sprint(r.topic, "/", round, "/", i), "used", 0)
		}
	}
}

// publishesWith returns a QoS 0 and a QoS 1 PUBLISH that have the given string property.
func (r *run) publishesWith(id byte, value string) [][]byte {
	p := r.props([]byte{id}, str(value))
	return [][]byte{packet(0x30, str(r.topic), p), packet(0x32, str(r.topic), []byte{0, 1}, p)}
}

func responseTopicIllFormed(r *run) {
	r.expectEachDisconnects(mqtt.MalformedPacket, r.publishesWith(0x08, "\xff")...)
	r.expectEachDisconnects(mqtt.MalformedPacket, r.publishesWith(0x08, "a\x00")...)
}

func responseTopicWithWildcard(r *run) {
	r.expectEachDisconnects(mqtt.ProtocolError, r.publishesWith(0x08, "a/#")...)
	r.expectEachDisconnects(mqtt.ProtocolError, r.publishesWith(0x08, "+/a")...)
}

func contentTypeIllFormed(r *run) {
	r.expectEachDisconnects(mqtt.MalformedPacket, r.publishesWith(0x03, "\xff")...)
	r.expectEachDisconnects(mqtt.MalformedPacket, r.publishesWith(0x03, "a\x00")...)
}

// A message that is one byte too large is skipped and does not occupy the receive window, while one
// that fits exactly is delivered. The skipped message is not sent when the session is resumed
// either.
func messageTooLarge(r *run) {
	const limit = 100
	sub, pub := r.connect("sub", mqtttest.Persistent, packetSize(limit), receiveMaximum(1)), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	// fixed header, topic, packet identifier, and empty properties
	fits := limit - 2 - len(r.topic) - 2 - 2 - 1
	for qos := byte(1); qos <= 2; qos++ {
		pub.Publish(r.topic, strings.Repeat("x", fits+1), qos)
		pub.Publish(r.topic, strings.Repeat("y", fits), qos)
		sub.ReceiveMessage(r.topic, strings.Repeat("y", fits), qos)
	}
	pub.Publish(r.topic, strings.Repeat("x", fits+3), 0)
	pub.Publish(r.topic, "end", 0)
	sub.ExpectMessage(r.topic, "end", 0)
	sub.Disconnect()
	sub = r.connect("sub", mqtttest.Persistent)
	pub.Publish(r.topic, "again", 1)
	sub.ReceiveMessage(r.topic, "again", 1)
}

func noResponseInformation(r *run) {
	if _, a := r.connack(""); a.ResponseInformation != "" {
		r.Errorf("Response Information is %q", a.ResponseInformation)
	}
}

// The test triggers an error in every packet type that can report one, other than CONNACK and
// DISCONNECT.
func noProblemInformation(r *run) {
	c := r.connect("", func(p *mqtt.Connect) { p.RequestProblem = false })
	bare := func(typ mqtt.Type, code mqtt.ReasonCode, reason string, users []mqtt.UserProperty) {
		r.Helper()
		if code < mqtt.NoMatchingSubscribers || reason != "" || len(users) != 0 {
			r.Errorf("%s has %s, reason %q and user properties %v", typ, code, reason, users)
		}
	}
	for qos, typ := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		p := c.Message("$SYS/"+r.topic, "m", qos)
		c.MustSend(p)
		a := c.ExpectAck(typ, p.PacketID)
		bare(typ, a.Code, a.Reason, a.User)
		if qos == 2 {
			c.SendAck(mqtt.PUBREL, p.PacketID)
			a = c.ExpectAck(mqtt.PUBCOMP, p.PacketID)
			bare(a.Type, a.Code, a.Reason, a.User)
		}
	}
	c.SendAck(mqtt.PUBREC, 78)
	a := c.ExpectAck(mqtt.PUBREL, 78)
	bare(a.Type, a.Code, a.Reason, a.User)
	c.MustSend(&mqtt.Subscribe{PacketID: 79, Filters: []mqtt.SubscribeFilter{filter("a#", 0)}})
	s := mqtttest.Expect[mqtt.Suback](c)
	bare(s.Type, s.Codes[0], s.Reason, s.User)
	c.MustSend(&mqtt.Unsubscribe{PacketID: 80, Filters: [][]byte{[]byte("none")}})
	s = mqtttest.Expect[mqtt.Suback](c)
	bare(s.Type, s.Codes[0], s.Reason, s.User)
}
