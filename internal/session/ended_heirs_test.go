package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// An heir with QoS 1 does not repeat, after a crash, what the ended filter has delivered at QoS 2.
func TestHeirDoesNotRepeatCompletedQoS2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("a", 2)
		pub.send("a", "completed", 2)
		sub.accept(sub.wantPublish("a", "completed", 2))
		sub.full.Store(true)
		pub.send("a", "pending", 2)
		sub.subscribe("#", 1)
		sub.edit(pub, "-a")

		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("pending")
	})
}

// A request for history moves the starts of the other subscriptions forward. They still inherit
// that history, even if there are too many of them to search.
func TestHistoryIsInheritedByManyHeirs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.edit(pub, numberedSteps("+a/%d", 300)+" +a/x -a/2")
		sub.edit(pub, "a/x")
		sub.drain("a/x")

		sub.full.Store(true)
		sub.subscribeFrom("beginning", "a/+", 1)
		sub.edit(pub, "-a/+")
		sub.drain("a/x")
	})
}

// The backlog of an ended filter can be in a queue that is younger than that filter. The heir gets
// it even on a node that does not know the queue when the session is resumed.
func TestInheritedBacklogInUnknownQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		l, late := withLateQueue("a")
		b := newBroker(t, late)
		pub, _ := b.connect(mqtt.V5, "pub")
		b.sleep("sub", "a", 1)
		l.there.Store(true)
		pub.send("a", "inherited", 1)
		b.clock.move(10 * time.Minute)
		sub := b.resumeFull("sub")
		sub.edit(pub, "++ -a")
		sub.gone()

		l.there.Store(false)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		<-time.After(quiet) // the ticks delete the records of finished backlogs
		l.there.Store(true)
		pub.send("a", "live", 1)
		sub.drain("inherited", "live")
	})
}

// A message that is in flight at the UNSUBSCRIBE is pending too, although the cursor has passed it.
func TestHeirGetsMessageThatWasInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useOneQueue(t)
		b := newBroker(t, noTicks)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("a", 1)
		pub.send("a", "in flight", 1)
		sub.wantPublish("a", "in flight", 1)
		sub.subscribe("#", 1)
		pub.send("a", "moves the cursor", 1)
		sub.wantPublish("a", "moves the cursor", 1)
		sub.edit(pub, "-a")

		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("in flight", "moves the cursor")
	})
}
