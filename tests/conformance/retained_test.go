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

func retainedTests() []test {
	return []test{
		{"3.1.2-7", "", retainedOutlivesSession},
		{"3.3.1-5 3.3.1-6 3.3.1-8", "3.3.1-9", retainedForNewSubscription},
		{"3.3.1-5", "3.3.1-5", retainedIsReplaced},
		{"3.3.1-7", "", retainedAtQoS0},
		{"3.3.1-9", "3.3.1-12", retainClearedWhenForwarded},
		{"", "3.3.1-13", retainAsPublished},
		{"3.3.1-10 3.3.1-11", "3.3.1-6 3.3.1-7", retainedIsRemoved},
		{"3.3.1-12", "3.3.1-8", notRetained},
		{"", "3.3.1-10", retainHandling1},
		{"", "3.3.1-11", retainHandling2},
		{"3.8.4-3", "3.8.4-4", retainedSentAgain},
		{"", "3.3.2-5 3.3.2-6", retainedExpires},
		{"", "3.3.4-3 3.3.2-4 3.3.2-15 3.3.2-16 3.3.2-17 3.3.2-18 3.3.2-20", retainedProperties},
		{"", "3.1.2-24 3.1.2-25", retainedTooLarge},
		{"", "3.3.4-9 4.9.0-2", retainedInWindow},
		{"3.3.1-1 4.4.0-1", "3.3.1-1 4.4.0-1", retainedRedelivered},
	}
}

// retain publishes a retained message, or removes the retained message if the payload is empty. It
// returns once the broker has applied the change. QoS 0 has no acknowledgment, so in that case it
// waits until a subscriber sees the message.
func (c *client) retain(name, payload string, qos byte) {
	c.r.Helper()
	p := c.Message(name, payload, qos)
	p.Retain = true
	if qos > 0 {
		c.PublishPacket(p)
		return
	}
	seen := c.r.connect("seen")
	seen.Subscribe(name, 0)
	c.PublishPacket(p)
	for {
		if got := mqtttest.Expect[mqtt.Publish](seen); !got.Retain && string(got.Payload) == payload {
			break
		}
	}
	seen.Disconnect()
}

// retainHandling sets the Retain Handling option of a subscription. Versions before MQTT 5 always
// behave as if it were 0.
func retainHandling(how byte) func(p *mqtt.Subscribe) {
	return func(p *mqtt.Subscribe) { p.Filters[0].RetainHandling = how }
}

// receiveRetained is like ReceiveMessage, but requires the RETAIN flag that marks a message sent
// for a new subscription.
func (c *client) receiveRetained(name, payload string, qos byte) {
	c.r.Helper()
	if p := c.ReceiveMessage(name, payload, qos); !p.Retain {
		c.r.Errorf("message %q on %q has RETAIN 0", payload, name)
	}
}

// expectNoRetained checks that no retained message is pending for c, by verifying that the retained
// message of a new subscription arrives first.
func (r *run) expectNoRetained(c *client) {
	r.Helper()
	mark := r.topic + "-mark"
	r.connect("mark").retain(mark, "mark", 1)
	c.Subscribe(mark, 1)
	c.receiveRetained(mark, "mark", 1)
	c.Unsubscribe(mark)
}

func retainedOutlivesSession(r *run) {
	for _, e := range []edit{clean, mqtttest.Persistent} {
		pub := r.connect("pub", e)
		pub.retain(r.topic, "m", 1)
		pub.Disconnect()
		r.connect("pub", clean).Disconnect()
		sub := r.connect("sub")
		sub.Subscribe(r.topic, 1)
		sub.receiveRetained(r.topic, "m", 1)
	}
}

// A new subscription, with or without wildcards, receives the retained message of each matching
// topic at the lower of the two QoS levels.
func retainedForNewSubscription(r *run) {
	pub := r.connect("pub")
	for qos := range byte(3) {
		pub.retain(fmt.Sprint(r.topic, "/", qos), fmt.Sprint("old ", qos), 1)
		pub.retain(fmt.Sprint(r.topic, "/", qos), fmt.Sprint(qos), qos)
	}
	pub.retain(r.topic+"/other/x", "no", 1)
	for granted := range byte(3) {
		sub := r.connect("sub")
		sub.Subscribe(r.topic+"/+", granted)
		want := map[string]byte{}
		for qos := range byte(3) {
			want[fmt.Sprint(r.topic, "/", qos, " ", qos)] = min(granted, qos)
		}
		got := map[string]byte{}
		for range want {
			p := mqtttest.Expect[mqtt.Publish](sub)
			if !p.Retain {
				r.Errorf("message on %q has RETAIN 0", p.Topic)
			}
			got[fmt.Sprintf("%s %s", p.Topic, p.Payload)] = p.QoS
			sub.Acknowledge(p)
		}
		if !reflect.DeepEqual(got, want) {
			r.Errorf("granted %d: read %v, want %v", granted, got, want)
		}
		r.expectNoRetained(sub)
		sub.Subscribe(r.topic+"/1", granted)
		sub.receiveRetained(r.topic+"/1", "1", min(granted, 1))
	}
}

func retainedIsReplaced(r *run) {
	pub := r.connect("pub")
	for i := range 5 {
		qos := byte(i % 3)
		pub.retain(r.topic, fmt.Sprint(i), qos)
		sub := r.connect("sub")
		sub.Subscribe(r.topic, 2)
		sub.receiveRetained(r.topic, fmt.Sprint(i), qos)
		r.expectNoRetained(sub)
	}
}

// A retained QoS 0 message discards the previously retained one. The specification says that the
// server SHOULD store the new message, and this broker does.
func retainedAtQoS0(r *run) {
	pub := r.connect("pub")
	pub.retain(r.topic, "before", 2)
	pub.retain(r.topic, "after", 0)
	sub := r.connect("sub")
	sub.Subscribe(r.topic, 2)
	sub.receiveRetained(r.topic, "after", 0)
	r.expectNoRetained(sub)
}

func retainClearedWhenForwarded(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	for qos := range byte(3) {
		pub.retain(r.topic, "m", qos)
		if p := sub.ReceiveMessage(r.topic, "m", qos); p.Retain {
			r.Errorf("QoS %d: RETAIN is set", qos)
		}
	}
}

func retainAsPublished(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2, func(p *mqtt.Subscribe) { p.Filters[0].RetainAsPublished = true })
	for qos := range byte(3) {
		pub.retain(r.topic, "retained", qos)
		if p := sub.ReceiveMessage(r.topic, "retained", qos); !p.Retain {
			r.Errorf("QoS %d: RETAIN is cleared", qos)
		}
		pub.Publish(r.topic, "not", qos)
		if p := sub.ReceiveMessage(r.topic, "not", qos); p.Retain {
			r.Errorf("QoS %d: RETAIN is set", qos)
		}
	}
}

// Existing subscribers receive the empty message. It is not retained, and it removes the previously
// retained message.
func retainedIsRemoved(r *run) {
	live, pub := r.connect("live"), r.connect("pub")
	live.Subscribe(r.topic, 2)
	for qos := range byte(3) {
		pub.retain(r.topic, "m", 2)
		live.ReceiveMessage(r.topic, "m", 2)
		pub.retain(r.topic, "", qos)
		live.ReceiveMessage(r.topic, "", qos)
		sub := r.connect("sub")
		sub.Subscribe(r.topic, 2)
		r.expectNoRetained(sub)
	}
}

func notRetained(r *run) {
	pub := r.connect("pub")
	pub.Publish(r.topic+"/none", "m", 1)
	pub.retain(r.topic+"/some", "first", 1)
	for qos := range byte(3) {
		pub.Publish(r.topic+"/some", "m", qos)
		pub.Publish(r.topic+"/some", "", qos)
	}
	sub := r.connect("sub")
	sub.Subscribe(r.topic+"/#", 2)
	sub.receiveRetained(r.topic+"/some", "first", 1)
	r.expectNoRetained(sub)
}

func retainHandling1(r *run) {
	r.connect("pub").retain(r.topic, "m", 1)
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 1, retainHandling(1))
	sub.receiveRetained(r.topic, "m", 1)
	sub.Subscribe(r.topic, 1, retainHandling(1))
	r.expectNoRetained(sub)
	sub.Disconnect()
	sub = r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 1, retainHandling(1))
	r.expectNoRetained(sub)
	sub.Unsubscribe(r.topic)
	sub.Subscribe(r.topic, 1, retainHandling(1))
	sub.receiveRetained(r.topic, "m", 1)
}

func retainHandling2(r *run) {
	r.connect("pub").retain(r.topic, "m", 1)
	sub := r.connect("sub")
	sub.Subscribe(r.topic, 1, retainHandling(2))
	r.expectNoRetained(sub)
	sub.Subscribe(r.topic, 1, retainHandling(2))
	r.expectNoRetained(sub)
}

// Every SUBSCRIBE resends the retained message, and no message published in between is lost.
func retainedSentAgain(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	pub.retain(r.topic, "retained", 1)
	const n = 20
	for i := range n {
		sub.Subscribe(r.topic, 1)
		pub.Publish(r.topic, fmt.Sprint(i), 1)
		got := map[string]bool{}
		for range 2 {
			p := mqtttest.Expect[mqtt.Publish](sub)
			got[fmt.Sprintf("%s %t", p.Payload, p.Retain)] = true
			sub.Acknowledge(p)
		}
		if !got["retained true"] || !got[fmt.Sprint(i, " false")] {
			r.Fatalf("read %v, want the retained message and number %d", got, i)
		}
	}
}

func retainedExpires(r *run) {
	pub := r.connect("pub")
	for name, seconds := range map[string]uint32{"/short": 1, "/long": 100} {
		p := expiring(pub.Message(r.topic+name, "m", 1), seconds)
		p.Retain = true
		pub.PublishPacket(p)
	}
	testutil.WaitUntil(time.Now().Add(1200 * time.Millisecond))
	sub := r.connect("sub")
	sub.Subscribe(r.topic+"/#", 1)
	if p := sub.ReceiveMessage(r.topic+"/long", "m", 1); !p.HasMessageExpiry || p.MessageExpiry > 99 ||
		p.MessageExpiry < 99-uint32(testutil.Timeout/time.Second) {
		r.Errorf("remaining expiry after more than a second is %d s", p.MessageExpiry)
	}
	r.expectNoRetained(sub)
}

func retainedProperties(r *run) {
	pub := r.connect("pub")
	want := mqtt.Publish{
		HasPayloadFormat: true, PayloadFormat: 1, ContentType: []byte("c"), ResponseTopic: []byte("r"),
		CorrelationData: []byte{0, 1}, User: user("b", "2", "a", "1", "b", "2"),
	}
	for qos := range byte(3) {
		p := want
		p.Topic, p.Payload, p.QoS, p.Retain = []byte(r.topic), []byte("m"), qos, true
		if qos > 0 {
			p.PacketID = pub.NextID()
		}
		pub.PublishPacket(&p)
		pub.Publish(r.topic+"-after", "", 1)
		sub := r.connect("sub")
		sub.Subscribe(r.topic, 2, subscriptionID(7))
		got := sub.ReceiveMessage(r.topic, "m", qos)
		wantIDs(r, got, 7)
		got = &mqtt.Publish{
			HasPayloadFormat: got.HasPayloadFormat, PayloadFormat: got.PayloadFormat, ContentType: got.ContentType,
			ResponseTopic: got.ResponseTopic, CorrelationData: got.CorrelationData, User: got.User,
		}
		if !reflect.DeepEqual(*got, want) {
			r.Errorf("QoS %d: read %+v, want %+v", qos, *got, want)
		}
	}
}

func retainedTooLarge(r *run) {
	pub := r.connect("pub")
	pub.retain(r.topic+"/a", strings.Repeat("x", 100), 1)
	pub.retain(r.topic+"/b", "small", 1)
	sub := r.connect("sub", packetSize(100), receiveMaximum(1))
	sub.Subscribe(r.topic+"/#", 1)
	sub.receiveRetained(r.topic+"/b", "small", 1)
	r.expectNoRetained(sub)
}

// With a Receive Maximum of 1, retained messages arrive one at a time, and each arrives only once.
func retainedInWindow(r *run) {
	const n = 12
	pub := r.connect("pub")
	for i := range n {
		pub.retain(fmt.Sprint(r.topic, "/", i), "m", byte(1+i%2))
	}
	sub := r.connect("sub", receiveMaximum(1))
	sub.Subscribe(r.topic+"/#", 2)
	got := map[string]bool{}
	for range n {
		p := mqtttest.Expect[mqtt.Publish](sub)
		sub.Ping()
		got[string(p.Topic)] = true
		if !p.Retain {
			r.Errorf("message on %q has RETAIN 0", p.Topic)
		}
		sub.Acknowledge(p)
	}
	if len(got) != n {
		r.Errorf("received %d of %d messages: %v", len(got), n, got)
	}
	r.expectNoRetained(sub)
}

// An unacknowledged retained message is redelivered when the session resumes, like any other
// message.
func retainedRedelivered(r *run) {
	pub := r.connect("other")
	for qos := byte(1); qos <= 2; qos++ {
		pub.retain(r.topic, "m", qos)
		name := fmt.Sprint("sub", qos)
		sub := r.connect(name, mqtttest.Persistent)
		sub.Subscribe(r.topic, 2)
		id := sub.ExpectMessage(r.topic, "m", qos).PacketID
		sub.Disconnect()
		sub = r.connect(name, mqtttest.Persistent)
		if p := sub.ReceiveMessage(r.topic, "m", qos); !p.Dup || p.PacketID != id {
			r.Errorf("QoS %d: identifier %d, DUP %t, want %d with DUP", qos, p.PacketID, p.Dup, id)
		}
		r.expectNothingPending(sub)
	}
}
