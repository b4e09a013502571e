package session

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// checkpointsOver writes a checkpoint before and after the given time passes, and syncs them.
func (b *broker) checkpointsOver(d time.Duration) {
	b.t.Helper()
	b.m.checkpoint(nil)
	b.clock.move(d)
	b.m.checkpoint(nil)
	b.appendToLog(&store.Message{Topic: "unwanted", QoS: 1})
}

// Whatever a slow client leaves unacknowledged, it delays the checkpoint only for a few seconds.
// After a crash, it gets its message again, and the other clients get none of theirs.
func TestSlowClientDoesNotMakeOthersRepeat(t *testing.T) {
	for name, tt := range map[string]struct {
		filter   string
		qos      byte
		retained bool
		full     bool
	}{
		"QoS 1":    {filter: "t", qos: 1},
		"QoS 2":    {filter: "t", qos: 2},
		"group":    {filter: "$share/g/t", qos: 1},
		"retained": {filter: "t", qos: 1, retained: true},
		"unread":   {filter: "t", qos: 1, full: true},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			useOneQueue(t)
			b := newBroker(t, noTicks, meta)
			pub, _ := b.connect(mqtt.V5, "pub")
			fast, _ := b.connect(mqtt.V5, "fast", keep)
			slow, _ := b.connect(mqtt.V5, "slow", keep)
			fast.subscribe("fast", 1)
			slow.subscribe("quiet", 1)
			b.m.checkpoint(nil) // makes both sessions rely on checkpoints

			if tt.retained {
				pub.send("t", "slow", tt.qos, retain)
			}
			slow.subscribe(tt.filter, tt.qos)
			slow.full.Store(tt.full)
			if !tt.retained {
				pub.send("t", "slow", tt.qos)
			}
			fast.edit(pub, "fast")
			fast.drain("fast")
			b.checkpointsOver(time.Minute)

			b.crash()
			fast, _ = b.connect(mqtt.V5, "fast", keep)
			fast.nothing()
			slow, _ = b.connect(mqtt.V5, "slow", keep)
			slow.wantPublish("t", "slow", tt.qos)
		})
	}
}

// A message that a session has recorded is not repeated after a crash once its acknowledgment has
// been followed by a checkpoint.
func TestAcknowledgedMessageLeavesTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub.send("t", "recorded", 1)
		b.checkpointsOver(time.Minute)
		pub.send("t", "not recorded", 1)
		sub.drain("not recorded", "recorded")
		b.checkpointsOver(0)

		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
	})
}

// Every node reads every Progress change, so a session that keeps up writes only the first one.
// That holds even if a checkpoint often finds a message in flight.
func TestSessionThatKeepsUpWritesOneProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, noTicks, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		b.connect(mqtt.V5, "no subscriptions", keep)
		written := 0
		h.on(store.Progress, func(*store.Change) { written++ })

		b.m.checkpoint(nil)
		for range 3 {
			pub.send("t", "t", 1)
			b.checkpointsOver(time.Second)
			sub.drain("t")
			b.checkpointsOver(time.Minute)
		}
		if written != 1 {
			t.Errorf("%d Progress changes, want 1", written)
		}
	})
}

// After a crash, a recorded QoS 2 message does not overtake an older QoS 1 message on its topic,
// whatever was sent between the two. Each QoS 1 message is recorded only once for that purpose.
func TestQoS1IsRecordedBeforeLaterQoS2(t *testing.T) {
	for _, between := range []byte{1, 2} {
		testutil.Simulate(t, fmt.Sprint("QoS ", between, " in between"), func(t *testing.T) {
			h, with := hooked()
			b := newBroker(t, noTicks, with)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("+", 2)
			written := 0
			h.on(store.Progress, func(*store.Change) { written++ })

			pub.send("t", "first", 1)
			sub.wantPublish("t", "first", 1)
			pub.send("other", "between", between)
			sub.accept(sub.wantPublish("other", "between", between))
			pub.send("t", "second", 2)
			sub.wantPublish("t", "second", 2)
			pub.send("other", "unrecorded", 1)
			pub.send("t", "third", 2)
			if written != 1 {
				t.Errorf("%d Progress changes, want 1", written)
			}

			b.crash()
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.wantPublish("t", "first", 1)
			sub.wantPublish("t", "second", 2)
			sub.wantPublish("t", "third", 2)
		})
	}
}

// duringNextChange calls step once, just before the store gets the next change of the given kind.
// The test's own goroutine must make that change.
func (h *hooks) duringNextChange(kind store.ChangeKind, step func()) {
	var done atomic.Bool
	h.on(kind, func(*store.Change) {
		if !done.Swap(true) {
			step()
		}
	})
}

// A client that acknowledges its last message while that message is being recorded does not become
// idle with the outdated record.
func TestAcknowledgmentDuringProgressChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, noTicks, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.edit(pub, "+t t")
		h.duringNextChange(store.Progress, func() { sub.accept(sub.wantPublish("t", "t", 1)) })
		b.checkpointsOver(0)
		b.checkpointsOver(0)

		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
	})
}

// A checkpoint that was built before a request for history, but is stored after it, does not move
// the session past that history.
func TestCheckpointDoesNotUndoHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, noTicks, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.edit(pub, "past +t")
		b.m.checkpoint(nil) // makes the session rely on checkpoints

		sub.full.Store(true)
		h.duringNextChange(store.Checkpoint, func() { sub.subscribeFrom("beginning", "past", 1) })
		b.m.checkpoint(nil)
		pub.send("other", "syncs the checkpoint", 1)

		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("past")
	})
}

// A session can have a message from a queue that the checkpoint does not list.
func TestCheckpointWithoutQueueOfMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		name := topicIn(severalQueues - 1)
		l, late := withLateQueue(name)
		b := newBroker(t, noTicks, late)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(name, 1)
		b.m.checkpoint(nil) // makes the session rely on checkpoints
		pub.send(name, "in flight", 1)
		b.checkpointsOver(time.Minute)

		b.crash()
		l.there.Store(true)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("in flight")
	})
}
