package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A checkpoint does not allocate memory for each idle session. With many sessions, such allocations
// would create garbage every second and double the heap size.
func TestCheckpointOfIdleSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 100
		b := newBroker(t, noTicks)
		for i := range clients {
			cl, _ := b.connect(mqtt.V5, fmt.Sprintf("idle%d", i), keep)
			cl.subscribe("t", 1)
		}
		last := b.m.checkpoint(nil) // makes the sessions rely on checkpoints
		// Retry, because the store may still be writing those records and its allocations are
		// counted too.
		testutil.Eventually(t, fmt.Sprintf("a checkpoint of %d idle sessions with few allocations", clients), func() bool {
			return testing.AllocsPerRun(1, func() { last = b.m.checkpoint(last) }) < clients/2
		})
	})
}

// After a crash during catch-up, a session resumes from its last recorded progress. Otherwise a
// slow session would start over after every crash.
func TestProgressWhileCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		for i := range 5 {
			pub.send("t", fmt.Sprint(i), 1)
		}
		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		for i := range 3 {
			sub.accept(sub.wantPublish("t", fmt.Sprint(i), 1))
		}
		sub.wantPublish("t", "3", 1)
		b.m.checkpoint(nil)
		pub.send("other", "syncs the checkpoint", 1)
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("t", "3", 1))
		sub.accept(sub.wantPublish("t", "4", 1))
		sub.nothing()
	})
}

// A checkpoint does not advance past the pending messages of a session whose connection is ending.
// This matters because, after a crash before the Detach is stored, the session resumes from the
// checkpoint.
func TestCheckpointWhileEnding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		b.m.checkpoint(nil) // makes the session rely on checkpoints
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "not acknowledged", 1)
		sub.wantPublish("t", "not acknowledged", 1)
		sub.driving.Lock() // keeps Closed from running
		sub.c.end(mqtt.ServerBusy, "")
		pub.send("t", "not sent", 1)
		b.m.checkpoint(nil)
		pub.send("other", "syncs the checkpoint", 1)

		left := b.fs.CrashClone(vfs.CrashCloneCfg{})
		sub.driving.Unlock()
		b.stop()
		b.fs = left
		b.start()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("t", "not acknowledged", 1))
		sub.accept(sub.wantPublish("t", "not sent", 1))
		sub.nothing()
	})
}

// A consumer stores its own progress, so a client that delays the checkpoint does not make it
// repeat its messages after a crash.
func TestConsumerProgressDoesNotWaitForCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		c := b.attachBridge()
		slow, _ := b.connect(mqtt.V5, "slow", keep)
		slow.subscribe("t/#", 1)
		b.m.checkpoint(nil) // makes both sessions rely on checkpoints
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/a", "forwarded", 1)
		c.Ack(takeDelivery(t, c, "forwarded"))
		b.m.checkpoint(nil)
		pub.send("t/a", "next", 1)

		left := b.fs.CrashClone(vfs.CrashCloneCfg{})
		b.detachBridge(c)
		b.stop()
		b.fs = left
		b.start()
		takeDelivery(t, b.attachBridge(), "next")
	})
}

// When a fleet returns, every node has to read each Progress change. A device that acknowledges its
// backlog by the second checkpoint writes only one, and a slower one waits no longer than that.
func TestReturningDeviceWritesOneProgress(t *testing.T) {
	for _, acknowledges := range []bool{true, false} {
		testutil.Simulate(t, fmt.Sprint("acknowledges=", acknowledges), func(t *testing.T) {
			h, with := hooked()
			b := newBroker(t, noTicks, with)
			b.sleep("sub", "t", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t", "missed", 1)
			written := 0
			h.on(store.Progress, func(*store.Change) { written++ })

			sub, _ := b.connect(mqtt.V5, "sub", keep)
			missed := sub.wantPublish("t", "missed", 1)
			b.m.checkpoint(nil)
			if acknowledges {
				sub.accept(missed)
			}
			b.m.checkpoint(nil)
			if written != 1 {
				t.Errorf("%d Progress changes, want 1", written)
			}
		})
	}
}
