package conformance

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func publishTests() []test {
	return []test{
		{"3.3.1-1 3.3.1-3", "3.3.1-1 3.3.1-3", redelivered},
		{"3.3.1-2", "3.3.1-2", dupAtQoS0},
		{"3.3.1-3", "3.3.1-3", dupIsNotForwarded},
		{"3.3.1-4", "3.3.1-4", qos3},
		{"3.3.2-1", "3.3.2-1", topicFirst},
		{"3.3.2-2 4.7.1-1", "3.3.2-2 4.7.0-1", wildcardInName},
		{"3.3.2-3", "3.3.2-3", topicMatches},
		{"3.3.4-1", "3.3.4-1", acknowledgedByQoS},
		{"3.3.5-1", "3.3.4-2", highestQoS},
		{"3.3.5-2", "", notAuthorized},
		{"", "3.3.4-3 3.3.4-4", subscriptionIdentifiers},
		{"", "3.3.4-5", subscriptionIdentifiersPerDelivery},
		{"", "3.3.4-6", subscriptionIdentifierFromClient},
	}
}

// The first delivery has DUP clear, and the redelivery has DUP set.
func redelivered(r *run) {
	for qos := byte(1); qos <= 2; qos++ {
		sub := r.connect("sub", mqtttest.Persistent)
		sub.Subscribe(r.topic, 2)
		r.connect("pub").Publish(r.topic, "m", qos)
		if p := sub.ExpectMessage(r.topic, "m", qos); p.Dup {
			r.Errorf("QoS %d: DUP is set on the first delivery", qos)
		}
		sub.Disconnect()
		sub = r.connect("sub", mqtttest.Persistent)
		if p := sub.ReceiveMessage(r.topic, "m", qos); !p.Dup {
			r.Errorf("QoS %d: DUP is not set on the redelivery", qos)
		}
		sub.Disconnect()
	}
}

func dupAtQoS0(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 0)
	for qos := range byte(3) {
		p := pub.Message(r.topic, "m", qos)
		p.Dup = qos > 0
		pub.PublishPacket(p)
		if p := sub.ExpectMessage(r.topic, "m", 0); p.Dup {
			r.Errorf("published with QoS %d: DUP is set", qos)
		}
	}
	r.expectEachDisconnects(mqtt.MalformedPacket, packet(0x38, str(r.topic), r.props()))
}

func dupIsNotForwarded(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	for qos := byte(1); qos <= 2; qos++ {
		p := pub.Message(r.topic, "m", qos)
		p.Dup = true
		pub.PublishPacket(p)
		if p := sub.ReceiveMessage(r.topic, "m", qos); p.Dup {
			r.Errorf("QoS %d: DUP is set", qos)
		}
	}
}

func qos3(r *run) {
	r.expectEachDisconnects(mqtt.MalformedPacket,
		packet(0x36, str(r.topic), []byte{0, 1}, r.props()), packet(0x3E, str(r.topic), []byte{0, 1}, r.props()))
}

func topicFirst(r *run) {
	sub := r.connectRaw("sub")
	sub.SendBytes(packet(0x82, []byte{0, 1}, r.props(), str(r.topic), []byte{0}))
	sub.readUntil(0x90)
	r.connect("pub").Publish(r.topic, "m", 1)
	if _, body := sub.frame(); !bytes.HasPrefix(body, str(r.topic)) {
		r.Errorf("PUBLISH is % x", body)
	}
	r.expectEachDisconnects(mqtt.MalformedPacket, packet(0x30), packet(0x30, []byte{0}), packet(0x30, []byte{0, 9}, []byte("short")))
}

func wildcardInName(r *run) {
	for _, name := range []string{"#", "+", r.topic + "/#", r.topic + "/+/x", r.topic + "/a#", r.topic + "+"} {
		r.expectEachDisconnects(mqtt.TopicNameInvalid, packet(0x30, str(name), r.props()), packet(0x34, str(name), []byte{0, 1}, r.props()))
	}
}

// Each filter uses its own topics, because a QoS 0 message may still be in transit when the next
// filter is subscribed.
func topicMatches(r *run) {
	pub := r.connect("pub")
	for i, c := range []struct {
		filter string
		wanted []string
	}{
		{"", []string{""}},
		{"/a/b", []string{"/a/b"}},
		{"/+", []string{"/a", "/"}},
		{"/a/#", []string{"/a", "/a/b", "/a/b/c"}},
		{"/+/b", []string{"/a/b"}},
		{"/a/+", []string{"/a/b"}},
		{"/#", []string{"", "/a", "/", "/a/b", "/a/b/c", "/A/b/"}},
		{"/A/+/", []string{"/A/b/"}},
	} {
		sub, topic := r.connect("sub"), fmt.Sprint(r.topic, "-", i)
		sub.Subscribe(topic+c.filter, 0)
		for _, name := range []string{"", "/a", "/", "/a/b", "/a/b/c", "/A/b/"} {
			pub.Publish(topic+name, "m", 0)
		}
		got := map[string]bool{}
		for range c.wanted { // the order across topics is unspecified
			p := mqtttest.Expect[mqtt.Publish](sub)
			got[strings.TrimPrefix(string(p.Topic), topic)] = true
		}
		for _, name := range c.wanted {
			if !got[name] {
				r.Errorf("filter %q: got %v, want %q", c.filter, got, c.wanted)
			}
		}
		sub.Subscribe(topic+"-end", 0)
		pub.Publish(topic+"-end", "end", 0)
		sub.ReceiveMessage(topic+"-end", "end", 0)
	}
}

func acknowledgedByQoS(r *run) {
	c := r.connect("")
	c.Publish(r.topic, "m", 0)
	c.Ping()
	c.Publish(r.topic, "m", 1)
	c.Ping()
	c.Publish(r.topic, "m", 2)
	c.Ping()
}

// With overlapping subscriptions, the message is delivered once, with the highest granted QoS
// capped at the message's QoS.
func highestQoS(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic+"/a", 0)
	sub.Subscribe(r.topic+"/#", 2)
	sub.Subscribe(r.topic+"/+", 1)
	for qos := range byte(3) {
		pub.Publish(r.topic+"/a", "m", qos)
		pub.Publish(r.topic+"/a", "end", qos)
		sub.ReceiveMessage(r.topic+"/a", "m", qos)
		sub.ReceiveMessage(r.topic+"/a", "end", qos)
	}
}

// A $SYS topic, to which no client may publish, serves as the unauthorized topic.
func notAuthorized(r *run) {
	for qos := range byte(3) {
		c := r.connect("")
		c.MustSend(c.Message("$SYS/"+r.topic, "m", qos))
		c.expectDisconnect()
	}
}

func subscriptionID(id uint32) func(p *mqtt.Subscribe) {
	return func(p *mqtt.Subscribe) { p.SubscriptionID = id }
}

func wantIDs(r *run, p *mqtt.Publish, ids ...uint32) {
	r.Helper()
	got := map[uint32]bool{}
	for _, id := range p.SubscriptionIDs {
		got[id] = true
	}
	for _, id := range ids {
		if !got[id] {
			r.Errorf("subscription identifiers are %v, want %v", p.SubscriptionIDs, ids)
		}
	}
	if len(p.SubscriptionIDs) != len(ids) {
		r.Errorf("subscription identifiers are %v, want %v", p.SubscriptionIDs, ids)
	}
}

// Subscriptions with the same identifier share a packet, and each other identifier gets its own.
func subscriptionIdentifiers(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic+"/a", 0, subscriptionID(268_435_455))
	sub.Subscribe(r.topic+"/#", 2, subscriptionID(268_435_455))
	sub.Subscribe(r.topic+"/b", 0, subscriptionID(3))
	for qos := range byte(3) {
		pub.Publish(r.topic+"/a", "m", qos)
		wantIDs(r, sub.ReceiveMessage(r.topic+"/a", "m", qos), 268_435_455)
		pub.Publish(r.topic+"/b", "m", qos)
		wantIDs(r, sub.ReceiveMessage(r.topic+"/b", "m", 0), 3)
		wantIDs(r, sub.ReceiveMessage(r.topic+"/b", "m", qos), 268_435_455)
	}
}

// If a message matches both an ordinary and a shared subscription, the shared subscription gets a
// separate delivery that carries only its own identifier.
func subscriptionIdentifiersPerDelivery(r *run) {
	sub := r.connect("sub")
	sub.Subscribe(r.topic, 1, subscriptionID(1))
	sub.Subscribe("$share/g/"+r.topic, 1, subscriptionID(2))
	r.connect("pub").Publish(r.topic, "m", 1)
	got := map[uint32]bool{}
	for range 2 {
		p := sub.ReceiveMessage(r.topic, "m", 1)
		if len(p.SubscriptionIDs) != 1 {
			r.Fatalf("subscription identifiers are %v", p.SubscriptionIDs)
		}
		got[p.SubscriptionIDs[0]] = true
	}
	if !got[1] || !got[2] {
		r.Errorf("subscription identifiers are %v", got)
	}
}

func subscriptionIdentifierFromClient(r *run) {
	r.expectEachDisconnects(mqtt.ProtocolError,
		packet(0x30, str(r.topic), r.props([]byte{0x0B, 1})),
		packet(0x32, str(r.topic), []byte{0, 1}, r.props([]byte{0x0B, 1})),
		packet(0x34, str(r.topic), []byte{0, 1}, r.props([]byte{0x0B, 1})),
	)
}
