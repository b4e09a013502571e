package bridge_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A limit of 100 messages per second is used to at least 80 %, however it is signaled.
func TestRateLimit(t *testing.T) {
	t.Parallel()
	const count = 1500
	for _, c := range []struct {
		name, version string
		how           answer
	}{
		{"code", "5", refuse},
		{"disconnect", "5", disconnect},
		{"close", "3.1.1", hangUp},
		{"silence", "3.1.1", ignore},
		{"silence", "5", ignore},
	} {
		for kind, limit := range map[string]func(int, answer) func(*mqtt.Publish) answer{"window": perSecond, "bucket": tokenBucket} {
			simulate(t, fmt.Sprint(c.name, " ", c.version, " ", kind), func(t *testing.T, s *site) {
				s.a.decide, s.a.delay = limit(100, c.how), 20*time.Millisecond
				s.start("topics=t out 1", "protocolVersion="+c.version)
				s.publish("t", 1, numbers(0, count)...)
				took := s.within(count*time.Second/80, "all messages arrive", func() bool { return s.a.distinct() == count })
				status := s.status()
				t.Logf("%.0f messages per second, %d connections, %d duplicates", count/took.Seconds(), status.Connects,
					len(s.a.received())-count)
				if status.Connects > 12 || status.SetAside != 0 || status.Rate < 70 || status.Rate > 150 {
					t.Errorf("the bridge has not settled: %+v", status)
				}
				s.a.do(func() {
					s.a.decide = nil
					if c.version == "5" && s.a.resends > 0 {
						t.Errorf("%d messages were resent without a reconnect", s.a.resends) // [MQTT-4.4.0-1]
					}
				})
				s.within(40*time.Second, "the bridge speeds up again", func() bool { return s.status().Rate == 0 })
			})
		}
	}
}

func TestFixedRate(t *testing.T) {
	simulate(t, "50 per second", func(t *testing.T, s *site) {
		s.a.decide = perSecond(53, hangUp)
		s.start("topics=t out 1", "maxPublishRate=50", "notifications=false")
		s.publish("t", 1, numbers(0, 500)...)
		s.within(11*time.Second, "all messages arrive", func() bool { return s.a.distinct() == 500 })
		if n := s.status().Connects; n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

// A link that fails often is not a rate limit.
func TestCutsDoNotThrottle(t *testing.T) {
	simulate(t, "every 70 messages", func(t *testing.T, s *site) {
		seen := 0
		s.a.decide = func(*mqtt.Publish) answer {
			seen++
			if seen%70 == 0 {
				return hangUp
			}
			return accept
		}
		s.start("topics=t out 1")
		s.publish("t", 1, numbers(0, 2000)...)
		s.within(15*time.Second, "all messages arrive", func() bool { return s.a.distinct() == 2000 })
		s.expectReceived(s.a, numbers(0, 2000)...)
	})
}

// The link's buffer hides the progress of a message that takes 20 keep-alive intervals.
func TestSlowLink(t *testing.T) {
	simulate(t, "10 KB per second", func(t *testing.T, s *site) {
		const rate, size, count = 10_000, 1 << 20, 5
		s.a.rate, s.a.delay = rate, 600*time.Millisecond
		s.start("topics=t out 1", "keepAlive=5s")
		for _, n := range numbers(0, count) {
			s.publish("t", 1, n+strings.Repeat(" ", size))
		}
		ideal := count * size * time.Second / rate
		took := s.within(ideal*10/8, "all messages arrive", func() bool { return s.status().Sent == count })
		t.Logf("%.1f %% of the capacity", 100*ideal.Seconds()/took.Seconds())
		if s.status().Connects != 1 || len(s.a.received()) != count {
			t.Errorf("%d connections and %d messages", s.status().Connects, len(s.a.received()))
		}
	})
}

// Only the ping behind a large message gets a response, so the bridge has to wait for that.
func TestSlowLinkAfterUnansweredMessage(t *testing.T) {
	for name, qos := range map[string]byte{"retained at QoS 0": 0, "ignored at QoS 1": 1} {
		simulate(t, name, func(t *testing.T, s *site) {
			s.a.rate, s.a.down, s.a.decide = 10_000, true, refusePrefix("a", ignore)
			s.start("topics=+ out 1", "keepAlive=5s")
			for i := range 10 { // the copies of QoS 0 changes have no particular order
				s.retain(fmt.Sprint("a", i), qos, "a")
			}
			s.retain("b", qos, strings.Repeat("b", 300_000))
			s.a.cut(false)
			s.within(2*time.Minute, "the large message arrives", func() bool {
				if status := s.status(); strings.Contains(status.Err, "stopped responding") {
					t.Fatalf("the link was declared dead: %+v", status)
				}
				return s.a.distinct() > 0
			})
		})
	}
}

// A proxy keeps accepting bytes after its other side has died.
func TestDeadLink(t *testing.T) {
	simulate(t, "pings after a large message are no progress", func(_ *testing.T, s *site) {
		s.start("topics=t out 1")
		s.a.do(func() { s.a.lose = losing(mqtt.PUBLISH) })
		s.publish("t", 1, strings.Repeat(" ", 20<<10))
		s.within(3*time.Minute, "the bridge reconnects", func() bool { return s.status().Connects > 1 })
	})
	simulate(t, "with QoS 0 traffic", func(t *testing.T, s *site) {
		s.start("topics=t out 1", "keepAlive=5s")
		s.a.do(func() { s.a.lose = func(mqtt.Type, bool) bool { return true } })
		s.within(time.Minute, "the bridge gives up", func() bool {
			s.publish("t", 0, strings.Repeat(" ", 5000))
			return strings.Contains(s.status().Err, "stopped responding")
		})
	})
}

// A remote broker that takes nothing is never shown as healthy, and loses nothing.
func TestStalled(t *testing.T) {
	for _, how := range []answer{ignore, refuse, hangUp} {
		simulate(t, fmt.Sprint(how), func(t *testing.T, s *site) {
			s.a.decide = func(*mqtt.Publish) answer { return how }
			s.start("topics=t out 1", "protocolVersion=5", "notifications=false")
			s.publish("t", 1, numbers(0, 30)...)
			time.Sleep(time.Minute)
			for range 300 {
				time.Sleep(time.Second)
				if s.status().State == consumer.Connected || len(s.status().Problems) == 0 {
					t.Fatalf("the bridge looks healthy: %+v", s.status())
				}
			}
			s.a.do(func() { s.a.decide = nil })
			s.within(6*time.Minute, "the bridge recovers", func() bool {
				return s.a.distinct() == 30 && s.status().State == consumer.Connected && s.status().Lag == 0
			})
		})
	}
}

// The remote broker would otherwise show the bridge's will while the bridge is connected.
func TestNotificationWaitsForRoom(t *testing.T) {
	simulate(t, "refused", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("1", refuse)
		s.start("topics=t out 1", "protocolVersion=5", "notificationTopic=state")
		time.Sleep(time.Minute)
		s.a.do(func() { s.a.decide = nil })
		time.Sleep(time.Minute)
		if got := s.a.received(); len(got) != 1 || got[0] != "1" {
			t.Errorf("the remote broker got %q", got)
		}
	})
	simulate(t, "closed", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("1", hangUp)
		s.start("topics=t out 1")
		s.within(time.Minute, "the status names both causes", func() bool {
			return strings.Contains(fmt.Sprintf("%+v", s.status()), "may be out of space, or may not permit")
		})
	})
}

func refusePrefix(prefix string, how answer) func(*mqtt.Publish) answer {
	return func(p *mqtt.Publish) answer {
		if strings.HasPrefix(string(p.Payload), prefix) {
			return how
		}
		return accept
	}
}

// A message that keeps failing lets the others pass, survives a restart, and arrives in the end.
func TestSetAside(t *testing.T) {
	t.Parallel()
	for _, how := range []answer{ignore, refuse, hangUp} {
		for qos := byte(1); qos <= 2; qos++ {
			simulate(t, fmt.Sprint(how, " QoS ", qos), func(t *testing.T, s *site) {
				s.a.decide = refusePrefix("bad", how)
				settings := []string{"topics=+ out 2", "protocolVersion=5", "maxInflight=2"}
				s.start(settings...)
				s.publish("t", qos, "bad 1"+strings.Repeat(" ", 100_000), "bad 2", "bad 3")
				s.publish("t", qos, numbers(0, 10)...)
				s.within(3*time.Minute, "the others pass", func() bool { return s.a.distinct() == 10 && s.status().SetAside == 3 })
				before := s.status().Connects
				time.Sleep(10 * time.Minute)
				if s.status().Connects > before+6 {
					t.Errorf("%d connections in ten minutes", s.status().Connects-before)
				}
				s.start(settings...)
				s.publish("t", qos, "after")
				s.within(2*time.Minute, "they stay aside", func() bool { return s.a.distinct() == 11 && s.status().SetAside == 3 })
				s.a.do(func() { s.a.decide = nil })
				s.within(6*time.Minute, "they arrive", func() bool { return s.a.distinct() == 14 && s.status().Lag == 0 })
				if status := s.status(); len(s.a.received()) != 14 || status.Dropped[consumer.DropRefused] != 0 || status.SetAside != 0 {
					t.Errorf("the remote broker got %q; %+v", s.a.received(), status)
				}
			})
		}
	}
}

// A message that the store cannot read stays aside, and does not block the retries of the others.
func TestSetAsideUnreadable(t *testing.T) {
	simulate(t, "the oldest message", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("bad", refuse)
		s.start("topics=+ out 1", "protocolVersion=5")
		s.publish("t", 1, "bad t")
		s.publish("u", 1, "bad u")
		s.publish("v", 1, "good")
		s.within(3*time.Minute, "two are set aside", func() bool { return s.a.distinct() == 1 && s.status().SetAside == 2 })

		s.failingTopic.Store("t")
		time.Sleep(time.Minute) // until it is the turn of the unreadable message
		s.a.do(func() { s.a.decide = nil })
		s.within(time.Minute, "the readable message arrives", func() bool { return s.a.distinct() == 2 && s.status().SetAside == 1 })

		s.failingTopic.Store("")
		s.within(time.Minute, "the other message arrives", func() bool { return s.status().Lag == 0 })
		s.expectReceived(s.a, "good", "bad u", "bad t")
	})
}

// A forbidden topic does not cost one connection per message, and an operator can discard it.
func TestDiscardSetAside(t *testing.T) {
	simulate(t, "a forbidden topic", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("bad", hangUp)
		s.start("topics=+ out 1")
		s.publish("other", 1, "bad")
		for _, n := range numbers(100, 300) {
			s.publish("forbidden", 1, "bad"+n)
			s.publish("t", 1, n)
		}
		s.within(time.Minute, "the others pass", func() bool { return s.a.distinct() == 200 && s.status().SetAside == 201 })
		if status := s.status(); status.Connects > 50 || status.OldestAside[0].Topic != "other" {
			t.Errorf("got %+v", status)
		}
		time.Sleep(5 * time.Second)
		if n, _ := s.bridges.Discard(t.Context(), "up", "forbidden"); n != 200 {
			t.Errorf("discarded %d messages", n)
		}
		s.a.do(func() { s.a.decide = nil })
		s.within(6*time.Minute, "the other one arrives", func() bool { return s.status().Lag == 0 })
		s.expectReceived(s.a, append(numbers(100, 300), "bad")...)
		if s.status().Dropped[consumer.DropRefused] != 200 {
			t.Errorf("got %+v", s.status())
		}
	})
}

// A full disk refuses new messages, but accepts deletions. That is no evidence against the
// messages.
func TestTemporaryRefusal(t *testing.T) {
	simulate(t, "between accepted messages", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("data", refuse)
		s.start("topics=# out 1", "protocolVersion=5")
		for _, n := range numbers(0, 10) {
			s.publish("data", 1, "data"+n)
			s.retain("alarm/"+n, 1, "")
		}
		time.Sleep(time.Minute)
		s.a.do(func() { s.a.decide = nil })
		s.within(3*time.Second, "all arrive", func() bool { return s.a.distinct() == 11 && s.status().Lag == 0 })
		if n := s.status().Connects; n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

func TestRefusedSubscription(t *testing.T) {
	simulate(t, "for a minute", func(t *testing.T, s *site) {
		s.a.noFilters = true
		s.start("topics=t in 1")
		time.Sleep(time.Minute)
		s.a.do(func() { s.a.noFilters = false })
		s.within(time.Minute, "the bridge subscribes again", func() (ok bool) {
			s.a.do(func() { ok = len(s.a.filters) > 0 })
			return ok
		})
		if n := s.status().Connects; n != 1 {
			t.Errorf("%d connections", n)
		}
	})
}

// A retained message that was set aside does not replace a newer one, and a discarded one is not
// sent again to a new session.
func TestSetAsideRetained(t *testing.T) {
	simulate(t, "without sessions", func(t *testing.T, s *site) {
		retained := map[string]string{}
		s.a.decide, s.a.onPublish = refusePrefix("bad", hangUp), func(p *mqtt.Publish) {
			if p.Retain {
				retained[string(p.Topic)] = string(p.Payload)
			}
		}
		s.start("topics=+ out 1", "cleanSession=true", "localCleanSession=false")
		s.retain("t", 1, "bad t")
		s.retain("u", 1, "bad u")
		s.retain("t", 1, "good")
		s.within(time.Minute, "two are set aside", func() bool { return s.status().SetAside == 2 && s.a.distinct() == 1 })
		time.Sleep(10 * time.Second)
		s.bridges.Discard(t.Context(), "up", "u")
		s.a.do(func() { s.a.decide = nil })
		s.a.cut(false)
		time.Sleep(10 * time.Minute)
		s.a.do(func() {
			if len(retained) != 1 || retained["t"] != "good" || !slices.Contains(s.a.got, "bad t") {
				t.Errorf("the remote broker got %q, and retains %q", s.a.got, retained)
			}
		})
	})
}

// The limit keeps the oldest messages of an outage, and spares a burst on a working link.
func TestQueueLimit(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{10, 150} {
		simulate(t, fmt.Sprint(limit), func(t *testing.T, s *site) {
			settings := []string{"topics=t out 1", fmt.Sprint("maxQueuedMessages=", limit)}
			s.a.down, s.a.delay = true, 50*time.Millisecond
			s.start(settings...)
			s.publish("t", 1, numbers(0, 300)...)
			s.start(settings...)
			s.publish("t", 1, numbers(300, 400)...)
			s.a.cut(false)
			s.awaitAddress("a")
			s.publish("t", 1, numbers(400, 800)...)
			s.within(time.Minute, "the backlog is gone", func() bool { return s.status().Lag == 0 })
			s.expectReceived(s.a, slices.Concat(numbers(0, limit), numbers(400, 800))...)
			if n := s.status().Dropped[consumer.DropQueueLimit]; n != int64(400-limit) {
				t.Errorf("%d drops were counted", n)
			}
		})
	}
}
