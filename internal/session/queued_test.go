package session

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func queuesMeters(b *broker) { b.queued = []string{"meters/#"} }

// wantReadings expects exactly the given payloads on meters/1, at QoS 0.
func (cl *client) wantReadings(payloads ...string) {
	cl.t.Helper()
	for _, payload := range payloads {
		cl.wantPublish("meters/1", payload, 0)
	}
	cl.nothing()
}

func (cl *client) sendReadings(payloads ...string) {
	cl.t.Helper()
	for _, payload := range payloads {
		cl.send("meters/1", payload, 0)
	}
	testutil.Settle(cl.t)
}

// eachReader runs a test for a plain subscription, an ordinary group and an ordered one.
func eachReader(t *testing.T, test func(t *testing.T, filter string, option func(*broker))) {
	for _, filter := range []string{"#", "$share/any/#", "$share/ordered/#"} {
		testutil.Simulate(t, strings.ReplaceAll(filter, "/", " "), func(t *testing.T) {
			test(t, filter, func(b *broker) { queuesMeters(b); b.ordered = []string{"ordered"} })
		})
	}
}

// slowDisk holds up the syncs of a broker's log.
type slowDisk struct{ gate atomic.Pointer[chan struct{}] }

func (d *slowDisk) install(b *broker) {
	b.beforeSync = func() {
		if gate := d.gate.Load(); gate != nil {
			<-*gate
		}
	}
}

// stall lets no sync finish until resume is called.
func (d *slowDisk) stall(t *testing.T) (resume func()) {
	testutil.Settle(t)
	d.gate.Store(new(make(chan struct{})))
	resume = func() {
		if gate := d.gate.Swap(nil); gate != nil {
			close(*gate)
		}
		testutil.Settle(t)
	}
	t.Cleanup(resume)
	return resume
}

// Both a QoS 0 message and a QoS 0 subscription lead to a delivery that waits.
func TestQueuedQoS0WaitsForOfflineReader(t *testing.T) {
	for granted := range byte(2) {
		t.Run(fmt.Sprint("subscribed at QoS ", granted), func(t *testing.T) {
			eachReader(t, func(t *testing.T, filter string, queues func(*broker)) {
				b := newBroker(t, queues)
				sub, _ := b.connect(mqtt.V5, "sub", keep)
				sub.subscribe(filter, granted)
				pub, _ := b.connect(mqtt.V5, "pub")
				pub.sendReadings("live")
				sub.wantReadings("live")
				sub.gone()

				pub.sendReadings("first")
				pub.send("commands/1", "not queued", 0)
				pub.send("meters/1", "second", 1-granted)
				pub.send("meters/1", "expires", 0, expiresInAMinute)
				pub.sendReadings("third")
				b.clock.move(2 * time.Minute)
				b.crash()
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.skipRepeated("live")
				sub.wantReadings("first", "second", "third")
				b.wantDropped(drop.Expired, 1)

				b.restart()
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.nothing()
			})
		})
	}
}

// skipRepeated reads a message that a crash may repeat, if it is the next one.
func (cl *client) skipRepeated(payload string) {
	cl.t.Helper()
	if r := cl.packetOf(mqtt.PUBLISH); !strings.HasSuffix(string(r.body), payload) {
		cl.ahead = append([]*received{r}, cl.ahead...)
	}
}

func TestQueuedQoS0WaitsForSlowReader(t *testing.T) {
	eachReader(t, func(t *testing.T, filter string, queues func(*broker)) {
		b := newBroker(t, queues)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(filter, 0)
		clean, _ := b.connect(mqtt.V5, "clean")
		clean.subscribe("#", 0)
		pub, _ := b.connect(mqtt.V5, "pub")

		sub.full.Store(true)
		clean.full.Store(true)
		pub.sendReadings("1", "2")
		sub.makeRoom()
		clean.makeRoom()
		pub.sendReadings("3")
		sub.wantReadings("1", "2", "3")
		clean.wantReadings("3")
		b.wantDropped(drop.Full, 2)
	})
}

// The reader then falls behind at an older message, and leaves before it has passed the new one.
func TestQueuedQoS0NeitherWaitsForSyncNorRepeats(t *testing.T) {
	eachReader(t, func(t *testing.T, filter string, queues func(*broker)) {
		var disk slowDisk
		b := newBroker(t, queues, disk.install)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(filter, 1)
		clean, _ := b.connect(mqtt.V5, "clean")
		clean.subscribe("meters/1", 0)
		pub, _ := b.connect(mqtt.V5, "pub")
		other, _ := b.connect(mqtt.V5, "other")

		resume := disk.stall(t)
		other.publish("meters/1", "older", 1, 9)
		pub.sendReadings("early")
		sub.wantReadings("early")
		clean.wantReadings("early")
		sub.full.Store(true)
		pub.sendReadings("no room")
		sub.full.Store(false)
		pub.sendReadings("must not overtake")
		sub.full.Store(true)
		resume()
		clean.wantReadings("no room", "must not overtake", "older")

		b.restart()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("meters/1", "older", 1)
		sub.wantReadings("no room", "must not overtake")
	})
}

// A session that resumes during a sync has missed the early copies of that batch.
func TestQueuedQoS0KeepsOrderAtReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var disk slowDisk
		s, stalling := withStalls(t)
		b := newBroker(t, queuesMeters, disk.install, stalling)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("#", 0)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")

		finishConnect := s.stall("Watch")
		sub = b.dial(mqtt.V5)
		go sub.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("sub"), SessionExpiry: 3600})
		resume := disk.stall(t)
		pub.sendReadings("1")
		finishConnect()
		sub.connack()
		testutil.Settle(t)
		pub.sendReadings("2")
		resume()
		sub.wantReadings("1", "2")
	})
}

// A message that waited in memory would be lost with the connection.
func TestQueuedQoS0FollowsUnsentQoS2(t *testing.T) {
	for _, reconnects := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("reconnects ", reconnects), func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, queuesMeters, stalling)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("#", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			finish := s.keepSend2(1)
			pub.send("meters/1", "older", 2)
			pub.sendReadings("newer")
			if reconnects {
				sub.Close()
				testutil.Settle(t)
			}
			finish(nil)
			if reconnects {
				sub, _ = b.connect(mqtt.V5, "sub", keep)
			}
			sub.wantPublish("meters/1", "older", 2)
			sub.wantReadings("newer")
		})
	}
}

// The client has not answered the QoS 2 message, so no acknowledgment resumes the reader.
func TestQueuedQoS0WaitsOnlyUntilQoS2IsSent(t *testing.T) {
	eachReader(t, func(t *testing.T, filter string, queues func(*broker)) {
		s, stalling := withStalls(t)
		b := newBroker(t, queues, stalling)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(filter, 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		finish := s.keepSend2(1)
		pub.send("meters/1", "older", 2)
		pub.sendReadings("newer")
		finish(nil)
		sub.wantPublish("meters/1", "older", 2)
		sub.wantReadings("newer")
	})
}

func TestQueuedQoS0ObeysQueueLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, queuesMeters, func(b *broker) { b.limits.QueuedMessages = 2 })
		sub, _ := b.connect(mqtt.V311, "sub", keep)
		sub.subscribe("#", 0)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.sendReadings("1", "2", "3")
		sub, _ = b.connect(mqtt.V311, "sub", keep)
		sub.wantReadings("1", "2")
		b.wantDropped(drop.QueueLimit, 1)
	})
}

// The key decides when a message is published.
func TestQueuedQoS0SurvivesEditsOfTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("#", 0)
		for _, step := range []struct {
			payload string
			queued  []string
		}{{"before", nil}, {"during", []string{"#"}}, {"after", nil}} {
			b.queued = step.queued
			b.restart()
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("meters/1", step.payload, 1)
			pub.sendReadings(step.payload)
		}
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantReadings("during", "during")
	})
}

func TestQueuedQoS0PassesToNewFilter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, queuesMeters)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("meters/+", 0)
		sub.full.Store(true)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.sendReadings("1")
		sub.subscribe("meters/#", 0)
		sub.packet(&mqtt.Unsubscribe{PacketID: 5, Filters: [][]byte{[]byte("meters/+")}})
		sub.packetOf(mqtt.UNSUBACK)
		b.restart()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantReadings("1")
	})
}

// A device that subscribes again after each CONNECT must end up with the current value.
func TestRetainedValueFollowsQueuedQoS0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, queuesMeters)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("#", 0)
		sub.full.Store(true)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("meters/1", "old", 0, retain)
		pub.send("meters/1", "new", 0, retain)
		testutil.Settle(t)
		sub.subscribe("#", 0)
		sub.makeRoom()
		sub.wantReadings("old", "new", "new")
	})
}

func TestQueuedQoS0Will(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, queuesMeters)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("#", 0)
		sub.gone()
		meter, _ := b.connect(mqtt.V5, "meter", withWill(0, func(w *mqtt.Will) {
			w.Topic, w.Payload, w.QoS, w.Retain = []byte("meters/1"), []byte("offline"), 0, true
		}))
		meter.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantReadings("offline")
	})
}
