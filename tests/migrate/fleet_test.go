package migrate_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// fleet is a set of offline devices and retained messages. Every device has its own topic, and all
// of them share another one. A device has missed only the broadcasts after it subscribed.
type fleet struct {
	first             string // the first-level topic
	devices, retained int
}

const broadcasts = 4

func newFleet(devices, retained int) fleet { return fleet{"move" + rand.Text()[:8], devices, retained} }

func (f fleet) id(i int) string    { return fmt.Sprint("device-", i) }
func (f fleet) own(i int) string   { return fmt.Sprint(f.first, "/cmd/", i) }
func (f fleet) state(i int) string { return fmt.Sprint(f.first, "/state/", i) }

// broadcast is large enough to be stored once for all devices.
func (f fleet) broadcast(n int) string { return fmt.Sprint(n, strings.Repeat(".", 500)) }

// version makes every second device use MQTT 3.1.1.
func version(i int) []mqtttest.Option { return []mqtttest.Option{mqtttest.V311}[:i%2] }

func (f fleet) populate(t *testing.T, addr string) {
	pub := publisher(t, addr)
	for i := range f.retained {
		pub.PublishRetained(f.state(i), fmt.Sprint("state ", i), byte(i%3))
	}
	for wave := range broadcasts {
		for i := wave; i < f.devices; i += broadcasts {
			c := connect(t, addr, f.id(i), append(version(i), mqtttest.Persistent)...)
			c.Subscribe(f.own(i), 2)
			c.Subscribe(f.first+"/all", 2)
			c.Disconnect()
			_ = c.Close()
			for n := range 4 {
				pub.Publish(f.own(i), fmt.Sprint(i, ".", n), byte(1+n%2))
			}
		}
		pub.Publish(f.first+"/all", f.broadcast(wave), byte(1+wave%2))
	}
	pub.Disconnect()
}

func (f fleet) verify(t *testing.T, addrs ...string) {
	pub := publisher(t, addrs[0])
	for i := range f.devices {
		want := map[string][]string{}
		for n := range 4 {
			want[f.own(i)] = append(want[f.own(i)], fmt.Sprint(1+n%2, " ", i, ".", n))
		}
		for wave := i % broadcasts; wave < broadcasts; wave++ {
			want[f.first+"/all"] = append(want[f.first+"/all"], fmt.Sprint(1+wave%2, " ", f.broadcast(wave)))
		}
		c := resume(t, addrs[i%len(addrs)], f.id(i), version(i)...)
		for range 4 + broadcasts - i%broadcasts {
			p := c.Receive()
			next := want[string(p.Topic)]
			if got := fmt.Sprint(p.QoS, " ", string(p.Payload)); len(next) == 0 || got != next[0] || p.Dup || p.Retain {
				t.Fatalf("%s received %.20q on %s (DUP %v, RETAIN %v), want %.20q", f.id(i), got, p.Topic, p.Dup, p.Retain, next)
			}
			want[string(p.Topic)] = next[1:]
		}
		finish(c, pub, f.own(i))
	}
	c := connect(t, addrs[len(addrs)-1], "dashboard")
	c.Subscribe(f.first+"/state/#", 1)
	seen := make([]bool, f.retained)
	for range f.retained {
		p, i := c.Receive(), 0
		_, err := fmt.Sscanf(string(p.Payload), "state %d", &i)
		if err != nil || seen[i] || string(p.Topic) != f.state(i) || !p.Retain || int(p.QoS) != min(i%3, 1) {
			t.Fatalf("unexpected retained message %+v", p)
		}
		seen[i] = true
	}
	finish(c, pub, f.state(0))
	pub.Disconnect()
}

// leaveUnfinished leaves sessions in every state of the QoS 1 and 2 exchanges, and returns the
// packet IDs that the broker has used.
func (f fleet) leaveUnfinished(t *testing.T, addr string) (ids []uint16) {
	c := connect(t, addr, "unfinished", mqtttest.Persistent)
	c.Subscribe(f.first+"/x/#", 2, func(s *mqtt.Subscribe) {
		s.SubscriptionID, s.Filters[0].NoLocal, s.Filters[0].RetainAsPublished = 7, true, true
	})
	pub := connect(t, addr, "sender", mqtttest.Persistent)
	for i, payload := range []string{"released", "sent 1", "sent 2"} {
		pub.Publish(f.first+"/x/a", payload, byte(2-i%2))
		ids = append(ids, c.ExpectMessage(f.first+"/x/a", payload, byte(2-i%2)).PacketID)
	}
	c.SendAck(mqtt.PUBREC, ids[0])
	c.ExpectAck(mqtt.PUBREL, ids[0])
	c.Disconnect()
	p := pub.Message(f.first+"/x/a", "properties", 1)
	p.Retain, p.HasMessageExpiry, p.MessageExpiry, p.ContentType, p.CorrelationData = true, true, 3000, []byte("text/plain"), []byte{0, 255}
	p.User = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("2")}, {Key: []byte("k"), Value: []byte("1")}}
	pub.PublishPacket(p)
	pub.MustSend(f.unreleased())
	pub.ExpectAck(mqtt.PUBREC, 99)
	pub.Disconnect()
	return ids
}

func (f fleet) unreleased() *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(f.first + "/x/a"), Payload: []byte("unreleased"), QoS: 2, PacketID: 99}
}

// How often a QoS 2 message arrives whose publisher resends it after an import.
const fromStopped, fromRunning = 1, 2

func (f fleet) verifyUnfinished(t *testing.T, ids []uint16, copies int, addrs ...string) {
	pub, again := resume(t, addrs[0], "sender"), f.unreleased()
	again.Dup = true
	pub.PublishPacket(again)
	c := resume(t, addrs[len(addrs)-1], "unfinished")
	c.ExpectAck(mqtt.PUBREL, ids[0])
	c.SendAck(mqtt.PUBCOMP, ids[0])
	for i, payload := range []string{"sent 1", "sent 2"} {
		if p := c.ReceiveMessage(f.first+"/x/a", payload, byte(1+i)); p.PacketID != ids[1+i] || !p.Dup ||
			!slices.Equal(p.SubscriptionIDs, []uint32{7}) {
			t.Fatalf("resent as %+v, want packet ID %d", p, ids[1+i])
		}
	}
	p := c.ReceiveMessage(f.first+"/x/a", "properties", 1)
	if got := fmt.Sprintf("%v %v %s %v %s", p.Retain, p.SubscriptionIDs, p.ContentType, p.CorrelationData, p.User); got !=
		"true [7] text/plain [0 255] [{k 2} {k 1}]" || p.MessageExpiry == 0 || p.MessageExpiry > 3001 {
		t.Fatalf("received %s with the expiry interval %d", got, p.MessageExpiry)
	}
	for range copies {
		c.ReceiveMessage(f.first+"/x/a", "unreleased", 2)
	}
	c.Publish(f.first+"/x/a", "No Local hides this", 1)
	finish(c, pub, f.first+"/x/a")
	pub.Disconnect()
}
