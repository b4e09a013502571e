package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// outage is a way of taking the broker down, either a graceful stop or a kill.
type outage struct {
	name string
	down func(*broker.Broker)
}

func outages() []outage {
	return []outage{{"restart", (*broker.Broker).Stop}, {"kill", (*broker.Broker).Kill}}
}

// durable returns options that make mosquitto save its sessions on every change. By default it
// saves them on shutdown, so a kill would lose them and make a comparison impossible.
func durable() broker.Options {
	return broker.Options{Conf: []string{"log_type error", "autosave_on_changes true", "autosave_interval 1"}}
}

// Messages published to an offline session survive a restart and a kill -9, and are delivered once
// and in order. The subscriptions survive too.
func TestOfflineSession(t *testing.T) { onStores(t, testOfflineSession) }

func testOfflineSession(t *testing.T, start starter) {
	for _, o := range outages() {
		t.Run(o.name, func(t *testing.T) {
			forEach(t, func(t *testing.T, l library, v mqtt.Version) {
				b := start(t, durable())
				open := l.open(t, b)
				offline := connectOptions{version: v, id: prefix(t) + "-away", persistent: true}
				sub := open()
				if got := mustConnect(t, sub, offline); got.present {
					t.Error("a session is present before the first connection")
				}
				one, two := prefix(t)+"-one", prefix(t)+"-two"
				mustSubscribe(t, sub, one+"/#", 1)
				mustSubscribe(t, sub, two+"/+", 2)
				mustDisconnect(t, sub)
				both := pair{{one + "/topic", 1}, {two + "/topic", 2}}
				both.publish(t, open(), v, 0, 5)

				o.down(b)
				b.Start()

				sub = open()
				if got := mustConnect(t, sub, offline); got.present != offline.expectedPresent() {
					t.Errorf("session present %t after the outage", got.present)
				}
				both.want(t, sub, 0, 5)
				both.publish(t, open(), v, 5, 6)
				both.want(t, sub, 5, 6)
				mustDisconnect(t, sub)
				if m, ok := sub.inbox().messages.take(); ok {
					t.Errorf("unexpected extra message %q on %q", m.Payload, m.Topic)
				}
				checkCleanStart(t, open, offline)
			})
		})
	}
}

// pair is two topics, each with its QoS.
type pair [2]struct {
	topic string
	qos   byte
}

// publish publishes the numbers in the range [first, end) on both topics.
func (p pair) publish(t *testing.T, pub client, v mqtt.Version, first, end int) {
	t.Helper()
	mustConnect(t, pub, connectOptions{version: v, id: prefix(t) + "-publisher"})
	for i := first; i < end; i++ {
		for _, one := range p {
			mustPublish(t, pub, message{Topic: one.topic, QoS: one.qos, Payload: fmt.Append(nil, i)})
		}
	}
	mustDisconnect(t, pub)
}

// want receives the numbers in the range [first, end), and checks that they are in order within
// each topic.
func (p pair) want(t *testing.T, sub client, first, end int) {
	t.Helper()
	next, qos := map[string]int{}, map[string]byte{}
	for _, one := range p {
		next[one.topic], qos[one.topic] = first, one.qos
	}
	for range len(p) * (end - first) {
		m := sub.inbox().messages.next(t, fmt.Sprintf("message (expected next: %v)", next))
		if want := fmt.Sprint(next[m.Topic]); string(m.Payload) != want || m.QoS != qos[m.Topic] {
			t.Fatalf("got %q on %s with QoS %d, want %q with QoS %d", m.Payload, m.Topic, m.QoS, want, qos[m.Topic])
		}
		next[m.Topic]++
	}
}

// checkCleanStart checks that a clean start discards the session.
func checkCleanStart(t *testing.T, open func() client, o connectOptions) {
	t.Helper()
	clean := o
	clean.persistent = false
	for _, o := range []connectOptions{clean, o} {
		c := open()
		if got := mustConnect(t, c, o); got.present {
			t.Errorf("persistent %t: a session is present after a clean start", o.persistent)
		}
		mustDisconnect(t, c)
	}
}

// A publisher and a subscriber that reconnect automatically survive a restart and a kill -9 in the
// middle of a stream. All messages arrive in order, and QoS 2 messages arrive exactly once.
func TestReconnect(t *testing.T) { onStores(t, testReconnect) }

func testReconnect(t *testing.T, start starter) {
	for _, o := range outages() {
		t.Run(o.name, func(t *testing.T) {
			forEach(t, func(t *testing.T, l library, v mqtt.Version) {
				b := start(t, durable())
				open := l.open(t, b)
				pub, sub := open(), open()
				stays := connectOptions{version: v, id: prefix(t) + "-sub", persistent: true, reconnect: true}
				mustConnect(t, pub, connectOptions{version: v, id: prefix(t) + "-pub", persistent: true, reconnect: true})
				mustConnect(t, sub, stays)
				filter := prefix(t) + "/#"
				// Only one library uses "#", because it makes the node consume the topics of all
				// tests on the shared RocketMQ cluster.
				if l.name == "autopaho" {
					filter = "#"
				}
				mustSubscribe(t, sub, filter, 2)

				const total, before = 40, 10
				progress := make(chan int, total)
				failed := make(chan error, 1)
				go func() { failed <- publishAll(pub, prefix(t), total, progress) }()
				for n := range progress {
					if n == before {
						o.down(b)
						b.Start()
					}
				}
				if err := <-failed; err != nil {
					t.Fatal(err)
				}
				if up := sub.inbox().ups.next(t, "reconnection"); up.present != stays.expectedPresent() {
					t.Errorf("session present %t for the subscriber after the outage", up.present)
				}
				wantAll(t, sub, prefix(t), total)
			})
		})
	}
}

// publishAll publishes the numbers from 0 to total-1 under a first-level topic, alternating between
// QoS 1 and QoS 2. It sends each number on the progress channel once the message is acknowledged.
func publishAll(pub client, first string, total int, progress chan<- int) error {
	defer close(progress)
	for i := range total {
		qos := byte(1 + i%2)
		m := message{Topic: fmt.Sprintf("%s/%d", first, qos), QoS: qos, Payload: fmt.Append(nil, i)}
		code, err := pub.publish(m)
		// The broker completed the handshake just before the outage, so it does not know the packet
		// ID of the retransmitted PUBREL.
		if qos == 2 && mqtt.ReasonCode(code) == mqtt.PacketIDNotFound {
			code = 0
		}
		if err != nil {
			return fmt.Errorf("publish %d: %w", i, err)
		}
		if code >= 0x80 {
			return fmt.Errorf("publish %d: code %#x", i, code)
		}
		progress <- i
	}
	return nil
}

// wantAll receives the messages of publishAll. It skips messages under other first-level topics,
// which come from other tests on the same RocketMQ cluster.
func wantAll(t *testing.T, sub client, first string, total int) {
	t.Helper()
	// highest number seen per QoS; each QoS gets every second number
	highest := map[byte]int{1: -2, 2: -1}
	for highest[1] < total-2 || highest[2] < total-1 {
		m := sub.inbox().messages.next(t, fmt.Sprintf("message (highest so far per QoS: %v)", highest))
		if !strings.HasPrefix(m.Topic, first+"/") {
			continue
		}
		var n int
		if _, err := fmt.Sscan(string(m.Payload), &n); err != nil {
			t.Fatal(err)
		}
		switch {
		case n == highest[m.QoS]+2:
			highest[m.QoS] = n
		case n > highest[m.QoS]:
			t.Errorf("QoS %d: %d arrived after %d", m.QoS, n, highest[m.QoS])
			highest[m.QoS] = n
		case m.QoS == 2:
			t.Errorf("QoS 2: %d arrived twice", n)
		}
	}
}
