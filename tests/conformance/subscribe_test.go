package conformance

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func subscribeTests() []test {
	return []test{
		{"3.8.3-2", "", wildcardsGranted},
		{"3.8.3-3 3.10.3-2", "3.8.3-2 3.10.3-2", noFilter},
		{"3.8.3-4", "3.8.3-5", reservedOptions},
		{"", "3.8.3-3", noLocal},
		{"3.8.4-1 3.8.4-2", "3.8.4-1 3.8.4-2", subscribeIsAnswered},
		{"3.8.4-3", "3.8.4-3", subscriptionReplaced},
		{"3.8.4-3", "3.8.4-4", nothingLostByReplacing},
		{"3.8.4-4", "3.8.4-5", severalFilters},
		{"3.8.4-5 3.9.3-1 3.9.3-2", "3.8.4-6 3.8.4-7 3.9.3-1 3.9.3-2", codeForEachFilter},
		{"3.8.4-6", "3.8.4-8", lowerQoS},
		{"3.10.4-1", "3.10.4-1", unsubscribeExactly},
		{"3.10.4-2", "3.10.4-2", unsubscribeStops},
		{"3.10.4-3", "3.10.4-3", unsubscribeCompletes},
		{"3.10.4-4", "3.10.4-4", unsubscribeIsAnswered},
		{"3.10.4-5", "3.10.4-5", unsubscribeUnknownFilter},
		{"3.10.4-6", "3.10.4-6", unsubscribeSeveral},
		{"", "3.11.3-1 3.11.3-2", unsubackCodes},
		{"3.12.4-1", "3.12.4-1", pingIsAnswered},
	}
}

func wildcardsGranted(r *run) {
	c := r.connect("")
	for _, name := range []string{r.topic + "/#", r.topic + "/+", "+/" + r.topic, r.topic + "/+/#"} {
		c.Subscribe(name, 1)
	}
}

func noFilter(r *run) {
	r.expectEachDisconnects(mqtt.ProtocolError,
		packet(0x82, []byte{0, 1}, r.props()), packet(0xA2, []byte{0, 1}, r.props()))
	r.expectEachDisconnects(mqtt.MalformedPacket,
		packet(0x82), packet(0xA2), packet(0x82, []byte{0, 1}, r.props(), str(r.topic)))
}

// Before MQTT 5, all bits except the QoS bits are reserved.
func reservedOptions(r *run) {
	bad := []byte{0x04, 0x08, 0x10, 0x20, 0x40, 0x80, 0x03}
	if r.isV5() {
		bad = []byte{0x40, 0x80, 0xC1}
	}
	for _, options := range bad {
		r.expectEachDisconnects(mqtt.MalformedPacket,
			packet(0x82, []byte{0, 1}, r.props(), str(r.topic), []byte{options}),
			packet(0x82, []byte{0, 1}, r.props(), str(r.topic), []byte{0}, str(r.topic), []byte{options}),
		)
	}
	if r.isV5() { // QoS 3 and Retain Handling 3
		for _, options := range []byte{0x03, 0x30} {
			r.expectEachDisconnects(mqtt.ProtocolError, packet(0x82, []byte{0, 1}, r.props(), str(r.topic), []byte{options}))
		}
	}
}

// A client does not receive its own messages, even on a later connection with the same client
// identifier.
func noLocal(r *run) {
	c, other, watch := r.connect("", mqtttest.Persistent), r.connect("other"), r.connect("watch")
	c.Subscribe(r.topic, 2, func(p *mqtt.Subscribe) { p.Filters[0].NoLocal = true })
	watch.Subscribe(r.topic, 2)
	for range 2 {
		for qos := range byte(3) {
			c.Publish(r.topic, "own", qos)
			watch.ReceiveMessage(r.topic, "own", qos)
			other.Publish(r.topic, "other's", qos)
			watch.ReceiveMessage(r.topic, "other's", qos)
			c.ReceiveMessage(r.topic, "other's", qos)
		}
		c.Publish(r.topic, "last", 1)
		watch.ReceiveMessage(r.topic, "last", 1)
		c.Disconnect()
		c = r.connect("", mqtttest.Persistent)
	}
}

func subscribeIsAnswered(r *run) {
	for _, e := range []edit{clean, mqtttest.Persistent} {
		c := r.connect("", e)
		for qos := range byte(3) {
			c.LastID = 1000 * uint16(qos)
			c.Subscribe(r.topic, qos)
		}
	}
}

// The new subscription replaces the old one, so messages are delivered once, with the new QoS and
// subscription identifier.
func subscriptionReplaced(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	for i, qos := range []byte{2, 0, 1} {
		sub.Subscribe(r.topic, qos, subscriptionID(uint32(i+1)))
		pub.Publish(r.topic, "m", 2)
		pub.Publish(r.topic, "end", 2)
		for _, payload := range []string{"m", "end"} {
			p := sub.ReceiveMessage(r.topic, payload, qos)
			if r.isV5() {
				wantIDs(r, p, uint32(i+1))
			}
		}
	}
	sub.Unsubscribe(r.topic)
	sub.Subscribe(r.topic+"/end", 2)
	pub.Publish(r.topic, "m", 2)
	pub.Publish(r.topic+"/end", "end", 2)
	sub.ReceiveMessage(r.topic+"/end", "end", 2)
}

// Each message is delivered exactly once while the subscriber repeatedly resubscribes.
func nothingLostByReplacing(r *run) {
	const n = 200
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 1)
	again := make(chan struct{})
	go func() {
		defer close(again)
		for i := range n {
			if sub.Send(&mqtt.Subscribe{PacketID: uint16(10_000 + i), Filters: []mqtt.SubscribeFilter{filter(r.topic, 1)}}) != nil {
				return // the test's goroutine sees the broken connection
			}
		}
	}()
	for i := range n {
		pub.MustSend(pub.Message(r.topic, strconv.Itoa(i), 1))
	}
	next := 0
	for acks := 0; next < n || acks < n; {
		switch p := sub.Next().(type) {
		case *mqtt.Suback:
			acks++
		case *mqtt.Publish:
			if string(p.Payload) != strconv.Itoa(next) {
				r.Fatalf("received message %s, want %d", p.Payload, next)
			}
			next++
			sub.Acknowledge(p)
		}
	}
	<-again
}

// A SUBSCRIBE with three distinct filters, one of them listed twice, behaves like a sequence of
// separate SUBSCRIBEs.
func severalFilters(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	codes := sub.SubscribePacket(&mqtt.Subscribe{PacketID: 9, Filters: []mqtt.SubscribeFilter{
		filter(r.topic+"/a", 2), filter(r.topic+"/b", 0), filter(r.topic+"/a", 1), filter(r.topic+"/end", 2),
	}})
	if !slices.Equal(codes, []mqtt.ReasonCode{2, 0, 1, 2}) {
		r.Errorf("codes are %v", codes)
	}
	for _, name := range []string{"/a", "/b", "/end"} {
		pub.Publish(r.topic+name, "m", 1)
		sub.ReceiveMessage(r.topic+name, "m", map[string]byte{"/a": 1, "/b": 0, "/end": 1}[name])
	}
}

func codeForEachFilter(r *run) {
	c := r.connect("")
	failure := mqtt.UnspecifiedError
	if r.isV5() {
		failure = mqtt.TopicFilterInvalid
	}
	codes := c.SubscribePacket(&mqtt.Subscribe{PacketID: 9, Filters: []mqtt.SubscribeFilter{
		filter(r.topic, 2), filter("a#", 2), filter(r.topic+"/#", 0), filter("+a/b", 1), filter(r.topic+"/+", 1),
	}})
	if want := []mqtt.ReasonCode{2, failure, 0, failure, 1}; !slices.Equal(codes, want) {
		r.Errorf("codes are %v, want %v", codes, want)
	}
}

func lowerQoS(r *run) {
	pub := r.connect("pub")
	for granted := range byte(3) {
		sub := r.connect(fmt.Sprint("sub", granted))
		sub.Subscribe(r.topic, granted)
		for qos := range byte(3) {
			pub.Publish(r.topic, "m", qos)
			sub.ReceiveMessage(r.topic, "m", min(granted, qos))
		}
	}
}

// UNSUBSCRIBE removes only an identical filter, not one that is similar or matches the same topics.
func unsubscribeExactly(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic+"/a", 1)
	sub.Subscribe(r.topic+"/+", 1)
	sub.Unsubscribe(r.topic+"/A", r.topic+"/a/", r.topic+"/#", r.topic, r.topic+"/b", "+/a")
	sub.Unsubscribe(r.topic + "/+")
	pub.Publish(r.topic+"/b", "no longer", 1)
	pub.Publish(r.topic+"/a", "still", 1)
	sub.ReceiveMessage(r.topic+"/a", "still", 1)
	sub.Unsubscribe(r.topic + "/a")
	sub.Subscribe(r.topic+"/end", 1)
	pub.Publish(r.topic+"/a", "no longer", 1)
	pub.Publish(r.topic+"/end", "end", 1)
	sub.ReceiveMessage(r.topic+"/end", "end", 1)
}

func unsubscribeStops(r *run) {
	pub := r.connect("pub")
	for _, e := range []edit{clean, mqtttest.Persistent} {
		sub := r.connect("sub", e)
		sub.Subscribe(r.topic+"/end", 2)
		sub.Subscribe(r.topic, 2)
		sub.Unsubscribe(r.topic)
		for qos := range byte(3) {
			pub.Publish(r.topic, "m", qos)
			pub.Publish(r.topic+"/end", "end", qos)
			sub.ReceiveMessage(r.topic+"/end", "end", qos)
		}
	}
}

// A delivery that began before UNSUBSCRIBE is completed, including its redelivery on the session's
// next connection.
func unsubscribeCompletes(r *run) {
	for qos := byte(1); qos <= 2; qos++ {
		sub := r.connect("sub", mqtttest.Persistent)
		sub.Subscribe(r.topic, 2)
		r.connect("pub").Publish(r.topic, "m", qos)
		p := sub.ExpectMessage(r.topic, "m", qos)
		sub.Unsubscribe(r.topic)
		sub.Disconnect()
		sub = r.connect("sub", mqtttest.Persistent)
		if again := sub.ReceiveMessage(r.topic, "m", qos); again.PacketID != p.PacketID {
			r.Errorf("identifier changed from %d to %d on redelivery", p.PacketID, again.PacketID)
		}
		sub.Disconnect()
	}
}

func unsubscribeIsAnswered(r *run) {
	for _, e := range []edit{clean, mqtttest.Persistent} {
		c := r.connect("", e)
		c.Subscribe(r.topic, 1)
		c.LastID = 999
		c.Unsubscribe(r.topic)
	}
}

func unsubscribeUnknownFilter(r *run) {
	c := r.connect("")
	c.Unsubscribe(r.topic)
	c.Unsubscribe(r.topic+"/a", r.topic+"/#", "a#")
}

func unsubscribeSeveral(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	for _, name := range []string{"/a", "/b", "/c"} {
		sub.Subscribe(r.topic+name, 1)
	}
	sub.Unsubscribe(r.topic+"/a", r.topic+"/none", r.topic+"/b")
	for _, name := range []string{"/a", "/b", "/c"} {
		pub.Publish(r.topic+name, "m", 1)
	}
	sub.ReceiveMessage(r.topic+"/c", "m", 1)
}

func unsubackCodes(r *run) {
	c := r.connect("")
	c.Subscribe(r.topic+"/a", 1)
	c.Subscribe(r.topic+"/b", 2)
	codes := c.Unsubscribe(r.topic+"/a", r.topic+"/none", r.topic+"/b", r.topic+"/a")
	want := []mqtt.ReasonCode{mqtt.Success, mqtt.NoSubscriptionExisted, mqtt.Success, mqtt.NoSubscriptionExisted}
	if !slices.Equal(codes, want) {
		r.Errorf("codes are %v, want %v", codes, want)
	}
}

func pingIsAnswered(r *run) {
	c := r.connect("")
	for range 3 {
		c.Ping()
	}
}
