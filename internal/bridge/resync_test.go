package bridge_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// An outage changes the retained values here/1 to here/4, which were published here, and there/1
// and there/2. It applies the expected result to want.
type outage func(s *site, want map[string]string)

func changeBothSides(s *site, want map[string]string) {
	s.retain("here/1", 0, "new")
	s.retain("here/4", 2, "new")
	s.retain("there/1", 2, "")
	s.a.do(func() {
		s.a.retained["there/2"] = "new"
		delete(s.a.retained, "here/2")
	})
	want["here/1"], want["here/4"], want["there/2"] = "new", "new", "new"
	delete(want, "there/1")
	delete(want, "here/2")
}

func loseRemoteData(s *site, want map[string]string) {
	s.a.do(func() { s.a.present, s.a.retained = false, map[string]string{} })
	delete(want, "there/1")
	delete(want, "there/2")
}

// A device publishes its value again before the bridge is back.
func loseRemoteDataAndRepublish(s *site, want map[string]string) {
	loseRemoteData(s, want)
	s.a.do(func() { s.a.retained["there/1"], want["there/1"] = "old", "old" })
}

// The link fails again at each packet of the recovery from an outage.
func TestInterruptedResync(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]outage{"changed": changeBothSides, "lost": loseRemoteData, "republished": loseRemoteDataAndRepublish} {
		for _, setting := range testutil.Sample(1, []string{"cleanSession=false", "cleanSession=true"}) {
			for _, restart := range testutil.Sample(1, []bool{false, true}) {
				simulate(t, fmt.Sprint(name, " ", setting, " restart ", restart), func(_ *testing.T, s *site) {
					settings := []string{
						"topics=# both 2", "notifications=false", "reconnectMin=1s", "reconnectMax=2s", "localCleanSession=false", setting,
					}
					s.a.retained, s.a.delay = map[string]string{}, 10*time.Millisecond
					s.start(settings...)
					for packet, interrupted := 1, true; interrupted; packet++ {
						want := s.beginOutage()
						o(s, want)
						interrupted = s.a.reconnectUntil(packet)
						if restart {
							s.start(settings...)
						}
						s.a.cut(false)
						time.Sleep(20 * time.Second)
						s.expectRetained(s.a, fmt.Sprint("after a cut at packet ", packet), want)
					}
				})
			}
		}
	}
}

// The value that a broker got during an earlier failover does not replace a newer one.
func TestInterruptedFailover(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		simulate(t, fmt.Sprint("restart ", restart), func(_ *testing.T, s *site) {
			settings := []string{"address=a,b", "topics=# both 1", "notifications=false", "reconnectMin=1s", "reconnectMax=2s"}
			s.a.retained, s.b.retained = map[string]string{}, map[string]string{}
			s.start(settings...)
			for packet, interrupted := 1, true; interrupted; packet++ {
				s.a.cut(false)
				s.awaitAddress("a")
				s.b.cut(true)
				value := fmt.Sprint(packet)
				s.retain("t", 1, value)
				s.retain("u", 1, value)
				time.Sleep(5 * time.Second)
				s.a.cut(true)
				interrupted = s.b.reconnectUntil(packet)
				if restart {
					s.start(settings...)
				}
				s.b.cut(false)
				time.Sleep(20 * time.Second)
				s.expectRetained(s.b, "after a cut at packet "+value, map[string]string{"t": value, "u": value})
			}
		})
	}
}

// MQTT 3.1 cannot tell a lost session from a kept one.
func TestLostDataWithMQTT31(t *testing.T) {
	simulate(t, "keeps the local values", func(t *testing.T, s *site) {
		s.a.retained = map[string]string{}
		s.start("topics=# both 1", "protocolVersion=3.1", "reconnectMin=1s", "reconnectMax=2s")
		want := s.beginOutage()
		loseRemoteData(s, want)
		s.a.cut(false)
		time.Sleep(time.Minute)
		if !maps.Equal(s.retained(), want) {
			t.Errorf("got %v, want %v", s.retained(), want)
		}
	})
}

// A broker that closes the connection on a subscription to a single topic may stop doing so.
func TestProbesResume(t *testing.T) {
	simulate(t, "after ten minutes", func(t *testing.T, s *site) {
		s.a.retained = map[string]string{"t": "old"}
		s.start("topics=# in 1")
		s.awaitAddress("a")
		s.a.do(func() { s.a.retained, s.a.forbidden = map[string]string{}, "t" })
		s.a.cut(false)
		time.Sleep(10 * time.Minute)
		if s.status().Connects > 10 {
			t.Errorf("%d connections", s.status().Connects)
		}
		s.a.do(func() { s.a.forbidden = "" })
		time.Sleep(10 * time.Minute)
		s.expectRetained(s.a, "in the end", nil)
	})
}

// A snapshot between PUBLISH and PUBREL would bring the old value back.
func TestChangeAroundSnapshot(t *testing.T) {
	simulate(t, "QoS 2", func(_ *testing.T, s *site) {
		s.a.retained, s.a.delay = map[string]string{}, 100*time.Millisecond
		s.start("topics=t both 2", "reconnectMin=1s", "reconnectMax=1s")
		for wait := time.Duration(0); wait < 4*time.Second; wait += 100 * time.Millisecond {
			s.a.cut(false)
			time.Sleep(wait)
			s.retain("t", 2, wait.String())
			time.Sleep(20 * time.Second)
			s.expectHeard(wait.String())
		}
	})
	simulate(t, "in a stream", func(_ *testing.T, s *site) {
		s.a.retained, s.a.delay = map[string]string{}, 100*time.Millisecond
		s.start("topics=+ both 2", "reconnectMin=1s", "reconnectMax=1s")
		s.awaitAddress("a")
		s.a.do(func() { s.a.retained["missed"] = "value" })
		s.a.cut(false)
		s.within(10*time.Second, "the snapshot comes", func() bool {
			s.retain("t", 2, time.Now().String())
			return s.retained()["missed"] != ""
		})
	})
}

// A remote change comes in while a local one is being stored, so the bridge has not seen that yet.
func TestSimultaneousChanges(t *testing.T) {
	simulate(t, "set or cleared", func(_ *testing.T, s *site) {
		s.commitDelay, s.a.retained, s.a.delay = 50*time.Millisecond, map[string]string{}, time.Millisecond
		s.start("topics=+ both 1")
		s.awaitAddress("a")
		for qos := range byte(2) {
			for _, c := range [][2]string{{"here", "there"}, {"", "there"}, {"here", ""}} {
				s.retain("t", 1, "old")
				time.Sleep(time.Minute)
				s.publish("other", 1, "starts the delay")
				s.retain("t", 1, c[0])
				s.a.do(func() {
					p := &mqtt.Publish{Topic: []byte("t"), Payload: []byte(c[1]), QoS: qos, PacketID: uint16(qos), Retain: true}
					s.a.publish(p)
					s.a.send(p)
				})
				time.Sleep(time.Minute)
				s.expectRetained(s.a, fmt.Sprintf("after %q at QoS %d", c, qos), s.retained())
			}
		}
	})
}

func TestResentSnapshot(t *testing.T) {
	simulate(t, "QoS 1", func(_ *testing.T, s *site) {
		s.start("topics=t in 1")
		value := &mqtt.Publish{Topic: []byte("t"), Payload: []byte("on"), QoS: 1, PacketID: 1, Retain: true}
		for range 2 {
			s.within(time.Minute, "the bridge connects", func() bool { return s.status().State == consumer.Connected })
			s.a.do(func() { s.a.send(value) })
			time.Sleep(100 * time.Millisecond)
			s.a.cut(false)
			value.Dup = true
		}
		s.expectHeard("on")
	})
}

// beginOutage cuts the link once the remote broker has shown the initial values, and returns them.
func (s *site) beginOutage() map[string]string {
	want := map[string]string{"here/1": "old", "here/2": "old", "here/3": "old", "here/4": "old"}
	for name, value := range want {
		s.retain(name, 1, value)
	}
	time.Sleep(5 * time.Second)
	want["there/1"], want["there/2"] = "old", "old"
	s.a.do(func() { s.a.retained["there/1"], s.a.retained["there/2"] = "old", "old" })
	s.a.cut(false)
	time.Sleep(10 * time.Second)
	s.expectRetained(s.a, "before the outage", want)
	s.a.cut(true)
	s.within(time.Second, "the bridge is down", func() bool { return s.status().State == consumer.Disconnected })
	return want
}

// reconnectUntil restores the link up to the given packet after CONNACK. It reports whether there
// were that many.
func (b *imitation) reconnectUntil(packet int) (interrupted bool) {
	b.do(func() {
		b.down, b.lose = false, func(kind mqtt.Type, _ bool) bool {
			if kind > mqtt.CONNACK {
				packet--
			}
			return packet == 0
		}
	})
	time.Sleep(10 * time.Second)
	b.cut(true)
	return packet == 0
}

func (s *site) retained() map[string]string {
	here := map[string]string{}
	recs, _, err := s.store.FindRetained("#", "", nil, 1<<20)
	testutil.Must(s.t, err)
	for i := range recs {
		here[recs[i].Topic] = string(recs[i].Payload)
	}
	return here
}

func (s *site) expectRetained(b *imitation, when string, want map[string]string) {
	s.t.Helper()
	here := s.retained()
	b.do(func() {
		if !maps.Equal(here, want) || !maps.Equal(b.retained, want) {
			s.t.Fatalf("%s:\nhere  %v\nthere %v\nwant  %v", when, here, b.retained, want)
		}
	})
}

// The store deletes changes that the bridge has not read. Only their topics are sent again.
func TestStoreDeletesUnreadChanges(t *testing.T) {
	for _, limit := range []string{"maxQueuedMessages=2", "maxQueuedMessages=0"} {
		simulate(t, limit, func(t *testing.T, s *site) {
			s.logBytes, s.a.retained = 3<<20, map[string]string{}
			s.start("topics=+ out 2", "maxInflight=1", limit)
			for _, name := range []string{"kept", "changed", "cleared"} {
				s.retain(name, 2, name)
			}
			time.Sleep(time.Minute)
			s.a.cut(true)
			time.Sleep(time.Minute)
			s.publish("t", 1, numbers(0, 10)...)
			s.retain("changed", 2, "new")
			s.retain("cleared", 2, "")
			for range 8 {
				s.publish("t", 1, strings.Repeat(" ", 1<<20))
				time.Sleep(5 * time.Second)
			}
			s.a.cut(false)
			time.Sleep(2 * time.Minute)
			s.a.do(func() {
				if !maps.Equal(s.a.retained, map[string]string{"kept": "kept", "changed": "new"}) || slices.Contains(s.a.got[1:], "kept") {
					t.Errorf("the remote broker has %v after receiving %q", s.a.retained, s.a.got)
				}
			})
		})
	}
}

// While the backlog cannot be read, no remote change replaces a local one that may be in it. Both
// sides agree again once it can be read, without another connection.
func TestUnreadableBacklog(t *testing.T) {
	for _, setting := range []string{"cleanSession=false", "cleanSession=true"} {
		simulate(t, setting, func(t *testing.T, s *site) {
			settings := []string{
				"topics=# both 1", "notifications=false", "reconnectMin=1s", "reconnectMax=2s", "localCleanSession=false", setting,
			}
			s.a.retained = map[string]string{}
			s.start(settings...)
			want := s.beginOutage()
			s.unreadable.Store(true)
			s.start(settings...)
			s.retain("here/1", 1, "local")
			s.retain("here/2", 1, "")
			s.a.do(func() {
				for _, name := range []string{"here/1", "here/2", "here/3", "there/1", "there/3"} {
					s.a.retained[name] = "remote"
				}
				delete(s.a.retained, "there/2")
			})

			s.a.cut(false)
			time.Sleep(time.Minute)
			if got := s.retained()["here/1"]; got != "local" {
				t.Errorf("the unsent change was replaced by %q", got)
			}
			if got := s.retained(); got["here/3"] != "remote" || got["there/1"] != "remote" || got["there/2"] != "" {
				t.Errorf("topics without a local change do not follow the remote broker: %v", got)
			}

			s.unreadable.Store(false)
			time.Sleep(time.Minute)
			want["here/1"], want["here/3"], want["there/1"], want["there/3"] = "local", "remote", "remote", "remote"
			delete(want, "here/2")
			delete(want, "there/2")
			s.expectRetained(s.a, "after the backlog was read", want)
		})
	}
}
