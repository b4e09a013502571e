package session

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// answersSlowly returns an authorization server that denies the topic "secret", and decides about
// the topics that begin with "slow" only when answer is called.
func answersSlowly(t *testing.T) (option func(*broker), answer func()) {
	gate := make(chan struct{})
	option = checkedBy(func(_ context.Context, q *auth.AuthzRequest) (bool, error) {
		if strings.HasPrefix(q.Topic, "slow") {
			testutil.Hold(t, gate)
		}
		return q.Topic != "secret", nil
	})
	return option, func() {
		close(gate)
		testutil.Settle(t)
	}
}

// qos0Wait is one reason for which a QoS 0 message waits in memory.
type qos0Wait struct {
	name string
	// begin makes the next QoS 0 message with RETAIN on the topic "t" wait, until end is called.
	// The subscriber then also gets a message on each of the topics in others.
	begin  func(sub, pub *client, answer func()) (end func())
	others []string
}

func qos0Waits() []qos0Wait {
	return []qos0Wait{
		{"backlog", func(sub, pub *client, _ func()) func() {
			sub.full.Store(true)
			pub.send(inQueueOf("t"), "older", 1)
			return sub.makeRoom
		}, []string{inQueueOf("t")}},
		{"authorization server", func(_, pub *client, answer func()) func() {
			pub.send("slow", "older", 0)
			return answer
		}, []string{"slow"}},
	}
}

// Wherever a QoS 0 message waits, it keeps its content, and is either delivered or counted.
func TestFateOfWaitingQoS0(t *testing.T) {
	const mine = "user sub"
	for name, tt := range map[string]struct {
		meanwhile func(*broker)
		why       drop.Reason
		dropped   int64
	}{
		"other rules": {meanwhile: func(b *broker) { b.m.SetRules(rulesOf(b.t, mine, "topic #", "topic deny other")) }},
		"expired":     {func(b *broker) { b.clock.move(time.Hour) }, drop.Expired, 1},
		"revoked":     {func(b *broker) { b.m.SetRules(rulesOf(b.t, mine, "topic #", "topic deny t")) }, drop.Denied, 1},
	} {
		for _, w := range qos0Waits() {
			testutil.Simulate(t, name+" behind the "+w.name, func(t *testing.T) {
				checked, answer := answersSlowly(t)
				b := newBroker(t, meta, checked, ruled(rulesOf(t, mine, "topic #")))
				sub, _ := b.connect(mqtt.V5, "sub", as("sub"))
				sub.subscribe("#", 1)
				pub, _ := b.connect(mqtt.V5, "pub", as("all"))

				end := w.begin(sub, pub, answer)
				pub.send("t", "held", 0, retain, expiresInAMinute)
				tt.meanwhile(b)
				end()
				sub.wantTopics(append(w.others, []string{"t"}[tt.dropped:]...)...)
				b.wantDropped(tt.why, tt.dropped)
			})
		}
	}
}

// A QoS 0 message that the server has allowed does not overtake one that still waits in the queue,
// and each denied message is counted once, whether or not it has waited for the answer.
func TestQoS0QueueOfTheAuthorizationServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checked, answer := answersSlowly(t)
		b := newBroker(t, checked)
		sub, _ := b.connect(mqtt.V5, "sub", as("user"))
		sub.subscribe("#", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		for range 2 {
			pub.send("secret", "denied", 0)
			pub.send("t", "known", 0)
			sub.wantPublish("t", "known", 0)
		}
		b.wantDropped(drop.DeniedByServer, 2)

		pub.send("slow", "first", 0)
		pub.send("t", "second", 0)
		pub.send("secret", "denied", 0)
		pub.send("secret", "denied", 1)
		b.wantDropped(drop.DeniedByServer, 4)
		answer()
		pub.send("t", "third", 0)
		sub.wantPublish("slow", "first", 0)
		sub.wantPublish("t", "second", 0)
		sub.wantPublish("t", "third", 0)
		sub.nothing()
	})
}

// A QoS 1 message takes along only the waiting QoS 0 messages of its own topic, and only those that
// have not expired. The others have not been authorized.
func TestQoS1ReleasesOnlyItsOwnTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checked, answer := answersSlowly(t)
		b := newBroker(t, checked)
		sub, _ := b.connect(mqtt.V5, "sub", as("user"), keep)
		sub.subscribe("#", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("t", "known", 0)
		sub.wantPublish("t", "known", 0)

		pub.send("slow", "unanswered", 0)
		pub.send("t", "expired", 0, expiresInAMinute)
		pub.send("t", "older", 0)
		b.clock.move(time.Hour)
		pub.send("t", "newer", 1)
		sub.wantPublish("t", "older", 0)
		sub.wantPublish("t", "newer", 1)
		sub.nothing()
		b.wantDropped(drop.Expired, 1)

		answer()
		sub.wantPublish("slow", "unanswered", 0)
		sub.nothing()
	})
}

// Beyond the budget, a QoS 0 message is dropped and counted rather than overtake one on its topic.
func TestWaitingQoS0BeyondTheBudget(t *testing.T) {
	for _, w := range qos0Waits() {
		testutil.Simulate(t, w.name, func(t *testing.T) {
			checked, answer := answersSlowly(t)
			b := newBroker(t, meta, checked, func(b *broker) { b.limits.HeldQoS0Bytes = 1 << 10 })
			sub, _ := b.connect(mqtt.V5, "sub", as("user"))
			sub.subscribe("#", 1)
			pub, _ := b.connect(mqtt.V5, "pub", as("all"))

			end := w.begin(sub, pub, answer)
			pub.send("t", strings.Repeat("x", 1<<10), 0, retain)
			pub.send("t", "beyond the budget", 0)
			b.wantDropped(drop.Full, 1)
			end()
			sub.wantTopics(append(w.others, "t")...)
		})
	}
}

// A lagging subscriber's QoS 0 message waits only if it is retained, and if a subscription that can
// have a backlog matches it. It is not dropped just because there is no memory to delay it.
func TestQoS0ThatPassesTheBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, batchingStore, func(b *broker) { b.limits.HeldQoS0Bytes = 1 })
		sub, _ := b.connect(mqtt.V5, "sub", oneAtATime)
		sub.subscribe("t/+", 1)
		sub.subscribe("only0", 0)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/a", "fills the window", 1)
		first := sub.wantPublish("t/a", "fills the window", 1)
		pub.send("t/a", "before the backlog", 0, retain)
		sub.wantPublish("t/a", "before the backlog", 0)
		pub.send("t/a", "backlog", 1)

		pub.send("only0", "has no backlog", 0, retain)
		sub.wantPublish("only0", "has no backlog", 0)
		pub.send("t/a", "held", 0, retain)
		pub.send("t/b", "beyond the budget", 0, retain)
		sub.wantPublish("t/b", "beyond the budget", 0)

		sub.accept(first)
		sub.wantPublish("t/a", "backlog", 1)
		sub.wantPublish("t/a", "held", 0)
		b.wantDropped(drop.Full, 0)
	})
}

// A retained message is not lost if there is no memory to delay it for a new subscription.
func TestReplayedQoS0BeyondTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, outage := withOutages()
		b := newBroker(t, meta, outage, func(b *broker) { b.limits.HeldQoS0Bytes = 1 })
		b.sleep("sub", "t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "missed", 1)
		state := inQueueOf("t")
		pub.send(state, "x", 0, retain)
		o.set(queueOf("t"), true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(state, 1) // its retained message uses up the budget
		sub.nothing()
		sub.subscribe("+", 1)
		sub.wantRetained(state, "x", 0)
		sub.nothing()
	})
}

// A session has no cursor, and so no backlog, in a queue that is newer than its subscriptions.
func TestRetainedQoS0InNewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		_, late := withLateQueue("t")
		b := newBroker(t, meta, late)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "replayed", 0, retain)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		sub.wantRetained("t", "replayed", 0)
		pub.send("t", "live", 0, retain)
		sub.wantPublish("t", "live", 0)
	})
}

// A held QoS 0 message can outlast the backlog that it has waited for. It is then sent as soon as
// the connection has room, and before any newer message.
func TestHeldQoS0OutlastsTheBacklog(t *testing.T) {
	const fills = "fills the connection"
	for name, then := range map[string]func(sub, pub *client){
		"QoS 1 comes before Drained": func(sub, pub *client) {
			sub.full.Store(false)
			pub.send("t", "newer", 1)
			sub.wantPublish("t", "held", 0)
			sub.wantPublish("t", "newer", 1)
		},
		"the log advances": func(sub, pub *client) {
			pub.send("other", "x", 1)
			pub.send("t", "newer", 0, retain)
			sub.makeRoom()
			sub.wantPublish("t", "held", 0)
			sub.wantPublish("t", "newer", 0)
		},
		"the subscription ends": func(sub, _ *client) {
			sub.unsubscribeFrom("t")
			sub.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
			sub.makeRoom()
			sub.wantPublish("t", "held", 0) // the specification allows that [MQTT-3.10.4-3]
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta, batchingStore, func(b *broker) { b.fullAbove = len(fills) })
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub.full.Store(true)
			pub.send("t", fills, 1)
			pub.send("t", "held", 0, retain)
			sub.makeRoom()
			sub.wantPublish("t", fills, 1)
			then(sub, pub)
		})
	}
}

// A bridge learns of a retained change that waits in memory, because a restart would lose it.
func TestConsumerLearnsOfHeldRetainedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, batchingStore)
		c := b.attach(ConsumerOptions{Filters: map[string]byte{"t/+": 1}, WantsMissed: true})
		c.SetWindow(1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/a", "fills the window", 1)
		pub.send("t/a", "backlog", 1)
		pub.send("t/state", "held", 0, retain)
		if missed := c.TakeMissed(); len(missed) != 1 || !missed["t/state"] {
			t.Errorf("the missed topics are %v, want t/state", missed)
		}
	})
}
