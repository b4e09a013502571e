package conformance

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func orderTests() []test {
	return []test{
		{"4.6.0-1", "", orderOfRedeliveries},
		{"4.6.0-2 4.6.0-3", "", orderOfAcknowledgments},
		{"4.6.0-4", "", orderOfPubrels},
		{"4.6.0-5 4.6.0-6", "4.6.0-5 4.6.0-6", orderOfMessages},
	}
}

// readNumbers reads n messages, and returns their numeric payloads grouped by QoS along with the
// packets.
func readNumbers(sub *client, n int, dup bool) (by [3][]int, got []*mqtt.Publish) {
	sub.r.Helper()
	for range n {
		p := mqtttest.Expect[mqtt.Publish](sub)
		if p.Dup != dup {
			sub.r.Errorf("message %s has DUP %t", p.Payload, p.Dup)
		}
		i, _ := strconv.Atoi(string(p.Payload))
		by[p.QoS] = append(by[p.QoS], i)
		got = append(got, p)
	}
	return by, got
}

func orderOfRedeliveries(r *run) {
	const n = 16
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 2)
	pub := r.connect("pub")
	for i := range n {
		pub.Publish(r.topic, strconv.Itoa(i), byte(1+i%2))
	}
	first, _ := readNumbers(sub, n, false)
	sub.Disconnect()
	sub = r.connect("sub", mqtttest.Persistent)
	again, _ := readNumbers(sub, n, true)
	for qos := range first {
		if !slices.Equal(first[qos], again[qos]) || !slices.IsSorted(first[qos]) {
			r.Errorf("QoS %d: first %v, then %v", qos, first[qos], again[qos])
		}
	}
}

// All publishes are sent before the first acknowledgment is read.
func orderOfAcknowledgments(r *run) {
	const n = 50
	c := r.connect("", mqtttest.Persistent)
	for i := range n {
		c.MustSend(c.Message(r.topic, "m", byte(1+i%2)))
	}
	by := map[mqtt.Type][]uint16{}
	for range n {
		a := mqtttest.Expect[mqtt.Ack](c)
		by[a.Type] = append(by[a.Type], a.PacketID)
	}
	for typ, ids := range by {
		if len(ids) != n/2 || !slices.IsSorted(ids) {
			r.Errorf("%s packets have identifiers %v, want all of them in order", typ, ids)
		}
	}
}

// The client sends its PUBRECs in a shuffled order, which the PUBRELs must follow. The test covers
// both clean and persistent sessions.
func orderOfPubrels(r *run) {
	const n = 20
	for _, e := range []edit{clean, mqtttest.Persistent} {
		sub, pub := r.connect("sub", e), r.connect("pub")
		sub.Subscribe(r.topic, 2)
		for i := range n {
			pub.Publish(r.topic, strconv.Itoa(i), 2)
		}
		_, got := readNumbers(sub, n, false)
		slices.Reverse(got)
		got[3], got[n-4] = got[n-4], got[3]
		for _, p := range got {
			sub.SendAck(mqtt.PUBREC, p.PacketID)
		}
		for _, p := range got {
			sub.ExpectAck(mqtt.PUBREL, p.PacketID)
		}
	}
}

// Two clients publish to two topics at every QoS without waiting for acknowledgments. One
// subscriber is online, and the other reconnects afterward.
func orderOfMessages(r *run) {
	const n = 60
	live, late := r.connect("live"), r.connect("late", mqtttest.Persistent)
	live.Subscribe(r.topic+"/#", 2)
	late.Subscribe(r.topic+"/#", 2)
	late.Disconnect()
	pubs := []*client{r.connect("pub0"), r.connect("pub1")}
	for i := range n {
		for c, pub := range pubs {
			pub.MustSend(pub.Message(fmt.Sprint(r.topic, "/", i%2), fmt.Sprint(c, " ", i), byte(i/2%3)))
		}
	}
	for _, pub := range pubs {
		for range n { // PUBACK, or PUBREC and PUBCOMP
			if a := mqtttest.Expect[mqtt.Ack](pub); a.Type == mqtt.PUBREC {
				pub.SendAck(mqtt.PUBREL, a.PacketID)
			}
		}
	}
	check := func(sub *client, n int) {
		r.Helper()
		last := map[string]int{}
		for n > 0 {
			in := sub.Next()
			if a, ok := in.(*mqtt.Ack); ok {
				sub.SendAck(mqtt.PUBCOMP, a.PacketID)
				continue
			}
			p := in.(*mqtt.Publish)
			n--
			var c, i int
			_, _ = fmt.Sscan(string(p.Payload), &c, &i)
			of := fmt.Sprint(c, " ", string(p.Topic), " ", p.QoS)
			if at, before := last[of]; before && i <= at {
				r.Errorf("client, topic and QoS %s: %d arrived after %d", of, i, at)
			}
			last[of] = i
			switch p.QoS {
			case 1:
				sub.SendAck(mqtt.PUBACK, p.PacketID)
			case 2:
				sub.SendAck(mqtt.PUBREC, p.PacketID)
			}
		}
	}
	check(live, 2*n)
	late = r.connect("late", mqtttest.Persistent)
	check(late, 2*n*2/3)
}
