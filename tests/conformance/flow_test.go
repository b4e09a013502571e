package conformance

import (
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func flowTests() []test {
	return []test{
		{"", "3.3.4-7", receiveMaximumExceeded},
		{"", "3.3.4-9 4.9.0-1 4.9.0-2", receiveMaximumHonored},
		{"", "3.3.4-10 4.9.0-3", otherPacketsNotBlocked},
		{"", "3.4.2-1 3.5.2-1 3.6.2-1 3.7.2-1", acknowledgmentCodes},
		{"", "3.4.2-2 3.5.2-2 3.6.2-2 3.7.2-2", acknowledgmentsFit},
		{"", "3.4.2-3", pubackPropertiesFit},
		{"", "3.5.2-3", pubrecPropertiesFit},
		{"", "3.9.2-1", subackReasonFits},
		{"", "3.9.2-2", subackPropertiesFit},
	}
}

func receiveMaximumExceeded(r *run) {
	c, a := r.connack("")
	if a.ReceiveMaximum == nil {
		r.Fatal("CONNACK has no Receive Maximum")
	}
	burst := make([]wire.Packet, *a.ReceiveMaximum)
	for i := range burst {
		burst[i] = c.Message(r.topic, "", 2)
	}
	c.MustSend(burst...)
	for id := range *a.ReceiveMaximum {
		c.ExpectAck(mqtt.PUBREC, id+1)
	}
	c.Ping()
	c.MustSend(c.Message(r.topic, "", 2))
	c.expectDisconnect(mqtt.ReceiveMaximumExceeded)
}

// fillWindow publishes more messages than fit in a subscriber's receive window, and returns the
// ones that were delivered.
func (r *run) fillWindow(sub *client, size int) []*mqtt.Publish {
	r.Helper()
	pub := r.connect("pub")
	for i := range size + 4 {
		pub.Publish(r.topic, strconv.Itoa(i), byte(1+i%2))
	}
	var got []*mqtt.Publish
	for range size {
		got = append(got, mqtttest.Expect[mqtt.Publish](sub))
	}
	return got
}

// When the window is full, the next message is sent only after a PUBACK, a PUBCOMP, or a PUBREC
// with an error code. QoS 0 messages are sent at any time.
func receiveMaximumHonored(r *run) {
	for _, size := range []int{1, 2, 5} {
		sub := r.connect("sub", receiveMaximum(uint16(size)))
		sub.Subscribe(r.topic, 2)
		open := r.fillWindow(sub, size)
		for range 4 {
			r.connect("pub").Publish(r.topic, "0", 0)
			sub.ExpectMessage(r.topic, "0", 0) // no other message may precede it
			p := open[0]
			open = open[1:]
			switch p.QoS {
			case 1:
				sub.SendAck(mqtt.PUBACK, p.PacketID)
			case 2:
				sub.SendAck(mqtt.PUBREC, p.PacketID)
				sub.ExpectAck(mqtt.PUBREL, p.PacketID)
				sub.Ping()
				sub.SendAck(mqtt.PUBCOMP, p.PacketID)
			}
			open = append(open, mqtttest.Expect[mqtt.Publish](sub))
		}
	}
}

func otherPacketsNotBlocked(r *run) {
	sub := r.connect("sub", receiveMaximum(1))
	sub.Subscribe(r.topic, 2)
	r.fillWindow(sub, 1)
	sub.Ping()
	sub.Subscribe(r.topic+"/other", 1)
	sub.Unsubscribe(r.topic + "/other")
	for qos := range byte(3) {
		sub.Publish(r.topic+"/out", "m", qos)
	}
}

// refusals makes the broker send each type of acknowledgment with an error code. The decoder
// rejects any code that is not in the specification's tables.
func (r *run) refusals(c *client) map[mqtt.Type]*mqtt.Ack {
	r.Helper()
	all := map[mqtt.Type]*mqtt.Ack{}
	for qos, typ := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		p := c.Message("$SYS/"+r.topic, "m", qos)
		c.MustSend(p)
		all[typ] = c.ExpectAck(typ, p.PacketID)
	}
	c.SendAck(mqtt.PUBREC, 77)
	all[mqtt.PUBREL] = c.ExpectAck(mqtt.PUBREL, 77)
	refused := all[mqtt.PUBREC].PacketID
	c.SendAck(mqtt.PUBREL, refused)
	all[mqtt.PUBCOMP] = c.ExpectAck(mqtt.PUBCOMP, refused)
	for typ, a := range all {
		if a.Code < mqtt.UnspecifiedError {
			r.Errorf("%s has reason code %s, want an error code", typ, a.Code)
		}
	}
	return all
}

func acknowledgmentCodes(r *run) {
	c := r.connect("")
	r.refusals(c)
	c.Subscribe(r.topic, 2)
	c.Publish(r.topic+"/x", "m", 1)
	c.Publish(r.topic+"/x", "m", 2)
	r.connect("pub").Publish(r.topic, "m", 2)
	c.ReceiveMessage(r.topic, "m", 2)
}

// Acknowledgments include a reason string, unless it would exceed the client's Maximum Packet Size.
func acknowledgmentsFit(r *run) {
	for typ, a := range r.refusals(r.connect("small", packetSize(32))) {
		if a.Reason != "" || len(a.User) != 0 {
			r.Errorf("%s has the reason %q", typ, a.Reason)
		}
	}
	for typ, a := range r.refusals(r.connect("large")) {
		if a.Reason == "" {
			r.Errorf("%s has no reason string", typ)
		}
	}
}
