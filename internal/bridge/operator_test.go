package bridge_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (s *site) rewind() {
	_, err := s.sessions.RewindSession(s.t.Context(), "$bridge/up", "beginning")
	testutil.Must(s.t, err)
}

func (s *site) discard() {
	_, err := s.sessions.EndSession(s.t.Context(), "$bridge/up")
	testutil.Must(s.t, err)
}

func (s *site) rename(name string, settings ...string) {
	specs := s.configure(settings...)
	specs[0].(*bridge.Config).Name = name
	s.bridges.Reload(s.t.Context(), specs)
}

// backUp copies the disk of the running site. The next start after restore uses that copy.
func (s *site) backUp() (restore func()) {
	time.Sleep(3 * time.Second)
	saved := vfs.NewMem()
	_, err := vfs.Clone(s.disk, saved, "data", "data")
	testutil.Must(s.t, err)
	return func() {
		s.stop()
		s.disk, s.restored = saved, true
	}
}

func (b *imitation) retain(name, payload string) {
	b.do(func() {
		p := &mqtt.Publish{Topic: []byte(name), Payload: []byte(payload), Retain: true}
		b.publish(p)
		b.send(p)
	})
	time.Sleep(time.Second)
}

// Both sides change values during an outage, in which the operator also does something.
func TestOperatorKeepsRetainedChanges(t *testing.T) {
	t.Parallel()
	const narrow, wide = "topics=+/+ both 1", "topics=# both 1"
	for name, c := range map[string]struct {
		act      func(*site)
		conflict string
	}{
		"edit":    {func(s *site) { s.start(narrow) }, "here"},
		"rewind":  {(*site).rewind, "here"},
		"discard": {(*site).discard, "here"},
		"removal": {func(s *site) { s.rename("other", wide); s.rename("up", wide) }, "there"},
		"restore": {func(s *site) { s.backUp()(); s.start(wide) }, "there"},
	} {
		for _, restart := range []bool{false, true} {
			simulate(t, fmt.Sprint(name, " restart ", restart), func(_ *testing.T, s *site) {
				s.a.retained = map[string]string{}
				s.start(wide, "reconnectMin=1s", "reconnectMax=2s")
				want := s.beginOutage()
				s.retain("here/1", 1, "here")
				s.retain("there/1", 1, "here")
				s.retain("here/2", 1, "")
				s.a.retain("here/1", "there")
				s.a.retain("here/3", "there")
				s.a.retain("there/2", "") // not queued, so it is only an absence
				want["here/1"], want["there/1"], want["here/3"] = c.conflict, "here", "there"
				delete(want, "here/2")
				c.act(s)
				time.Sleep(3 * time.Second)
				if restart {
					s.start(wide)
				}
				for _, when := range []string{"after the outage", "after a reconnect"} {
					s.a.cut(false)
					time.Sleep(time.Minute)
					s.expectRetained(s.a, when, want)
				}
			})
		}
	}
}

func TestReplayIsNotAChange(t *testing.T) {
	t.Parallel()
	const topics = "topics=t both 1"
	for _, how := range []string{"rewind", "restore", "rename", "edit", "client ID"} {
		simulate(t, how, func(_ *testing.T, s *site) {
			s.a.retained, s.a.down = map[string]string{}, true
			s.start(topics)
			s.retain("t", 1, "old")
			restore := s.backUp()
			s.a.cut(false)
			s.awaitAddress("a")
			s.a.cut(true)
			s.a.retain("t", "new")
			switch how {
			case "rewind":
				s.rewind()
			case "restore":
				restore()
				s.start(topics)
			case "rename":
				s.rename("other", topics)
			case "edit":
				s.start("topics=+ both 1")
			default:
				s.a.do(func() { s.a.present = false })
				s.start(topics, "clientId=other")
			}
			s.a.cut(false)
			time.Sleep(time.Minute)
			s.expectRetained(s.a, "in the end", map[string]string{"t": "new"})
		})
	}
}

func TestRestoreKeepsNewerOneWayValue(t *testing.T) {
	simulate(t, "out", func(_ *testing.T, s *site) {
		s.start("topics=t out 1")
		s.retain("t", 1, "old")
		time.Sleep(time.Minute)
		restore := s.backUp()
		s.retain("t", 1, "new")
		restore()
		s.start("topics=t out 1")
		time.Sleep(time.Minute)
		s.expectReceived(s.a, "old", "new")
	})
}

// The changes are beyond the relay's window, so only the comparison finds them.
func TestDiscardedChangesArrive(t *testing.T) {
	t.Parallel()
	for _, direction := range []string{"out", "both"} {
		simulate(t, direction, func(_ *testing.T, s *site) {
			s.a.retained = map[string]string{}
			s.start("topics=+ "+direction+" 1", "maxInflight=1")
			s.retain("changed", 1, "old")
			s.awaitAddress("a")
			s.a.cut(true)
			s.publish("t", 1, numbers(0, 5)...)
			s.retain("changed", 1, "new")
			s.retain("added", 1, "new")
			s.discard()
			s.a.cut(false)
			time.Sleep(time.Minute)
			s.expectRetained(s.a, "in the end", map[string]string{"changed": "new", "added": "new"})
		})
	}
}

// The remote session holds packet IDs of which the bridge has no record.
func TestUnknownPacketIDs(t *testing.T) {
	t.Parallel()
	settings := []string{"topics=t out 2", "notifications=false"}
	for _, how := range []string{"restore", "empty disk"} {
		simulate(t, how, func(_ *testing.T, s *site) {
			s.start(settings...)
			restore := s.backUp()
			s.a.do(func() { s.a.lose = losing(mqtt.PUBREC) })
			s.publish("t", 2, "before")
			s.a.cut(true)
			restore()
			if how != "restore" {
				s.disk, s.restored = vfs.NewMem(), false
			}
			s.start(settings...)
			s.publish("t", 2, "0", "1")
			s.a.reconnectUntil(100)
			s.start(settings...)
			s.a.cut(false)
			s.awaitAddress("a")
			s.expectReceived(s.a, "before", "0", "1")
		})
	}
}

// The backup holds the ID of an incoming message, which the remote broker has reused since.
func TestRestoredIncomingPacketID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t in 2")
		p := s.accept(&mqtt.Connack{})
		p.grantSubscription(mqtt.GrantedQoS2)
		p.send(message("t", "on", 2, 7))
		p.expectAck(mqtt.PUBREC, 7)
		edge.stop()
		var archive bytes.Buffer
		testutil.Must(t, backup.WriteStopped(&archive, edge.dir, "test"))
		r, err := backup.NewReader(&archive)
		testutil.Must(t, err)
		_, err = r.Restore(edge.dir, true)
		testutil.Must(t, err)
		sub := edge.start(s.settings(".topics=t in 2")...).subscriber("sub", "t")
		s.accept(&mqtt.Connack{SessionPresent: true}).send(message("t", "on", 2, 7))
		sub.ReceiveMessage("t", "on", 2)
	})
}

// The old subscription stays as it is while the remote session is sending its backlog.
func TestChangedInRule(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rule, first, later string
		arrive             bool
	}{
		{"# in 1", "+# 1", "-a/+, +# 1", true},
		{"a/1 in 0", "+a/1 1", "-a/+, +a/1 0", true},
		{"a/+ in 0", "", "+a/+ 0", true},
		{"a/+ in 2", "+a/+ 2", "+a/+ 2", true},
		{"+ in 1 here/ a/", "", "+a/+ 1", true},
		{"+ in 1 a/ b/", "+b/+ 1", "-a/+, +b/+ 1", false},
		{"a/+ out 1", "", "-a/+", false},
	} {
		simulate(t, c.rule, func(t *testing.T, s *site) {
			s.a.delay = 100 * time.Millisecond
			s.start("topics=a/+ in 1", "notifications=false")
			s.awaitAddress("a")
			s.expectRequests("+a/+ 1")
			const count = 60
			for range 2 { // a restart interrupts the change
				s.start("topics="+c.rule, "notifications=false")
				time.Sleep(150 * time.Millisecond)
				for i := range uint16(count) {
					s.a.do(func() { s.a.send(message("a/1", "queued", 1, 1+i)) })
					time.Sleep(50 * time.Millisecond)
				}
				time.Sleep(51 * time.Millisecond)
				if c.arrive {
					s.expectHeard(slices.Repeat([]string{"queued"}, count)...)
				} else if n := s.status().Dropped[consumer.DropUnmapped]; n != count {
					t.Errorf("%d messages were counted", n)
				}
			}
			s.expectRequests(c.first)
			time.Sleep(5 * time.Second)
			s.expectRequests(c.later)
		})
	}
}

func TestStatusValuesAreForwarded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud := newBroker(t).start()
		edge := newBroker(t).start()
		edge.node.Reload(edge.configure(".address="+cloud.addr, `.topics=$SYS/broker/version out 0 "" site/`))
		cloud.subscriber("sub", "site/#").Receive()
	})
}

// rocketmqtt hides the bridge's own values from its snapshots.
func TestRestoreRecallsOwnValues(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.1", "5"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				hub := newBroker(t).start()
				there := hub.subscriber("sub", "t/#")
				settings := []string{".address=" + hub.addr, ".topics=t/# both 1", ".protocolVersion=" + version}
				edge := newBroker(t)
				set := func(name, value string) {
					edge.awaitState("connected")
					p := &mqtt.Publish{Topic: []byte(name), Payload: []byte(value), QoS: 1, PacketID: 1, Retain: true}
					edge.client("device").PublishPacket(p)
					there.ReceiveMessage(name, value, 1)
				}
				edge.start(settings...)
				set("t/limit", "old")
				edge.stop()
				var archive bytes.Buffer
				testutil.Must(t, backup.WriteStopped(&archive, edge.dir, "test"))
				edge.start(settings...)
				set("t/limit", "new")
				edge.stop()
				r, err := backup.NewReader(&archive)
				testutil.Must(t, err)
				_, err = r.Restore(edge.dir, true)
				testutil.Must(t, err)
				edge.start(settings...)
				testutil.Eventually(t, "the value is back",
					func() bool { return strings.Contains(edge.get("/retained?filter=t/limit"), `"new"`) },
					func() string { return edge.get("/retained?filter=t/limit") })
				set("t/end", "nothing was sent again")
			})
		})
	}
}
