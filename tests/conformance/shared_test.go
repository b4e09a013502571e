package conformance

import (
	"fmt"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func sharedTests() []test {
	return []test{
		{"", "3.8.3-4", sharedNoLocal},
		{"", "4.8.2-1 4.8.2-2", sharedFilters},
		{"", "4.8.2-3", sharedQoS},
		{"", "4.8.2-4", sharedCompleted},
		{"", "4.8.2-5", sharedSessionEnds},
		{"", "4.8.2-6", sharedRefused},
	}
}

func sharedNoLocal(r *run) {
	r.expectEachDisconnects(mqtt.ProtocolError, packet(0x82, []byte{0, 1}, r.props(), str("$share/g/"+r.topic), []byte{0x04}))
}

func sharedFilters(r *run) {
	r.checkFilters(
		[]string{
			"$share", "$share/", "$share/g", "$share/g/", "$share//" + r.topic, "$share/g+/" + r.topic, "$share/g#/" + r.topic,
			"$share/+/" + r.topic, "$share/#", "$share/g/" + r.topic + "#",
		},
		[]string{
			"$share/g/" + r.topic, "$share/g/" + r.topic + "/#", "$share/g//" + r.topic, "$share/\u00e9 $/+/" + r.topic,
			// these filters are not shared subscriptions
			"$shared/g/" + r.topic, "$SHARE/g/" + r.topic,
		},
	)
}

func sharedQoS(r *run) {
	const n = 9
	pub := r.connect("pub")
	for granted := range byte(3) {
		sub := r.connect("sub")
		sub.Subscribe(fmt.Sprint("$share/g", granted, "/", r.topic), granted)
		for i := range n {
			pub.Publish(r.topic, strconv.Itoa(i), byte(i%3))
			sub.ReceiveMessage(r.topic, strconv.Itoa(i), min(granted, byte(i%3)))
		}
	}
}

// startUnackedShare creates a shared subscription group with two members, and returns the second
// member. The first member receives a QoS 2 message and leaves without acknowledging it. The second
// joins before the first leaves.
func (r *run) startUnackedShare(leaves func(first *client)) (second *client) {
	r.Helper()
	filter := "$share/g/" + r.topic
	first := r.connect("first", mqtttest.Persistent)
	first.Subscribe(filter, 2)
	r.connect("pub").Publish(r.topic, "m", 2)
	first.ExpectMessage(r.topic, "m", 2)
	second = r.connect("second")
	second.Subscribe(filter, 2)
	leaves(first)
	return second
}

// expectOnlyNew checks that the member receives newly published messages and nothing before them.
func (r *run) expectOnlyNew(member *client) {
	r.Helper()
	for qos := byte(1); qos <= 2; qos++ {
		r.connect("pub").Publish(r.topic, "end", qos)
		member.ReceiveMessage(r.topic, "end", qos)
	}
}

func sharedCompleted(r *run) {
	second := r.startUnackedShare((*client).Disconnect)
	r.expectOnlyNew(second)
	first := r.connect("first", mqtttest.Persistent)
	if p := first.ReceiveMessage(r.topic, "m", 2); !p.Dup {
		r.Error("DUP is not set on the redelivery")
	}
	second.Ping()
}

func sharedSessionEnds(r *run) {
	second := r.startUnackedShare(func(first *client) {
		first.MustSend(&mqtt.Disconnect{HasSessionExpiry: true})
		first.ReadToEnd()
	})
	r.expectOnlyNew(second)
	if _, a := r.connack("first", mqtttest.Persistent); a.SessionPresent {
		r.Error("the session did not end")
	}
	r.expectOnlyNew(second)
}

// The member that refused the message leaves, so a redelivery could only go to the other member.
func sharedRefused(r *run) {
	for qos, typ := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		filter := "$share/g/" + r.topic
		first := r.connect("first")
		first.Subscribe(filter, 2)
		r.connect("pub").Publish(r.topic, "m", qos)
		p := first.ExpectMessage(r.topic, "m", qos)
		second := r.connect("second")
		second.Subscribe(filter, 2)
		first.MustSend(&mqtt.Ack{Type: typ, PacketID: p.PacketID, Code: mqtt.UnspecifiedError})
		first.Ping()
		first.Disconnect()
		r.expectOnlyNew(second)
		second.Disconnect()
	}
}
