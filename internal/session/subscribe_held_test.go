package session

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// crampedStore refuses all subscriptions while it is full. It keeps accepting messages, so that a
// test can see which of them arrive.
type crampedStore struct {
	store.Store
	full     atomic.Bool
	hides    bool // Accepting does not report the full disk
	attempts atomic.Int64
}

// Accepting implements store.Store.
func (s *crampedStore) Accepting() error {
	if s.full.Load() && !s.hides {
		return store.ErrFull
	}
	return s.Store.Accepting()
}

// Change implements store.Store.
func (s *crampedStore) Change(c *store.Change, done store.Completion, token uint64) {
	if c.Kind != store.Subscribe || c.Subscription.Kind() == store.KindEnded || !s.full.Load() {
		s.Store.Change(c, done, token)
		return
	}
	s.attempts.Add(1)
	if done != nil {
		done.Appended(token, store.Position{}, store.ErrFull)
	}
}

// heldScene is a broker with a persistent subscriber and a publisher.
type heldScene struct {
	*broker
	disk     *crampedStore
	sub, pub *client
	output   testutil.LogBuffer
}

// withHeldSubscriptions runs a test with a store that announces its full disk, and with one that
// only refuses the write.
func withHeldSubscriptions(t *testing.T, test func(*testing.T, *heldScene), change ...func(*broker)) {
	for _, hides := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("hides=", hides), func(t *testing.T) {
			s := &heldScene{disk: &crampedStore{hides: hides}}
			s.broker = newBroker(t, append([]func(*broker){meta, logTo(&s.output), func(b *broker) {
				b.wrap = func(real store.Store) store.Store { s.disk.Store = real; return s.disk }
			}}, change...)...)
			s.sub, _ = s.connect(mqtt.V5, "sub", keep)
			s.pub, _ = s.connect(mqtt.V5, "pub")
			test(t, s)
			if n := s.m.held.Load(); n != 0 {
				t.Errorf("%d subscriptions are still held", n)
			}
		})
	}
}

func (cl *client) requestFilters(id uint16, qos byte, filters ...string) {
	p := &mqtt.Subscribe{PacketID: id}
	for _, f := range filters {
		p.Filters = append(p.Filters, mqtt.SubscribeFilter{Filter: []byte(f), QoS: qos})
	}
	cl.packet(p)
}

func (cl *client) wantCodes(kind mqtt.Type, id uint16, codes ...mqtt.ReasonCode) {
	cl.t.Helper()
	ack := mqtt.Suback{Type: kind}
	cl.next(kind, &ack)
	if ack.PacketID != id || !slices.Equal(ack.Codes, codes) {
		cl.t.Fatalf("%v %d %v, want %d %v", kind, ack.PacketID, ack.Codes, id, codes)
	}
}

func (cl *client) unsubscribeFrom(filter string) {
	cl.packet(&mqtt.Unsubscribe{PacketID: 99, Filters: [][]byte{[]byte(filter)}})
}

func (s *heldScene) send(topic string, qos byte, change ...func(*mqtt.Publish)) {
	s.t.Helper()
	s.pub.publish(topic, "x", qos, 1, change...)
	if qos == 1 {
		s.pub.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		return
	}
	s.pub.wantAck(mqtt.PUBREC, 1, mqtt.Success)
	s.pub.ack(mqtt.PUBREL, 1)
	s.pub.wantAck(mqtt.PUBCOMP, 1, mqtt.Success)
}

// wantStored compares the subscriber's stored subscriptions, each as "filter QoS".
func (s *heldScene) wantStored(want ...string) {
	s.t.Helper()
	stored, err := s.store.Load("sub")
	testutil.Must(s.t, err)
	var got []string
	for sub := range stored.Filters() {
		got = append(got, fmt.Sprint(sub.Filter, " ", sub.QoS))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Errorf("the stored subscriptions are %q, want %q", got, want)
	}
}

func TestSubscriptionWaitsForRoom(t *testing.T) {
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		s.sub.subscribe("old", 1)
		s.disk.full.Store(true)
		s.sub.requestFilters(1, 1, "a", "bad/#/filter", "$share/g/b")
		s.sub.nothing()
		wantLine(t, &s.output, msgSubscriptionDelayed, "client=sub", "the store is full", "filter=a")

		// The connection keeps working.
		s.sub.packet(&pingreq{})
		s.sub.next(mqtt.PINGRESP, &pingreq{})
		s.sub.publishAcknowledged("elsewhere")
		s.send("old", 1)
		s.sub.ack(mqtt.PUBACK, s.sub.wantPublish("old", "x", 1).PacketID)
		s.send("a", 1)
		s.sub.nothing()

		s.disk.full.Store(false)
		s.sub.wantCodes(mqtt.SUBACK, 1, 1, mqtt.TopicFilterInvalid, 1)
		for _, name := range []string{"a", "b"} {
			s.send(name, 1)
			s.sub.wantPublish(name, "x", 1)
		}
		s.crash()
		s.wantStored("$share/g/b 1", "a 1", "old 1")
	})
}

func TestHeldSubscriptionGetsRetainedMessagesBeforeMarker(t *testing.T) {
	withHeldSubscriptions(t, func(_ *testing.T, s *heldScene) {
		s.send("a", 1, retain)
		s.disk.full.Store(true)
		s.disk.hides = false // an attempt may send the retained message early
		s.sub.requestFilters(1, 0, "a")
		s.sub.askForMarker()
		s.sub.nothing()

		s.disk.full.Store(false)
		var publishes []*received
		for range 3 { // SUBACK may come at any place
			if r := s.sub.packetOf(mqtt.PUBLISH); r.h.Type != mqtt.SUBACK {
				publishes = append(publishes, r)
			}
		}
		s.sub.ahead = publishes
		s.sub.wantRetained("a", "x", 0)
		s.sub.wantMarker()
		s.sub.nothing()
	})
}

func TestLastOptionsOfHeldSubscriptionWin(t *testing.T) {
	withHeldSubscriptions(t, func(_ *testing.T, s *heldScene) {
		s.disk.full.Store(true)
		s.sub.requestFilters(1, 2, "a")
		s.sub.requestFilters(2, 0, "a")
		time.Sleep(tickInterval / 2)
		s.disk.full.Store(false)
		s.sub.requestFilters(3, 1, "a") // before the retry
		s.sub.wantCodes(mqtt.SUBACK, 1, 2)
		s.sub.wantCodes(mqtt.SUBACK, 2, 0)
		s.sub.wantCodes(mqtt.SUBACK, 3, 1)
		s.wantStored("a 1")
	})
}

func TestHeldReplacementKeepsStoredOptions(t *testing.T) {
	withHeldSubscriptions(t, func(_ *testing.T, s *heldScene) {
		s.sub.subscribe("a", 1)
		s.disk.full.Store(true)
		s.sub.requestFilters(1, 0, "a")
		s.send("a", 1)
		s.sub.ack(mqtt.PUBACK, s.sub.wantPublish("a", "x", 1).PacketID)
		s.sub.nothing()
		s.wantStored("a 1")

		s.disk.full.Store(false)
		s.sub.wantCodes(mqtt.SUBACK, 1, 0)
		s.send("a", 1)
		s.sub.wantPublish("a", "x", 0)
		s.wantStored("a 0")
	})
}

func TestUnsubscribeCancelsHeldSubscription(t *testing.T) {
	withHeldSubscriptions(t, func(_ *testing.T, s *heldScene) {
		s.sub.subscribe("old", 1)
		s.disk.full.Store(true)
		s.sub.requestFilters(1, 1, "a", "b")
		s.sub.requestFilters(2, 2, "a")
		s.sub.requestFilters(3, 2, "old")
		s.sub.unsubscribeFrom("a")
		s.sub.wantCodes(mqtt.SUBACK, 2, mqtt.QuotaExceeded)
		s.sub.wantCodes(mqtt.UNSUBACK, 99, mqtt.Success)
		s.sub.unsubscribeFrom("old")
		s.sub.wantCodes(mqtt.SUBACK, 3, mqtt.QuotaExceeded)
		s.sub.wantCodes(mqtt.UNSUBACK, 99, mqtt.Success)

		s.disk.full.Store(false)
		s.sub.wantCodes(mqtt.SUBACK, 1, mqtt.QuotaExceeded, 1)
		s.send("a", 1)
		s.send("old", 1)
		s.sub.nothing()
		s.wantStored("b 1")
	})
}

func TestHeldSubscriptionsAreBounded(t *testing.T) {
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		s.sub.subscribe("old", 1)
		before := s.sub.c.charged.Load()
		s.disk.full.Store(true)
		s.sub.requestFilters(9, 1, "w", "x", "y", "z")
		s.sub.wantCodes(mqtt.SUBACK, 9, slices.Repeat([]mqtt.ReasonCode{mqtt.QuotaExceeded}, 4)...)
		s.output.Take()
		s.sub.requestFilters(1, 1, "a", "b")
		s.sub.requestFilters(2, 1, "a")
		s.sub.requestFilters(3, 2, "a", "c", "old")
		s.sub.wantCodes(mqtt.SUBACK, 3, mqtt.QuotaExceeded, mqtt.QuotaExceeded, mqtt.QuotaExceeded)
		wantLine(t, &s.output, msgSubscriptionRefused, "filter=c")
		if grown := int64(s.sub.c.charged.Load()-before) * chargeUnit; grown < 3*subscriptionSize("a") {
			t.Errorf("the held subscriptions count as %d bytes", grown)
		}

		s.sub.unsubscribeFrom("a")
		s.sub.unsubscribeFrom("b")
		if after := s.sub.c.charged.Load(); after != before {
			t.Errorf("the client is charged %d units, want %d", after, before)
		}
	}, func(b *broker) { b.limits.Subscriptions = 3 })
}

func TestFewSubscriptionsAreHeldWhileMemoryIsShort(t *testing.T) {
	withHeldSubscriptions(t, func(_ *testing.T, s *heldScene) {
		s.disk.full.Store(true)
		s.pressure.Set(memory.Refuse)
		for i := range uint16(fewSubscriptions + 1) {
			s.sub.requestFilters(i+1, 1, fmt.Sprint(i))
		}
		s.sub.wantCodes(mqtt.SUBACK, fewSubscriptions+1, mqtt.QuotaExceeded)
		s.sub.gone()
	})
}

func TestHeldSubscriptionLosesPermission(t *testing.T) {
	server := &fakeAuthorizer{}
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		server.set(func() { server.denied = nil })
		s.disk.full.Store(true)
		s.sub.requestFilters(1, 1, "by-rule", "by-server", "allowed")
		s.m.SetRules(rulesOf(t, "topic by-server", "topic allowed"))
		server.set(func() { server.denied = []string{"by-server"} })
		s.m.ReauthorizeNow()
		s.sub.nothing()

		s.disk.full.Store(false)
		s.sub.wantCodes(mqtt.SUBACK, 1, mqtt.NotAuthorized, mqtt.NotAuthorized, 1)
		s.wantStored("allowed 1")
	}, authorizedBy(server))
}

// MQTT.js takes an unanswered subscription for a part of its session. Only after a refusal does it
// subscribe again on its next connection.
func TestHeldSubscriptionIsRefusedBeforeMQTT3PublisherIsDisconnected(t *testing.T) {
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		device, _ := s.connect(mqtt.V311, "device", keep)
		s.disk.full.Store(true)
		device.requestFilters(1, 1, "commands")
		device.publish("readings", "stored", 1, 2)
		device.wantAck(mqtt.PUBACK, 2, mqtt.Success)
		device.publish("readings", "refused", 1, 3)

		time.Sleep(refusalInterval)
		device.wantCodes(mqtt.SUBACK, 1, mqtt.UnspecifiedError)
		device.wantClosed()
	}, refuseSecondMessage)
}

func refuseSecondMessage(b *broker) {
	cramp := b.wrap
	b.wrap = func(real store.Store) store.Store { return cramp(fullOnce{real, new(atomic.Int32)}) }
}

// However the connection ends, a held subscription is gone, and the other ones lose nothing.
func TestHeldSubscriptionEndsWithConnection(t *testing.T) {
	for name, end := range map[string]func(*heldScene){
		"loss":     func(s *heldScene) { s.sub.gone() },
		"takeover": func(*heldScene) {},
		"shutdown": func(s *heldScene) { s.restart() },
		"crash":    func(s *heldScene) { s.crash() },
		"DISCONNECT": func(s *heldScene) {
			s.sub.packet(&mqtt.Disconnect{})
			s.sub.wantCodes(mqtt.SUBACK, 1, mqtt.QuotaExceeded, mqtt.QuotaExceeded, mqtt.QuotaExceeded)
		},
		"half-close": func(s *heldScene) {
			s.sub.c.InputEnded()
			s.sub.wantCodes(mqtt.SUBACK, 1, mqtt.QuotaExceeded, mqtt.QuotaExceeded, mqtt.QuotaExceeded)
			s.sub.wantClosed()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
				s.sub.subscribe("a/1", 1)
				s.sub.subscribe("a/2", 2)
				s.disk.full.Store(true)
				s.sub.requestFilters(1, 2, "a/#", "a/1", "$share/g/a/1")
				s.send("a/1", 2)
				s.sub.wantPublish("a/1", "x", 1)
				s.send("a/2", 2)
				id := s.sub.wantPublish("a/2", "x", 2).PacketID
				s.sub.ack(mqtt.PUBREC, id)
				s.sub.wantAck(mqtt.PUBREL, id, mqtt.Success)
				s.sub.ack(mqtt.PUBCOMP, id)
				s.send("elsewhere", 1) // makes the PUBCOMP durable

				end(s)
				again, _ := s.connect(mqtt.V5, "sub", keep)
				s.disk.full.Store(false)
				again.wantPublish("a/1", "x", 1)
				again.nothing()
				s.wantStored("a/1 1", "a/2 2")
				if groups := s.m.GroupNames(); len(groups) > 0 {
					t.Errorf("groups %q remain", groups)
				}
			})
		})
	}
}

func TestWaitingClientsCostLittle(t *testing.T) {
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		s.disk.full.Store(true)
		clients := make([]*client, 50)
		for i := range clients {
			clients[i], _ = s.connect(mqtt.V311, fmt.Sprint("c", i), keep)
			clients[i].requestFilters(1, 1, "a")
		}
		s.output.Take()
		s.disk.attempts.Store(0)
		s.sub.nothing()
		if n := s.disk.attempts.Load(); n > int64(quiet/tickInterval)+1 || s.output.String() != "" {
			t.Errorf("%d attempts, and the log has %q", n, s.output.String())
		}

		s.disk.full.Store(false)
		for _, cl := range clients {
			cl.wantCodes(mqtt.SUBACK, 1, 1)
		}
	})
}

// A retry runs on another goroutine than the client's own requests.
func TestUnsubscribeRacesWithRetry(t *testing.T) {
	withHeldSubscriptions(t, func(t *testing.T, s *heldScene) {
		testutil.AllowRaces(t)
		for range 20 {
			s.disk.full.Store(true)
			s.sub.requestFilters(1, 1, "a", "$share/g/a")
			s.disk.full.Store(false)
			raceWithTick()
			s.sub.packet(&mqtt.Unsubscribe{PacketID: 2, Filters: [][]byte{[]byte("$share/g/a"), []byte("a")}})
			first, second := s.sub.packetOf(mqtt.SUBACK), s.sub.packetOf(mqtt.UNSUBACK)
			if first.h.Type != mqtt.SUBACK || second.h.Type != mqtt.UNSUBACK {
				t.Fatalf("got %v and %v", first.h.Type, second.h.Type)
			}
			s.sub.nothing()
			s.wantStored()
		}
	})
}
