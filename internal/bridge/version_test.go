package bridge_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// negotiate is simulate for a bridge that has no protocolVersion.
func negotiate(t *testing.T, name string, test func(*testing.T, *site)) {
	simulate(t, name, func(t *testing.T, s *site) {
		s.negotiates = true
		test(t, s)
	})
}

func (s *site) expectVersion(want mqtt.Version) {
	s.t.Helper()
	s.awaitAddress("a")
	s.a.do(func() {
		if s.a.version != want {
			s.t.Fatalf("the bridge uses %v, want %v", s.a.version, want)
		}
	})
}

// The ways in which MQTT 3 brokers answer the CONNECT of MQTT 5.
var answersToV5 = map[string]string{
	"a refusal": "\x20\x02\x00\x01", "a misread client ID": "\x20\x02\x00\x02", "an acceptance in the wrong format": "\x20\x02\x00\x00",
	"a protocol error": "\x20\x03\x00\x82\x00", "a close": "close", "silence": "silence",
}

func TestFallbackFromMQTT5(t *testing.T) {
	t.Parallel()
	for name, answer := range answersToV5 {
		negotiate(t, name, func(_ *testing.T, s *site) {
			s.a.toV5 = answer
			s.start("topics=t out")
			s.publish("t", 1, "0")
			s.expectVersion(mqtt.V311)
			s.expectPrivate(true)
			time.Sleep(time.Hour)
			s.expectReceived(s.a, "0")
			s.a.do(func() {
				if s.a.connects != 1 || s.a.attempts > 25 {
					s.t.Errorf("an hour took %d connections and %d attempts", s.a.connects, s.a.attempts)
				}
				s.a.toV5 = ""
			})

			s.a.cut(false)
			time.Sleep(time.Minute)
			s.expectVersion(mqtt.V5)
		})
	}

	negotiate(t, "not with a stated version", func(t *testing.T, s *site) {
		s.a.toV5 = "close"
		s.start("topics=t out", "protocolVersion=5")
		time.Sleep(time.Minute)
		if status := s.status(); status.Connects != 0 {
			t.Errorf("got %+v", status)
		}
	})

	negotiate(t, "not after a wrong password", func(t *testing.T, s *site) {
		s.a.toV5 = "\x20\x03\x00\x86\x00"
		s.start("topics=t out")
		if status := s.status(); status.Connects != 0 || !strings.Contains(status.Err, "0x86") {
			t.Errorf("got %+v", status)
		}
	})
}

// No message of the backlog may lose its properties because an outage has ended at a bad moment.
func TestOutageEndsBetweenVersions(t *testing.T) {
	t.Parallel()
	for closes := 1; closes <= 5; closes++ {
		negotiate(t, fmt.Sprint("after ", closes, " attempts"), func(t *testing.T, s *site) {
			s.a.closes, s.a.delay = closes, 100*time.Millisecond
			s.a.onPublish = func(*mqtt.Publish) {
				if s.a.version != mqtt.V5 {
					t.Errorf("a message was sent in %v", s.a.version)
				}
			}
			s.start("topics=t out")
			s.publish("t", 1, "0")
			s.expectVersion(mqtt.V5)
			s.expectReceived(s.a, "0")
		})
	}
}

// The bridge takes the last place on a hub, so its own connection makes the next attempts fail.
func TestFullHubDoesNotKeepTheFallback(t *testing.T) {
	t.Parallel()
	for _, lost := range []mqtt.Type{mqtt.PUBLISH, mqtt.PUBREC, mqtt.PUBREL, mqtt.PUBCOMP} {
		negotiate(t, fmt.Sprint("with a lost ", lost), func(t *testing.T, s *site) {
			s.a.toV5 = "close"
			s.start("topics=t both 2", "keepAlive=1h")
			s.expectVersion(mqtt.V311)
			time.Sleep(15 * time.Minute)

			// The change of version finds an exchange open.
			s.a.do(func() {
				s.a.toV5 = ""
				s.a.lose = func(kind mqtt.Type, _ bool) bool { return kind == lost && s.a.version != mqtt.V5 }
			})
			s.publish("t", 2, "0", "1")
			time.Sleep(5 * time.Minute)
			s.expectVersion(mqtt.V5)
			s.expectReceived(s.a, "0", "1")
		})
	}

	negotiate(t, "at a later address", func(_ *testing.T, s *site) {
		s.b.down, s.a.toV5 = true, "close"
		s.start("topics=t out", "address=b,a")
		s.expectVersion(mqtt.V311)
		s.a.do(func() { s.a.toV5 = "" })
		time.Sleep(time.Minute)
		s.expectVersion(mqtt.V5)
	})
}

func TestFallbackIsShown(t *testing.T) {
	testutil.Simulate(t, "in the API and the log", func(t *testing.T) {
		s := newScript(t)
		edge := newBroker(t).start(".address="+s.addr, ".notifications=false", ".attemptUnsubscribe=false", ".topics=t")
		s.accept(&mqtt.Connack{Code: mqtt.UnsupportedProtocolVersion})
		p := s.accept(&mqtt.Connack{})
		edge.awaitState("connected")
		if got := edge.get("/bridges"); !strings.Contains(got, `"3.1.1"`) || !strings.Contains(got, "0x84") {
			t.Errorf("the API shows %s", got)
		}
		if log := edge.node.Log(); !strings.Contains(log, "bridge has fallen back to MQTT 3.1.1") {
			t.Errorf("the log is\n%s", log)
		}

		p.close()
		s.accept(&mqtt.Connack{})
		edge.awaitState("connected")
		if got := edge.get("/bridges"); strings.Contains(got, "3.1.1") || strings.Contains(got, "0x84") {
			t.Errorf("the API shows %s", got)
		}
	})
}

// A change of the version keeps the remote session and its backlog, and lets no message return.
func TestChangeOfVersion(t *testing.T) {
	t.Parallel()
	plain, private := []string{".protocolVersion=3.1.1", ".tryPrivate=false"}, []string{".protocolVersion=3.1.1"}
	for _, steps := range [][][]string{{private, nil, private}, {plain, nil, plain}} {
		testutil.Simulate(t, fmt.Sprint(steps[0]), func(t *testing.T) {
			hub, edge := newBroker(t).start(), newBroker(t)
			for i, settings := range steps {
				edge.start(append([]string{".address=" + hub.addr, ".topics=t both"}, settings...)...)
				edge.awaitState("connected")
				edge.client("device").Publish("t", "up", 1)
				time.Sleep(time.Minute)
				if s := edge.status(); s.Sent != 1 || s.Received != int64(min(i, 1)) {
					t.Fatalf("step %d: %+v", i, s)
				}
				edge.stop()
				time.Sleep(time.Minute)
				hub.client("office").Publish("t", "down", 1)
			}
		})
	}
}

// Up to 0.8, a rule without a QoS meant 0, which both brokers have stored.
func TestRuleWithoutQoSKeepsAnOutage(t *testing.T) {
	testutil.Simulate(t, "after QoS 0", func(t *testing.T) {
		hub, edge := newBroker(t).start(), newBroker(t)
		for _, b := range []*broker{hub, edge.start(".address="+hub.addr, ".topics=up out 0; down in 0", ".protocolVersion=3.1.1")} {
			c := b.client("sleeper", mqtttest.Persistent)
			c.Subscribe(map[*broker]string{hub: "up", edge: "down"}[b], 1)
			c.Disconnect()
		}
		edge.awaitState("connected")
		settings := []string{".address=" + hub.addr, ".topics=up; down in"}
		edge.start(settings...).awaitState("connected")

		hub.stop()
		edge.awaitState("disconnected")
		edge.client("meter").Publish("up", "reading", 1)
		edge.stop()
		hub.start().client("office").Publish("down", "command", 1)
		edge.start(settings...)
		hub.client("sleeper", mqtttest.Persistent).ReceiveMessage("up", "reading", 1)
		edge.client("sleeper", mqtttest.Persistent).ReceiveMessage("down", "command", 1)
	})

	negotiate(t, "a remote broker that has only QoS 0", func(t *testing.T, s *site) {
		s.a.connack.MaximumQoS, s.a.down = new(byte(0)), true
		s.a.onPublish = func(p *mqtt.Publish) {
			if p.QoS != 0 {
				t.Errorf("got %+v", p)
			}
		}
		s.start("topics=t both")
		s.publish("t", 1, "0")
		s.a.cut(false)
		s.expectVersion(mqtt.V5)
		s.expectReceived(s.a, "0")
	})
}
