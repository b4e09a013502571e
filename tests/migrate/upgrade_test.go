//go:build long

package migrate_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The released binaries write a session log, which is then trimmed. The brokers are in memory, so
// that the log can be trimmed at a chosen offset, and two versions can start from the same data.
func TestSessionsOfReleases(t *testing.T) {
	v1, v2, v3 := broker.Released(t, "48117b1"), broker.Released(t, "04ad1fd"), broker.Released(t, "f08bad05")
	v4, v5, v6 := broker.Released(t, "51a2f37e"), broker.Released(t, "e3e72807"), broker.Released(t, "5fe25d37")
	v7, v8 := broker.Released(t, "dab92286"), broker.Released(t, "4e0bdac2")
	for name, programs := range map[string][]string{
		"0.1": {v1}, "0.2": {v2}, "0.3": {v3}, "0.3 not finalized": {v2, v3},
		"0.4": {v4}, "0.5": {v5}, "0.6": {v6}, "0.7": {v7}, "0.8": {v8},
	} {
		for _, rewritten := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", rewritten ", rewritten), func(t *testing.T) {
				t.Parallel()
				s := newOldSite(t)
				dir := s.writeSessions(programs, rewritten)
				log := s.system.SessionLog()
				for _, from := range []string{dir, t.TempDir()} {
					complete := rewritten || from == dir
					want := s.recoverSessions(v3, log, from)
					got := s.recoverSessions("", log, from, fmt.Sprint("finalizeUpgrade=", !complete))
					t.Logf("with dataDir %v: 0.3 recovers %v, and this version %v", from == dir, want, got)
					if !slices.Equal(got, want) || (complete && len(got) != oldSessions) {
						t.Error("sessions were lost")
					}
				}
			})
		}
	}
	for name, program := range map[string]string{"0.1": v1, "0.2": v2} {
		t.Run("refusals after "+name, func(t *testing.T) {
			t.Parallel()
			s := newOldSite(t)
			dir := s.writeSessions([]string{program}, false)
			log := s.system.SessionLog()
			s.expectRefusal(t.TempDir(), oldClient(0), "finalizeUpgrade=true")

			s.system.RestoreSessionLog(log)
			running := s.start(program, copyDir(t, dir))
			awaitHeartbeats(t, s.system)
			s.expectRefusal(dir, "upgrade all nodes to 0.3", "stop all old nodes")
			running.Kill()
			log = s.system.SessionLog()
			for _, next := range []string{program, ""} { // the refusal has not harmed the dataDir
				if got := s.recoverSessions(next, log, dir); len(got) != oldSessions {
					t.Errorf("program %q recovers only %v", next, got)
				}
			}
		})
	}
	t.Run("beside 0.3 before its first snapshot", func(t *testing.T) {
		t.Parallel()
		s := newOldSite(t)
		dir := s.writeSessions([]string{v2}, false)
		s.start(v3, dir)
		if got := s.listSessions(s.start("", t.TempDir())); len(got) != oldSessions {
			t.Errorf("recovered only %v", got)
		}
	})
}

const oldSessions = 6

func oldClient(i int) string { return fmt.Sprint("old-device-", i) }

// oldSite is a RocketMQ cluster on which several versions run in turn.
type oldSite struct {
	t       *testing.T
	system  *testkit.SystemBroker
	options broker.Options
}

func newOldSite(t *testing.T) *oldSite {
	f := testkit.StartFakeCluster(t, 1, "t", "MQTT_DEFAULT")
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.ListSystem = true
	return &oldSite{t: t, system: f.System, options: broker.Options{
		Kind: broker.Rocketmqtt, Namesrv: f.NameServer.Addr(), NoRace: true, Set: []string{"localAddress=127.0.0.1"},
	}}
}

func (s *oldSite) start(program, dir string, set ...string) *broker.Broker {
	o := s.options
	o.Program, o.Dir, o.Set = program, dir, slices.Concat(o.Set, set)
	return broker.Start(s.t, o)
}

// connect retries, because a node refuses a session while it lacks the session's state.
func (s *oldSite) connect(node *broker.Broker, i int, inbox *mqtttest.Inbox) (c *mqtttest.Async) {
	testutil.Eventually(s.t, oldClient(i)+" connects", func() bool {
		var err error
		c, err = mqtttest.OpenAsync(node.TCP, oldClient(i), inbox, mqtttest.Persistent)
		return err == nil
	}, node.Log)
	return c
}

// writeSessions runs the programs in turn on one dataDir, which it returns. The first records of
// all sessions are trimmed, either because of their age, after a rewrite, or early, as on a full
// disk.
func (s *oldSite) writeSessions(programs []string, rewritten bool) string {
	t, dir := s.t, s.t.TempDir()
	if rewritten {
		s.system.Backdate(40 * time.Hour) // more than half of the retention
	}
	node := s.start(programs[0], dir)
	for i := range oldSessions {
		c := s.connect(node, i, new(mqtttest.Inbox))
		testutil.Must(t, c.Subscribe(1, "t/all"))
		c.Disconnect()
	}
	s.connect(node, oldSessions, new(mqtttest.Inbox)).Disconnect() // the publisher
	for _, program := range programs[1:] {
		node.Stop()
		node = s.start(program, dir)
		testutil.Eventually(t, "the first snapshot", func() bool { return strings.Contains(node.Log(), "of another history") })
		awaitHeartbeats(t, s.system)
	}
	node.Stop()
	first := len(s.system.SessionLog())
	s.system.Backdate(0)
	node.Start()
	if rewritten {
		testutil.Eventually(t, "the sessions are rewritten", func() bool {
			n := 0
			for _, m := range s.system.SessionLog()[first:] {
				n += strings.Count(m.Payload, "t/all")
			}
			return n >= oldSessions
		}, node.Log)
	}
	awaitHeartbeats(t, s.system)
	for i := range oldSessions / 2 {
		s.connect(node, i, new(mqtttest.Inbox)).Disconnect()
	}
	publisher := s.connect(node, oldSessions, new(mqtttest.Inbox))
	testutil.Must(t, publisher.Publish("t/all", "pending", 1))
	publisher.Disconnect()
	node.Stop()
	s.system.TrimSessionLog(first)
	return dir
}

// awaitHeartbeats waits until the node must have read what is in the session log now. Only its
// heartbeats reveal a node's version, and it accepts clients before it has written the first one.
func awaitHeartbeats(t *testing.T, system *testkit.SystemBroker) {
	end := len(system.SessionLog())
	testutil.Eventually(t, "the session log grows", func() bool { return len(system.SessionLog()) >= end+4 })
}

// recoverSessions starts a program on copies of a session log and a dataDir; see listSessions.
func (s *oldSite) recoverSessions(program string, log []testkit.Sent, dir string, set ...string) []int {
	s.system.RestoreSessionLog(log)
	node := s.start(program, copyDir(s.t, dir), set...)
	defer node.Stop()
	return s.listSessions(node)
}

// listSessions returns the sessions that are present, each of which must get its pending message.
func (s *oldSite) listSessions(node *broker.Broker) (present []int) {
	for i := range oldSessions {
		inbox := new(mqtttest.Inbox)
		c := s.connect(node, i, inbox)
		if c.SessionPresent {
			_, err := inbox.Await("pending")
			testutil.Must(s.t, err)
			present = append(present, i)
		}
		c.Disconnect()
	}
	return present
}

func (s *oldSite) expectRefusal(dir string, texts ...string) {
	o := s.options
	o.Dir = dir
	out := broker.ExpectRefusal(s.t, o)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			s.t.Errorf("the refusal lacks %q:\n%s", text, out)
		}
	}
}

func copyDir(t *testing.T, from string) string {
	to := t.TempDir()
	testutil.Must(t, os.CopyFS(to, os.DirFS(from)))
	return to
}
