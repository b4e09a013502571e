package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// closedGroups admits the user device, who may read only its own topics, to all groups.
func closedGroups(t *testing.T, more ...string) *acl.Rules {
	return rulesOf(t, append([]string{"user device", "topic read device/#", "topic read $share/#", "user worker"}, more...)...)
}

func (b *broker) awaitSuspended(remedy string) {
	b.t.Helper()
	testutil.Eventually(b.t, "the search is current", func() bool {
		s := b.m.SuspendedMembers()
		return (s == nil && remedy == "") || (s != nil && remedy != "" && s.Count == 1 && strings.Contains(s.Remedy, remedy))
	})
}

func TestSuspendedMemberKeepsTheBacklog(t *testing.T) {
	for _, state := range []string{"connected", "offline", "resumed", "restarted"} {
		for remedy, lines := range map[string][]string{"topic read " + mixedGroup: {"topic read +/+"}, "topic consume " + mixedGroup: nil} {
			testutil.Simulate(t, state+", "+remedy, func(t *testing.T) {
				b := newBroker(t, ruled(mixedRules(t)), knownUsers)
				worker := b.joinMixed("worker", keep)
				if state != "connected" {
					worker.gone()
				}
				b.rules = closedGroups(t, lines...)
				if state == "restarted" {
					b.restart()
				} else {
					b.m.SetRules(b.rules)
				}
				if state == "resumed" || state == "restarted" {
					worker, _ = b.connect(mqtt.V5, "worker", as("worker"), keep)
				}
				b.awaitSuspended(remedy)

				device := b.joinMixed("device")
				pub, _ := b.connect(mqtt.V5, "pub", as("all"))
				for _, name := range []string{"worker/1", "device/1", "worker/2"} {
					pub.send(name, "m", 1)
				}
				device.wantTopics("device/1")
				time.Sleep(time.Second) // the group reviews what its members have declined
				if wants, err := b.m.narrowGroup(mixedGroup); err != nil || !wants(&store.Record{Topic: "worker/1"}) {
					t.Errorf("the store may delete the backlog: %v", err)
				}
				if state != "offline" {
					worker.nothing()
				}

				b.m.SetRules(closedGroups(t, append(lines, remedy)...))
				if state == "offline" {
					worker, _ = b.connect(mqtt.V5, "worker", as("worker"), keep)
				}
				worker.wantTopics("worker/1", "worker/2")
				b.awaitDropped(drop.NoReader, 0)
				b.awaitSuspended("")
			})
		}
	}
}

func TestSuspensionEndsWithTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(mixedRules(t)), knownUsers)
		worker := b.joinMixed("worker", keep)
		b.m.SetRules(closedGroups(t))
		b.awaitSuspended("topic consume")
		worker.packet(&mqtt.Disconnect{HasSessionExpiry: true})
		worker.gone()
		b.awaitSuspended("")
		if names := b.m.GroupNames(); len(names) > 0 {
			t.Errorf("%q is left", names)
		}
	})
}

func TestJoiningNeedsAGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log), ruled(mixedRules(t)), knownUsers)
		worker := b.joinMixed("worker") // it has no session to keep
		b.m.SetRules(closedGroups(t, "topic read #"))
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("worker/1", "m", 1)
		worker.nothing()
		if code := worker.subscribe("$share/other/#", 1); code != mqtt.NotAuthorized {
			t.Errorf("got %v", code)
		}
		wantLine(t, log, "may not use this filter or group", "topic read $share/other/#")
	})
}

func TestSuspendedMemberCompletesItsDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(mixedRules(t)), knownUsers)
		worker, _ := b.connect(mqtt.V5, "worker", as("worker"), keep)
		worker.subscribe(mixedGroup, 2)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("worker/1", "m", 2)
		worker.wantPublish("worker/1", "m", 2)
		b.m.SetRules(closedGroups(t, "topic read #"))
		worker.gone()
		worker, _ = b.connect(mqtt.V5, "worker", as("worker"), keep)
		worker.wantPublish("worker/1", "m", 2)
	})
}

// The node of a suspended member must neither keep a part of the group's messages, nor drop any.
func TestClusterPassesSuspendedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		setRules := func(r *acl.Rules) {
			for _, n := range c.nodes {
				n.m.SetRules(r)
			}
		}
		setRules(mixedRules(t))
		worker, device := c.nodes[0].joinMixed("worker", keep), c.nodes[1].joinMixed("device")
		setRules(closedGroups(t, "topic read #"))
		pub, _ := c.nodes[0].connect(mqtt.V5, "pub", as("all"))
		var forDevice, forWorker []string
		for i := range 40 {
			forDevice, forWorker = append(forDevice, fmt.Sprint("device/", i)), append(forWorker, fmt.Sprint("worker/", i))
			pub.send(forDevice[i], "m", 1)
			pub.send(forWorker[i], "m", 1)
		}
		device.wantTopics(forDevice...)
		time.Sleep(time.Second)
		worker.nothing()
		c.nodes[0].awaitSuspended("topic read")

		setRules(closedGroups(t, "topic read #", "topic read $share/#"))
		worker.wantTopics(forWorker...)
	})
}
