package bridge_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// There is memory for one large message at a time. The bridge up fails in various ways while it
// has that memory, and must neither keep it from the bridge x nor wait for it forever.
func TestLargeMessagesTakeTurns(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*imitation){
		"refused":      func(b *imitation) { b.decide = refusePrefix("", refuse) },
		"ignored":      func(b *imitation) { b.decide = refusePrefix("", ignore) },
		"closed":       func(b *imitation) { b.decide = refusePrefix("", hangUp) },
		"dead link":    func(b *imitation) { b.lose, b.down = losing(mqtt.PUBLISH), true },
		"session lost": func(b *imitation) { b.lose, b.down, b.present = losing(mqtt.PUBREL), true, false },
	} {
		for qos := byte(1); qos <= 2; qos++ {
			simulate(t, fmt.Sprint(name, " QoS ", qos), func(t *testing.T, s *site) {
				s.memory = 96 << 10
				padding := strings.Repeat(" ", 20<<10)
				s.start("topics=none", "protocolVersion=5")
				s.retain("copied", 1, "copy"+padding)
				s.bridges.Stop(t.Context())
				s.a.do(func() { fail(s.a); s.a.down = false })
				s.start("topics=+ out 2", "protocolVersion=5", "notifications=false", "bridge.x.address=b", "bridge.x.topics=+ out 2")
				s.a.do(func() { fail(s.a) })
				for _, n := range numbers(0, 6) {
					s.publish("t", qos, "large"+n+padding, "small"+n)
				}
				s.within(30*time.Second, "the other bridge sends all", func() bool { return s.b.distinct() == 13 })
				time.Sleep(time.Minute)
				s.a.do(func() { s.a.decide = nil })
				s.a.cut(false)
				s.within(10*time.Minute, "the first one recovers", func() bool { return s.a.distinct() == 13 && s.status().Lag == 0 })
				got := slices.DeleteFunc(s.a.received(), func(payload string) bool { return strings.HasPrefix(payload, "copy") })
				if qos == 2 && len(got) != 12 {
					t.Errorf("the remote broker got %q", got)
				}
			})
		}
	}
}

// More topics change during an outage than the bridge can remember.
func TestMoreTopicsThanMemory(t *testing.T) {
	simulate(t, "QoS 0", func(_ *testing.T, s *site) {
		s.memory, s.a.retained = 48<<10, map[string]string{}
		s.start("topics=+ both 0")
		want := map[string]string{}
		for _, value := range []string{"old", "new"} {
			s.a.cut(true)
			for _, name := range numbers(0, 1200) {
				s.retain(name, 0, value)
				want[name] = value
			}
			s.a.cut(false)
			time.Sleep(5 * time.Minute)
			s.expectRetained(s.a, "after the outage", want)
		}
	})
}

// The link fails while the table of echoes is full, and its oldest message is unacknowledged.
func TestResendWithoutRoomForEchoes(t *testing.T) {
	simulate(t, "behind one QoS 1 message", func(_ *testing.T, s *site) {
		s.memory = 48 << 10
		s.start("topics=t both 1")
		s.awaitAddress("a")
		s.a.do(func() { s.a.lose = losing(mqtt.PUBLISH) })
		s.publish("t", 1, "first")
		for range 1000 {
			s.publish("t", 0, "lost")
		}
		s.a.cut(false)
		time.Sleep(time.Minute)
		s.expectReceived(s.a, "first")
	})
}
