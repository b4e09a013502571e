package conformance

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func userProperty(key, value string) []mqtt.UserProperty {
	return []mqtt.UserProperty{{Key: []byte(key), Value: []byte(value)}}
}

func pubackPropertiesFit(r *run) { r.checkPositionFits(1, mqtt.PUBACK) }

func pubrecPropertiesFit(r *run) { r.checkPositionFits(2, mqtt.PUBREC) }

// checkPositionFits asks for the position of a message, which the broker reports in the user
// properties of the acknowledgment. It then asks again with a limit that is one byte too small. The
// second position cannot be shorter, because it is later in the same queue.
func (r *run) checkPositionFits(qos byte, typ mqtt.Type) {
	publish := func(name string, limit int) *mqtt.Ack {
		c := r.connect(name, packetSize(uint32(limit)), func(p *mqtt.Connect) { p.User = userProperty("rocketmqtt-place", "1") })
		p := c.Message(r.topic, "m", qos)
		c.MustSend(p)
		return c.ExpectAck(typ, p.PacketID)
	}
	full := publish("large", 1000)
	if len(full.User) == 0 {
		r.Fatalf("%s has no user properties although they fit: %+v", typ, full)
	}
	limit := len(full.Append(nil, r.v)) - 1
	if a := publish("small", limit); a.Code != full.Code || len(a.User) != 0 {
		r.Errorf("with a Maximum Packet Size of %d, %s is %+v", limit, typ, a)
	}
}

// A request for past messages at QoS 0 is refused with a reason string.
func subackReasonFits(r *run) {
	if full, short := r.subacksAtLimit(0, mqtt.ImplementationSpecific); full.Reason == "" || short.Reason != "" {
		r.Errorf("the reason string is %q if it fits, and %q if it does not", full.Reason, short.Reason)
	}
}

// SUBACK repeats the user property that requests past messages.
func subackPropertiesFit(r *run) {
	if full, short := r.subacksAtLimit(1, 1); len(full.User) == 0 || len(short.User) != 0 {
		r.Errorf("the user properties are %q if they fit, and %q if they do not", full.User, short.User)
	}
}

// subacksAtLimit subscribes with a request for past messages. It returns the SUBACK for a client
// that has exactly enough room for it, and the SUBACK for a client that has one byte less.
func (r *run) subacksAtLimit(qos byte, want mqtt.ReasonCode) (full, short *mqtt.Suback) {
	subscribe := func(limit int) *mqtt.Suback {
		c := r.connect(fmt.Sprint(limit), packetSize(uint32(limit)))
		p := mqtttest.Subscription(1, qos, r.topic)
		p.User = userProperty("rocketmqtt-from", "beginning")
		c.MustSend(p)
		a := mqtttest.Expect[mqtt.Suback](c)
		if len(a.Codes) != 1 || a.Codes[0] != want || len(a.Append(nil, r.v)) > limit {
			r.Fatalf("with a Maximum Packet Size of %d, SUBACK is %+v", limit, a)
		}
		return a
	}
	size := len(subscribe(1000).Append(nil, r.v))
	return subscribe(size), subscribe(size - 1)
}
