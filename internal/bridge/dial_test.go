package bridge_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

func (s *site) expectPrivate(want bool) {
	s.t.Helper()
	s.awaitAddress("a")
	s.a.do(func() {
		if s.a.private != want {
			s.t.Fatalf("the bridge identifies itself as one: %v, want %v", s.a.private, want)
		}
	})
}

// A proxy whose broker is down closes connections just like a broker that refuses tryPrivate.
func TestLinkReturnsDuringNegotiation(t *testing.T) {
	t.Parallel()
	for closes := 1; closes <= 4; closes++ {
		simulate(t, fmt.Sprint("after ", closes, " attempts"), func(_ *testing.T, s *site) {
			s.a.closes, s.a.delay = closes, 600*time.Millisecond
			s.start("topics=t out 2", "reconnectMax=10s")
			s.expectPrivate(true)

			// Only the first CONNACK after this outage says that the session is new.
			s.a.do(func() { s.a.lose, s.a.present, s.a.closes = losing(mqtt.PUBREL), false, closes })
			s.publish("t", 2, "0")
			time.Sleep(2 * time.Second)
			s.a.cut(false)
			time.Sleep(time.Second)
			s.expectPrivate(true)
			s.expectReceived(s.a, "0")
		})
	}
}

func TestSilentRefusalOfTryPrivate(t *testing.T) {
	simulate(t, "while another broker has the address", func(t *testing.T, s *site) {
		s.start("topics=t out 1")
		s.expectPrivate(true)
		s.a.do(func() { s.a.noPrivate = true })
		s.a.cut(false)
		s.expectPrivate(false)

		s.a.do(func() { s.a.attempts = 0 })
		s.a.cut(false)
		s.expectPrivate(false)
		s.a.do(func() {
			s.a.noPrivate = false
			if s.a.attempts != 1 {
				t.Errorf("a reconnect took %d attempts", s.a.attempts)
			}
		})

		s.a.cut(true)
		time.Sleep(time.Minute)
		s.a.cut(false)
		s.expectPrivate(true)
	})
}

func TestLinkFailsAgainDuringNegotiation(t *testing.T) {
	simulate(t, "after the attempt without tryPrivate", func(t *testing.T, s *site) {
		s.a.closes = 1
		s.a.lose = func(kind mqtt.Type, _ bool) bool {
			if kind == mqtt.CONNACK && !s.a.private {
				s.a.closes = 1
			}
			return false
		}
		s.start("topics=t out 1")
		s.expectPrivate(true)
		s.a.do(func() {
			if s.a.attempts != 4 || s.a.open != 1 {
				t.Errorf("%d of %d connections are open, want 1 of 4", s.a.open, s.a.attempts)
			}
		})
	})
}

// A broker that serves one connection at a time never answers the second attempt with tryPrivate.
func TestUnansweredTryPrivate(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	edge := s.edge(".topics=t out 1")
	s.accept(nil).close()
	plain := s.accept(&mqtt.Connack{})
	edge.client("device").Publish("t", "x", 1)
	plain.ack(mqtt.PUBACK, plain.expectPublish("x").PacketID)
}
