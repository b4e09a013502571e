package bridge_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func losing(kind mqtt.Type) func(mqtt.Type, bool) bool {
	return func(other mqtt.Type, _ bool) bool { return other == kind }
}

// The primary broker keeps the packet IDs of the exchanges that were completed on the fallback.
func TestFailoverBetweenBrokers(t *testing.T) {
	t.Parallel()
	for _, lost := range []mqtt.Type{mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP} {
		for _, restart := range []bool{false, true} {
			simulate(t, fmt.Sprint(lost, " restart ", restart), func(t *testing.T, s *site) {
				settings := []string{"address=a,b", "topics=t out 2", "notifications=false"}
				s.start(settings...)
				s.a.do(func() { s.a.lose = losing(lost) })
				s.publish("t", 2, "0")
				s.a.cut(true)
				if restart {
					s.start(settings...)
				}
				s.awaitAddress("b")
				s.expectReceived(s.b, "0") // the primary may never return
				s.start(settings...)       // the packet IDs begin at 1 again
				s.a.cut(false)
				s.awaitAddress("a")
				s.start(settings...)
				s.publish("t", 2, numbers(1, 30)...)
				time.Sleep(time.Second)
				s.expectReceived(s.a, numbers(0, 30)...)
			})
		}
	}
}

// Two addresses lead to one session, so each message arrives once.
func TestFailoverWithinOneBroker(t *testing.T) {
	t.Parallel()
	for _, lost := range []mqtt.Type{mqtt.PUBLISH, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP} {
		simulate(t, lost.String(), func(_ *testing.T, s *site) {
			s.b = s.a
			s.start("address=a,b", "roundRobin=true", "topics=t out 2", "notifications=false")
			for i, address := range []string{"b", "a", "b"} {
				s.a.do(func() { s.a.lose = losing(lost) })
				s.publish("t", 2, numbers(5*i, 5*i+5)...)
				s.a.cut(false)
				s.awaitAddress(address)
			}
			s.expectReceived(s.a, numbers(0, 15)...)
		})
	}
}

// Each broker has its own packet IDs for incoming messages.
func TestIncomingAcrossFailover(t *testing.T) {
	simulate(t, "with a restart", func(_ *testing.T, s *site) {
		settings := []string{"address=a,b", "topics=t in 2", "notifications=false"}
		send := func(b *imitation, payload string, dup bool) {
			b.do(func() {
				b.send(&mqtt.Publish{Topic: []byte("t"), Payload: []byte(payload), QoS: 2, PacketID: 7, Dup: dup})
			})
			time.Sleep(time.Second)
		}
		s.start(settings...)
		send(s.a, "from a", false)
		s.a.cut(true)
		s.awaitAddress("b")
		send(s.b, "from b", true)
		s.b.do(func() { s.b.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 7}) })
		s.start(settings...)
		s.a.cut(false)
		s.awaitAddress("a")
		send(s.a, "from a", true)
		s.expectHeard("from a", "from b")
		s.a.do(func() { s.a.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 7}) })
		time.Sleep(time.Second)
		s.start(settings...)
		send(s.a, "from a", false)
		s.expectHeard("from a")
	})
}

// Discarding the backlog does not forget the packet IDs that the remote broker holds.
func TestDiscardedBacklog(t *testing.T) {
	simulate(t, "during an outage", func(t *testing.T, s *site) {
		s.start("topics=t out 2", "notifications=false")
		s.a.do(func() { s.a.lose = losing(mqtt.PUBREC) })
		s.publish("t", 2, numbers(1000, 1300)...)
		s.a.cut(true)
		_, err := s.sessions.EndSession(t.Context(), "$bridge/up")
		testutil.Must(t, err)
		s.start("topics=t out 2", "notifications=false")
		s.a.cut(false)
		s.awaitAddress("a")
		s.start("topics=t out 2", "notifications=false")
		s.publish("t", 2, numbers(0, 30)...)
		time.Sleep(time.Second)
		s.expectReceived(s.a, append([]string{"1000"}, numbers(0, 30)...)...)
	})
}

// A broker that loses the session may not have published a message that it had acknowledged.
func TestSessionLostBeforeRelease(t *testing.T) {
	simulate(t, "QoS 2", func(_ *testing.T, s *site) {
		s.start("topics=t out 2", "notifications=false")
		s.a.do(func() { s.a.lose, s.a.present = losing(mqtt.PUBREL), false })
		s.publish("t", 2, "0", "1")
		s.a.cut(false)
		time.Sleep(time.Minute)
		s.expectReceived(s.a, "0", "1")
	})
	simulate(t, "while the store is unavailable", func(_ *testing.T, s *site) {
		s.start("topics=t out 2", "notifications=false")
		s.a.do(func() { s.a.lose, s.a.present = losing(mqtt.PUBREL), false })
		s.publish("t", 2, "0")
		s.a.cut(true)
		s.start("topics=t out 2", "notifications=false")
		s.unreadable.Store(true)
		s.a.cut(false)
		time.Sleep(time.Minute)
		s.unreadable.Store(false)
		s.within(time.Minute, "the backlog is gone", func() bool { return s.status().Lag == 0 })
		s.expectReceived(s.a, "0")
	})
}

func TestEchoes(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"tryPrivate=true", "tryPrivate=false", "protocolVersion=5"} {
		for _, qos := range []byte{0, 1, 2} {
			simulate(t, fmt.Sprint("suppressed ", setting, " QoS ", qos), func(_ *testing.T, s *site) {
				s.a.echo, s.a.delay = true, 30*time.Millisecond
				s.start("topics=t both 2", setting)
				s.awaitAddress("a")
				s.publish("t", qos, "on", "on", "off")
				time.Sleep(time.Second)
				s.a.do(func() { s.a.send(message("t", "on", 0, 0)) })
				time.Sleep(time.Second)
				s.expectHeard("on", "on", "off", "on")
			})
		}
		simulate(t, "another client's message passes "+setting, func(_ *testing.T, s *site) {
			s.start("topics=t both 1", setting)
			for _, pause := range []time.Duration{time.Second, 0, time.Millisecond} {
				s.publish("t", 1, "on")
				time.Sleep(pause)
				s.a.do(func() { s.a.send(message("t", "on", 0, 0)) })
				time.Sleep(time.Millisecond)
				s.expectHeard("on", "on")
			}
		})
	}
	simulate(t, "late echoes are learned and unlearned", func(t *testing.T, s *site) {
		s.a.echo, s.a.echoDelay = true, 100*time.Millisecond
		s.start("topics=t both 1", "protocolVersion=5")
		s.publish("t", 1, numbers(0, 50)...)
		time.Sleep(time.Second)
		s.mu.Lock()
		heard := len(s.heard)
		s.heard = nil
		s.mu.Unlock()
		if heard > 50+32 {
			t.Errorf("%d messages were delivered", heard)
		}
		s.start("topics=t both 1", "protocolVersion=5")
		s.publish("t", 1, "after a restart")
		time.Sleep(time.Second)
		s.expectHeard("after a restart")
		s.a.do(func() { s.a.echo = false })
		s.publish("t", 1, "a", "b", "c")
		time.Sleep(5 * time.Second)
		s.publish("t", 1, "d")
		s.a.do(func() { s.a.send(message("t", "d", 0, 0)) })
		time.Sleep(time.Second)
		s.expectHeard("a", "b", "c", "d", "d")
	})
}

func TestReload(t *testing.T) {
	simulate(t, "add, change and remove", func(t *testing.T, s *site) {
		reload := func(want string, settings ...string) {
			t.Helper()
			if got := fmt.Sprint(s.bridges.Reload(t.Context(), s.configure(append(settings, "topics=t out 1")...))); got != want {
				t.Errorf("%s changed, want %s", got, want)
			}
			time.Sleep(5 * time.Second)
		}
		s.start("topics=t out 1")
		s.b.cut(true)
		reload("[x]", "bridge.x.address=b", "bridge.x.topics=t out 1")
		s.publish("t", 1, "kept")
		s.b.cut(false)
		reload("[x]", "bridge.x.address=b", "bridge.x.topics=t out 1; u out 1")
		s.publish("u", 1, "new")
		reload("[]", "bridge.x.address=b", "bridge.x.topics=t out 1; u out 1")
		reload("[x]")
		s.publish("t", 1, "last")
		s.expectReceived(s.a, "kept", "last")
		s.expectReceived(s.b, "kept", "new")
		if old, err := s.store.Load("$bridge/x"); err != nil || old.ExpiresAt == 0 || s.status().Connects != 1 {
			t.Errorf("the removed bridge has the session %+v (%v), and the other one is %+v", old, err, s.status())
		}
	})
}

// QoS 0 changes are not queued, and may be made while no node runs the bridge.
func TestRetainedChangesWhileStopped(t *testing.T) {
	simulate(t, "set and cleared", func(t *testing.T, s *site) {
		s.start("topics=+ out 0")
		for _, name := range []string{"kept", "set", "cleared"} {
			s.retain(name, 0, name)
		}
		time.Sleep(3 * time.Second)
		s.bridges.Stop(t.Context())
		s.retain("set", 0, "new")
		s.retain("cleared", 1, "")
		s.a.do(func() { s.a.got = nil })
		s.start("topics=+ out 0")
		time.Sleep(3 * time.Second)
		if got := s.a.received(); !slices.Equal(slices.Sorted(slices.Values(got)), []string{"", "new"}) {
			t.Errorf("the remote broker got %q", got)
		}
	})
}
