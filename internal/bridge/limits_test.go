package bridge_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A copy has no position in the session, so only the mirror can remember it across a restart.
func TestRefusedCopySurvivesRestart(t *testing.T) {
	simulate(t, "new bridge", func(t *testing.T, s *site) {
		s.a.decide = refusePrefix("bad", hangUp)
		s.start("topics=other out 1")
		s.retain("t", 1, "bad t")
		s.start("topics=t out 1")
		s.within(time.Minute, "the copy is set aside", func() bool { return s.status().SetAside == 1 })
		time.Sleep(time.Minute)

		s.a.cut(true)
		s.start("topics=t out 1")
		s.a.do(func() { s.a.decide = nil })
		s.a.cut(false)
		time.Sleep(time.Minute)
		s.expectReceived(s.a, "bad t")
	})
}

// The publisher of an incoming message cannot be told, so a limit clears the older value.
func TestIncomingValueAtLimit(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"maxRetainedBytes=1MB", "maxPayloadSize=1000", "maxPacketSizeInByte=1024"} {
		for qos := range byte(3) {
			testutil.Simulate(t, fmt.Sprint(limit, "/qos", qos), func(t *testing.T) {
				cloud := newBroker(t).start()
				edge := newBroker(t).start(limit, ".address="+cloud.addr, ".topics=# both 2", ".notifications=false")
				edge.awaitState("connected")
				time.Sleep(time.Minute)

				device := cloud.client("device")
				device.PublishRetained("door", "locked", qos)
				device.PublishRetained("door", strings.Repeat("x", 1<<20), qos)
				device.PublishRetained("next", "passes", qos)
				time.Sleep(time.Minute)
				if got := edge.get("/retained?filter=%23"); strings.Contains(got, "door") || !strings.Contains(got, "next") {
					t.Errorf("the retained messages are %.500s", got)
				}

				edge.start(limit, ".address="+cloud.addr, ".topics=# both 2", ".notifications=false")
				time.Sleep(time.Minute)
				if !strings.Contains(cloud.get("/retained?filter=door"), `"topic":"door"`) {
					t.Error("the remote value was cleared too")
				}
			})
		}
	}
}

func publishReadings(c *mqtttest.Client, count int) {
	for range count {
		c.Publish("t", strings.Repeat("x", 940), 1)
		c.Publish("other", "not forwarded", 1)
	}
	time.Sleep(5 * time.Second)
}

func (b *broker) expectProblems(want ...string) {
	b.t.Helper()
	got := b.get("/overview")
	for _, text := range want {
		if !strings.Contains(got, text) {
			b.t.Errorf("the problems lack %q: %s", text, got[max(strings.Index(got, "BridgeDown"), 0):])
		}
	}
}

func TestOutageShowsQueueLimit(t *testing.T) {
	testutil.Simulate(t, "raised in time", func(t *testing.T) {
		cloud := newBroker(t)
		settings := []string{".address=" + cloud.addr, ".topics=t out 1", ".maxInflight=4", ".reconnectMax=1s"}
		edge := newBroker(t).start(append(settings, ".maxQueuedMessages=20")...)
		publishReadings(edge.client("device"), 5)
		edge.expectProblems("25% of bridge.up.maxQueuedMessages (5 of 20 messages)")
		publishReadings(edge.client("device"), 25)
		edge.expectProblems("(30 of 20 messages)", "raise bridge.up.maxQueuedMessages")

		edge.node.Reload(edge.configure(append(settings, ".maxQueuedMessages=30")...))
		time.Sleep(5 * time.Second)
		edge.expectProblems("(30 of 30 messages)")
		cloud.start()
		time.Sleep(time.Minute)
		if s := edge.status(); s.Sent != 30 || s.Dropped != 0 || strings.Contains(edge.get("/overview"), "its backlog is at") {
			t.Errorf("after the outage: %+v", s)
		}
	})

	testutil.Simulate(t, "dropped", func(t *testing.T) {
		cloud := newBroker(t)
		edge := newBroker(t).start(".address="+cloud.addr, ".topics=t out 1", ".maxQueuedMessages=2", ".reconnectMax=1s")
		publishReadings(edge.client("device"), 3)
		cloud.start()
		time.Sleep(time.Minute)
		if log := edge.node.Log(); !strings.Contains(log, "direction=out count=1") || strings.Contains(log, `topic=""`) {
			t.Errorf("the log does not count the drop:\n%s", log)
		}
	})
}

func TestOutageShowsOtherLimits(t *testing.T) {
	for name, settings := range map[string]func(addr string) []string{
		"bridge":  func(addr string) []string { return []string{".address=" + addr, ".topics=t out 1", ".reconnectMax=1m"} },
		"webhook": func(addr string) []string { return []string{"webhook.up.url=http://" + addr, "webhook.up.topics=t"} },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			edge := newBroker(t).start(append(settings(newBroker(t).addr), "maxMessageExpiry=10m", "retentionBytes=10MB")...)
			publishReadings(edge.client("device"), 110)
			time.Sleep(6 * time.Minute)
			edge.expectProblems("60% of maxMessageExpiry", "raise maxMessageExpiry", " 1% of retentionBytes")

			time.Sleep(5 * time.Minute) // they expire
			edge.client("device").Publish("t", "new", 1)
			time.Sleep(30 * time.Second)
			edge.expectProblems("% of maxMessageExpiry (a message has waited 2", " 0% of retentionBytes")
		})
	}
}
