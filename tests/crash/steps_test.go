package crash

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// step is a point in a QoS handshake at which the broker is killed. The message has packet ID 1 and
// the payload "one".
type step struct {
	name   string
	before func(*stepClient) // the handshake up to the kill
	after  func(*stepClient) // the rest of the handshake
}

// fromPublisher returns the steps of the handshake between a publisher and the broker.
func fromPublisher() []step {
	return []step{
		{
			"PUBLISH 1", func(k *stepClient) { k.publish(1, 1, false, "one") },
			func(k *stepClient) { k.publish(1, 1, true, "one"); k.want(mqtt.PUBACK, 1) },
		},
		{"PUBACK", func(k *stepClient) { k.publish(1, 1, false, "one"); k.want(mqtt.PUBACK, 1) }, func(*stepClient) {}},
		{
			"PUBLISH 2", func(k *stepClient) { k.publish(2, 1, false, "one") },
			func(k *stepClient) { k.publish(2, 1, true, "one"); k.want(mqtt.PUBREC, 1); k.release(1) },
		},
		{
			"PUBREC lost",
			func(k *stepClient) { k.publish(2, 1, false, "one"); k.want(mqtt.PUBREC, 1) },
			func(k *stepClient) { k.publish(2, 1, true, "one"); k.want(mqtt.PUBREC, 1); k.release(1) },
		},
		{"PUBREC", func(k *stepClient) { k.publish(2, 1, false, "one"); k.want(mqtt.PUBREC, 1) }, func(k *stepClient) { k.release(1) }},
		{
			"PUBREL",
			func(k *stepClient) { k.publish(2, 1, false, "one"); k.want(mqtt.PUBREC, 1); k.ack(mqtt.PUBREL, 1) },
			func(k *stepClient) { k.release(1) },
		},
		{"PUBCOMP", func(k *stepClient) { k.publish(2, 1, false, "one"); k.want(mqtt.PUBREC, 1); k.release(1) }, func(*stepClient) {}},
	}
}

// A publisher completes the handshake that the kill interrupted, and then reuses the packet ID for
// another message. Both messages are delivered, exactly once at QoS 2.
func TestKillBetweenStepsOfPublisher(t *testing.T) { onStores(t, testKillBetweenStepsOfPublisher) }

func testKillBetweenStepsOfPublisher(t *testing.T, on broker.Options) {
	tr := newTrial(t, on)
	forEachStep(t, fromPublisher(), func(t *testing.T, id string, v mqtt.Version, s step) {
		sub := tr.newStepClient(t, "s-"+id, v)
		sub.subscribe()
		sub.leave(sub.link)
		pub := tr.newStepClient(t, "p-"+id, v)
		s.before(pub)
		pub.kill()
		s.after(pub)
		pub.publish(2, 1, false, "two")
		pub.want(mqtt.PUBREC, 1)
		pub.release(1)
		pub.leave(pub.link)
		sub.connect()
		got := sub.receiveUntil("two")
		// The broker may have stored the first attempt, and cannot recognize a QoS 1
		// retransmission.
		if s.name == "PUBLISH 1" {
			got = slices.Compact(got)
		}
		if want := []string{"one", "two"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		sub.leave(sub.link)
	})
}

// fromSubscriber returns the steps of the handshake between the broker and a subscriber. In every
// step the subscriber has received the PUBLISH before the kill, and step.after must leave nothing
// in flight.
func fromSubscriber() []step {
	var id uint16
	received := func(qos byte) func(*stepClient) {
		return func(k *stepClient) { id = k.wantPublish(qos, false).PacketID }
	}
	return []step{
		{"PUBLISH 1", received(1), func(k *stepClient) { k.ack(mqtt.PUBACK, k.wantPublish(1, true).PacketID) }},
		{"PUBLISH 2", received(2), func(k *stepClient) {
			k.wantAgain(id)
			k.ack(mqtt.PUBREC, id)
			k.want(mqtt.PUBREL, id)
			k.ack(mqtt.PUBCOMP, id)
		}},
		{
			"PUBREC", func(k *stepClient) { received(2)(k); k.ack(mqtt.PUBREC, id) },
			func(k *stepClient) {
				if p, again := k.next().(*mqtt.Publish); again { // the PUBREC was not persisted
					k.checkAgain(p, id)
					k.ack(mqtt.PUBREC, id)
					k.want(mqtt.PUBREL, id)
				}
				k.ack(mqtt.PUBCOMP, id)
			},
		},
		{
			"PUBREL", func(k *stepClient) { received(2)(k); k.ack(mqtt.PUBREC, id); k.want(mqtt.PUBREL, id) },
			func(k *stepClient) { k.want(mqtt.PUBREL, id); k.ack(mqtt.PUBCOMP, id) },
		},
		{
			"PUBCOMP", func(k *stepClient) {
				received(2)(k)
				k.ack(mqtt.PUBREC, id)
				k.want(mqtt.PUBREL, id)
				k.ack(mqtt.PUBCOMP, id)
			},
			// the PUBCOMP may not have been persisted
			func(k *stepClient) { k.releases = append(k.releases, id) },
		},
	}
}

// After a kill, incomplete deliveries are resent with DUP set and, at QoS 2, with the same packet
// ID. Completed deliveries are not resent.
func TestKillBetweenStepsOfSubscriber(t *testing.T) { onStores(t, testKillBetweenStepsOfSubscriber) }

func testKillBetweenStepsOfSubscriber(t *testing.T, on broker.Options) {
	tr := newTrial(t, on)
	forEachStep(t, fromSubscriber(), func(t *testing.T, id string, v mqtt.Version, s step) {
		sub := tr.newStepClient(t, "s-"+id, v)
		sub.subscribe()
		pub := tr.newStepClient(t, "p-"+id, v)
		if s.name == "PUBLISH 1" {
			pub.publish(1, 1, false, "one")
			pub.want(mqtt.PUBACK, 1)
		} else {
			pub.publish(2, 1, false, "one")
			pub.want(mqtt.PUBREC, 1)
			pub.release(1)
		}
		pub.leave(pub.link)
		s.before(sub)
		sub.kill()
		s.after(sub)
		pub.connect()
		pub.publish(2, 1, false, "two")
		pub.want(mqtt.PUBREC, 1)
		pub.release(1)
		pub.leave(pub.link)
		if got, want := sub.receiveUntil("two"), []string{"two"}; !slices.Equal(got, want) {
			t.Errorf("got %v after the handshake completed, want %v", got, want)
		}
		sub.leave(sub.link)
	})
}

func forEachStep(t *testing.T, steps []step, run func(*testing.T, string, mqtt.Version, step)) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for i, s := range steps {
			t.Run(fmt.Sprintf("MQTT %d %s", v, s.name), func(t *testing.T) { run(t, fmt.Sprintf("%d-%d", v, i), v, s) })
		}
	}
}

// stepClient is a client that a test drives step by step.
type stepClient struct {
	peer
	*link
	t        *testing.T
	topic    string
	releases []uint16 // packet IDs for which a PUBREL may arrive
}

func (tr *trial) newStepClient(t *testing.T, id string, v mqtt.Version) *stepClient {
	k := &stepClient{peer: peer{tr: tr, id: id, version: v}, t: t, topic: tr.level + "/" + id[2:]}
	k.connect()
	return k
}

func (k *stepClient) connect() {
	k.t.Helper()
	l, _, err := k.peer.connect(persistent())
	if err != nil {
		k.t.Fatal(err)
	}
	k.link = l
	// stops the reading goroutine; closing twice is harmless
	k.t.Cleanup(func() { _ = l.conn.Close() })
}

// kill kills and restarts the broker, and reconnects.
func (k *stepClient) kill() { k.t.Helper(); k.killAnd(func() {}) }

// killAnd is like kill, but calls whileDown before the broker restarts.
func (k *stepClient) killAnd(whileDown func()) {
	k.t.Helper()
	k.tr.outage(func() { k.tr.b.Kill(); whileDown() })
	k.close()
	k.connect()
}

func (k *stepClient) send(p wire.Packet) {
	k.t.Helper()
	if err := k.conn.Send(p); err != nil {
		k.t.Fatal(err)
	}
}

func (k *stepClient) ack(t mqtt.Type, id uint16) {
	k.t.Helper()
	k.send(&mqtt.Ack{Type: t, PacketID: id})
}

func (k *stepClient) publish(qos byte, id uint16, dup bool, payload string) {
	k.t.Helper()
	k.send(&mqtt.Publish{Dup: dup, QoS: qos, Topic: []byte(k.topic), PacketID: id, Payload: []byte(payload)})
}

// release completes a QoS 2 publish by sending PUBREL and waiting for PUBCOMP.
func (k *stepClient) release(id uint16) {
	k.t.Helper()
	k.ack(mqtt.PUBREL, id)
	k.want(mqtt.PUBCOMP, id)
}

func (k *stepClient) subscribe() {
	k.t.Helper()
	k.send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte(k.topic), QoS: 2}}})
	if a, ok := k.next().(*mqtt.Suback); !ok || !slices.Equal(a.Codes, []mqtt.ReasonCode{mqtt.GrantedQoS2}) {
		k.t.Fatalf("SUBSCRIBE was answered with %+v", a)
	}
}

// next returns the next incoming packet.
func (k *stepClient) next() any {
	k.t.Helper()
	select {
	case p, ok := <-k.in:
		if !ok {
			k.t.Fatalf("the connection ended: %v", k.err)
		}
		return p
	case <-time.After(responseTimeout):
		k.t.Fatal("timed out waiting for a packet")
	}
	return nil
}

func (k *stepClient) want(t mqtt.Type, id uint16) {
	k.t.Helper()
	got := k.next()
	a, ok := got.(*mqtt.Ack)
	if !ok || a.Type != t || a.PacketID != id ||
		(a.Code >= mqtt.UnspecifiedError && (t != mqtt.PUBCOMP || a.Code != mqtt.PacketIDNotFound)) {
		k.t.Fatalf("got %T %+v, want %s %d", got, got, t, id)
	}
}

func (k *stepClient) wantPublish(qos byte, dup bool) *mqtt.Publish {
	k.t.Helper()
	got := k.next()
	p, ok := got.(*mqtt.Publish)
	if !ok || p.QoS != qos || p.Dup != dup || string(p.Payload) != "one" {
		k.t.Fatalf("got %T %+v, want the message with QoS %d, DUP %t", got, got, qos, dup)
	}
	return p
}

func (k *stepClient) wantAgain(id uint16) {
	k.t.Helper()
	k.checkAgain(k.wantPublish(2, true), id)
}

func (k *stepClient) checkAgain(p *mqtt.Publish, id uint16) {
	k.t.Helper()
	if p.PacketID != id || !p.Dup || p.QoS != 2 {
		k.t.Fatalf("the message was resent with packet ID %d and DUP %t, want %d with DUP", p.PacketID, p.Dup, id)
	}
}

// receiveUntil receives and acknowledges messages up to and including the one with the given
// payload, and returns their payloads.
func (k *stepClient) receiveUntil(last string) (got []string) {
	k.t.Helper()
	for {
		switch p := k.next().(type) {
		case *mqtt.Publish:
			got = append(got, string(p.Payload))
			k.ack(map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC}[p.QoS], p.PacketID)
			if p.QoS == 2 {
				k.releases = append(k.releases, p.PacketID)
			}
		case *mqtt.Ack:
			if p.Type != mqtt.PUBREL || !slices.Contains(k.releases, p.PacketID) {
				k.t.Fatalf("unexpected acknowledgment %+v", p)
			}
			k.ack(mqtt.PUBCOMP, p.PacketID)
			if len(got) > 0 && got[len(got)-1] == last && p.PacketID == k.releases[len(k.releases)-1] {
				return got
			}
		default:
			k.t.Fatalf("unexpected packet %T %+v", p, p)
		}
	}
}
