package bridge_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const declared = "remoteIsRocketmqtt=true"

// simulateHub runs a test for each way of knowing that the remote broker is rocketmqtt.
func simulateHub(t *testing.T, name string, test func(s *site, start func(topics string))) {
	for _, setting := range []string{"protocolVersion=5", declared} {
		simulate(t, name+" "+setting, func(_ *testing.T, s *site) {
			s.a.marks, s.a.retained = true, map[string]string{}
			s.a.connack.User = []mqtt.UserProperty{{Key: []byte("server"), Value: []byte("rocketmqtt")}}
			test(s, func(topics string) {
				s.start("topics="+topics, "notifications=false", "reconnectMin=1s", "reconnectMax=2s", setting)
				s.awaitAddress("a")
			})
		})
	}
}

func TestOldFilterWaitsForMarker(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rule, first, meanwhile, last string }{
		{"# in 1", "+# 1", "+# 1", "-a/+"},
		{"a/1 in 1", "+a/1 1", "+a/1 1", "-a/+"},
		{"a/1 in 0", "+a/1 1", "", "-a/+, +a/1 0"},
		{"a/+ in 0", "", "", "+a/+ 0"},
		{"a/+ out 1", "", "-a/+", ""},
	} {
		simulateHub(t, c.rule, func(s *site, start func(string)) {
			start("a/+ in 1")
			s.expectRequests("+a/+ 1")
			s.a.stall()
			start(c.rule)
			s.a.cut(false)
			time.Sleep(30 * time.Second)
			s.expectRequests(c.first)
			time.Sleep(15 * time.Minute)
			s.expectRequests(c.meanwhile)
			s.a.resume()
			s.expectRequests(c.last)
			if status := s.status(); len(status.Problems) > 0 || status.Received > 0 {
				s.t.Errorf("got %+v", status)
			}
		})
	}
}

func TestMarkerLimits(t *testing.T) {
	t.Parallel()
	simulateHub(t, "shared backlog", func(s *site, start func(string)) {
		s.a.delay = 100 * time.Millisecond
		start("$share/g/a in 1")
		s.a.stall()
		start("a in 1")
		s.a.cut(false)
		s.a.do(func() { s.a.stalled = false })
		for i := range uint16(200) {
			s.a.do(func() { s.a.send(message("a", "queued", 1, 1+i)) })
			time.Sleep(50 * time.Millisecond)
		}
		s.expectRequests("+$share/g/a 1, +a 1")
		time.Sleep(5 * time.Second)
		s.expectRequests("-$share/g/a, +a 1")
	})
	simulateHub(t, "refused filter", func(s *site, start func(string)) {
		s.a.noFilters, s.a.stalled = true, true
		start("a in 1")
		time.Sleep(2 * time.Minute)
		s.a.do(func() { s.a.noFilters = false })
		time.Sleep(5 * time.Minute)
		s.expectRequests("+a 1")
	})
	simulateHub(t, "another product takes over", func(s *site, start func(string)) {
		start("a in 1")
		s.a.stall()
		start("+ in 1")
		s.expectRequests("+a 1, ++ 1")
		want := "-a, ++ 1"
		s.a.do(func() {
			s.a.marks, s.a.stalled, s.a.connack.User = false, false, nil
			if s.a.version != mqtt.V5 {
				want = "+$SYS/caught-up 1, -$SYS/caught-up, " + want
			}
		})
		s.a.cut(false)
		time.Sleep(10 * time.Second)
		s.expectRequests(want)
	})
	simulate(t, "refused marker", func(_ *testing.T, s *site) {
		s.start("topics=a in 1")
		s.awaitAddress("a")
		s.a.do(func() { s.a.noFilters = true })
		s.start("topics=a out 1", declared)
		s.awaitAddress("a")
		s.expectRequests("+a 1, -a")
	})
}

func TestSlowHub(t *testing.T) {
	t.Parallel()
	simulateHub(t, "has deleted no value", func(s *site, start func(string)) {
		s.a.retained = map[string]string{"kept": "1", "deleted": "2"}
		start("+ in 1")
		s.expectHeard("2", "1")
		s.a.do(func() { s.a.stalled, s.a.retained = true, map[string]string{"kept": "1"} })
		s.a.cut(false)
		time.Sleep(15 * time.Minute)
		s.expectHeard()
		s.a.resume()
		s.expectRetained(s.a, "in the end", map[string]string{"kept": "1"})
	})
	simulateHub(t, "has ignored no message", func(s *site, start func(string)) {
		start("t out 1")
		s.a.stall()
		s.publish("t", 1, "0", "1")
		time.Sleep(20 * time.Second)
		s.a.resume()
		s.expectReceived(s.a, "0", "1")
		if status := s.status(); status.Connects != 1 || status.Rate != 0 {
			s.t.Errorf("got %+v", status)
		}
	})
	simulateHub(t, "has released no packet ID", func(s *site, start func(string)) {
		start("t out 2")
		s.a.do(func() { s.a.lose = losing(mqtt.PUBREC) })
		s.publish("t", 2, "before")
		s.stop()
		s.disk = vfs.NewMem()
		s.a.do(func() { s.a.lose, s.a.stalled = nil, true })
		start("t out 2")
		time.Sleep(45 * time.Second)
		s.a.cut(false)
		time.Sleep(5 * time.Second)
		s.a.resume()
		s.publish("t", 2, "after")
		s.expectReceived(s.a, "before", "after")
	})
	simulateHub(t, "sends no echo", func(s *site, start func(string)) {
		start("t both 1")
		s.a.stall()
		s.publish("t", 1, "on")
		s.a.do(func() { s.a.send(message("t", "on", 1, 1)) })
		s.expectHeard("on", "on")
	})
}

// newSlowLink returns an address that leads to b, with a round trip of two seconds.
func newSlowLink(b *broker) string {
	l, dial := memnet.Listen(b.t, "127.0.0.1:0"), memnet.Dialer(b.t)
	b.t.Cleanup(func() { time.Sleep(time.Minute) }) // the link empties its buffers
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := dial(b.t.Context(), "tcp", b.addr)
			if err != nil {
				_ = near.Close()
				continue
			}
			go carry(near, far, 0, time.Second)
			go carry(far, near, 0, time.Second)
		}
	}()
	return l.Addr().String()
}

// The backlog of a real hub takes over a minute to arrive. Its ACL does not allow $SYS topics.
func TestEditKeepsLongBacklog(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{declared, "protocolVersion=5"} {
		for _, rule := range testutil.Sample(1, []string{"a/# in 2", "a/1 in 2", "a/+ in 0"}) {
			testutil.Simulate(t, fmt.Sprint(rule, " ", setting), func(t *testing.T) {
				const count = 22
				acl := filepath.Join(t.TempDir(), "acl")
				testutil.Must(t, os.WriteFile(acl, []byte("topic readwrite a/#\n"), 0o600))
				hub := newBroker(t).start("maxInflight=1", "aclFile="+acl)
				address := ".address=" + newSlowLink(hub)
				edge := newBroker(t).start(address, ".topics=a/+ in 2", "."+setting, ".notifications=false")
				edge.awaitState("connected")
				edge.stop()
				time.Sleep(5 * time.Second)
				device := hub.client("device")
				for _, payload := range numbers(0, count) {
					device.Publish("a/1", payload, 2)
				}

				edge.start(address, ".topics="+rule, "."+setting, ".notifications=false")
				time.Sleep(2 * time.Minute)
				edge.await("all have arrived", func(s *admin.Bridge) bool { return s.Received == count && s.Dropped == 0 })
				if got := hub.get("/client?id=edge"); strings.Contains(got, `"a/+"`) != strings.HasPrefix(rule, "a/+") {
					t.Errorf("the hub has %s", got)
				}
			})
		}
	}
}
