//go:build rocketmq || long

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// awaitNone waits until find returns nothing. It fails at once if a client has recorded a fault.
func (s *site) awaitNone(what string, find func() []string) {
	s.t.Helper()
	var found []string
	testutil.Eventually(s.t, "there are no "+what, func() bool {
		found = find()
		s.checkNoFaults("while looking for " + what)
		return len(found) == 0
	}, func() string { return joinLines(found) })
}

// awaitConnects waits until awaitMoves has returned and every client is connected.
func (s *site) awaitConnects(awaitMoves func()) {
	s.t.Helper()
	var moved atomic.Bool
	go func() { awaitMoves(); moved.Store(true) }()
	s.awaitNone("clients that cannot connect", func() (offline []string) {
		if !moved.Load() {
			offline = append(offline, "a move has not ended")
		}
		for _, r := range s.roamers {
			r.mu.Lock()
			if r.link == nil {
				offline = append(offline, fmt.Sprint(r.id, ": ", r.refused))
			}
			r.mu.Unlock()
		}
		return offline
	})
}

// audit stops the traffic, and checks the deliveries and the retained messages of every node.
func (s *site) audit() {
	s.t.Helper()
	s.drain()
	s.awaitNone("messages that the group has missed", s.auditGroup)
	for i := range s.nodes {
		s.awaitNone(fmt.Sprint("wrong retained messages on node ", i), func() []string { return s.auditRetained(s.nodes[i]) })
	}
}

// auditGroup lists the streams with a message that no member has received. It fails the test if the
// group has received a QoS 2 message twice.
func (s *site) auditGroup() (missing []string) {
	for _, st := range s.members[0].streams {
		times := map[int]int{}
		for _, m := range s.members {
			m.mu.Lock()
			for n, count := range m.got[st].times {
				times[n] += count
				if times[n] > 1 && st.qos == 2 {
					m.noteFaultLocked("the group received %s %d times at QoS 2", st.payload(n), times[n])
				}
			}
			m.mu.Unlock()
		}
		if n := st.firstMissing(times); n >= 0 {
			missing = append(missing, string(st.payload(n)))
		}
	}
	return missing
}

// auditRetained lists the topics for which a new subscriber gets an outdated value, or none.
func (s *site) auditRetained(node *broker.Broker) (wrong []string) {
	var inbox mqtttest.Inbox
	c, err := mqtttest.OpenAsync(node.TCP, "auditor-"+node.TCP, &inbox)
	if err != nil {
		return []string{err.Error()}
	}
	defer c.Disconnect()
	if err := c.Subscribe(0, "presence/#", "up/state/#"); err != nil {
		return []string{err.Error()}
	}
	states := slices.DeleteFunc(slices.Clone(s.streams), func(st *stream) bool { return !st.retain })
	testutil.Within(time.Second, func() bool { return inbox.Len() >= len(states)+len(s.beacons) })
	values := inbox.Latest()
	for _, st := range states {
		if _, n, err := parse([]byte(values[st.topic])); err != nil || st.isSuperseded(n) {
			wrong = append(wrong, fmt.Sprintf("%s is %q, but a later value was acknowledged", st.topic, values[st.topic]))
		}
	}
	for _, b := range s.beacons {
		b.retry()
		if want := fmt.Sprint("online ", b.lastConnect()); values[b.topic] != want {
			wrong = append(wrong, fmt.Sprintf("%s is %q, want %q", b.topic, values[b.topic], want))
		}
	}
	return wrong
}

// awaitDiagnosis waits until status and doctor on every node name the broker in a problem, or until
// none of them does.
func (s *site) awaitDiagnosis(b *rocketmqtest.Broker, named bool) {
	s.t.Helper()
	isProblem := func(line string) bool {
		if !named && strings.Contains(line, "its topics moved to another broker") {
			return true
		}
		// A dead node's last report stays visible, but says nothing about the present.
		if strings.HasPrefix(line, "Past problem") {
			return false
		}
		// Both commands also name healthy brokers when they describe durability.
		return strings.Contains(line, b.Name) && !strings.HasPrefix(line, "ok") && !strings.Contains(line, "flushDiskType")
	}
	var all sync.WaitGroup // doctor can take seconds during an outage
	for i, node := range s.nodes {
		for command, evidence := range map[string]string{"status": "Health", "doctor": "the local broker is"} {
			all.Go(func() {
				for deadline := time.Now().Add(testutil.Timeout); ; testutil.WaitUntil(time.Now().Add(s.backoff)) {
					out := node.Diagnose(command)
					if strings.Contains(out, evidence) && slices.ContainsFunc(strings.Split(out, "\n"), isProblem) == named {
						return
					}
					if time.Now().After(deadline) {
						s.t.Errorf("%s on node %d should name %s: %t\n%s", command, i, b.Name, named, out)
						return
					}
				}
			})
		}
	}
	all.Wait()
}
