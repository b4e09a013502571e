package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// With the default retention of three days, a command still reaches a device that is offline for
// six days.
func TestMessageOutlivesRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		b := newBroker(t, func(b *broker) { b.retains = true })
		week := func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, uint32(7*day/time.Second) }
		device, _ := b.connect(mqtt.V5, "device", week)
		device.subscribe("cmd/device", 1)
		device.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("cmd/device", "reboot", 1)
		pub.send("cmd/device", "expires", 1, func(p *mqtt.Publish) { p.HasMessageExpiry, p.MessageExpiry = true, 60 })
		for range 6 {
			b.clock.move(day)
			pub.send("telemetry", "from another client", 1)
		}
		testutil.Eventually(t, "retention has deleted the first segments", func() bool { return b.store.Stats().Dropped >= 2 })
		if kept := b.store.Stats().Kept; kept != 1 {
			t.Errorf("%d messages were kept, want only the command", kept)
		}
		b.crash()

		device, ack := b.connect(mqtt.V5, "device", week)
		if !ack.SessionPresent {
			t.Fatal("the session is gone")
		}
		device.accept(device.wantPublish("cmd/device", "reboot", 1))
		device.nothing()
		if missed := b.m.stats.Dropped.Count(drop.Deleted); missed != 0 {
			t.Errorf("%d offsets are reported as missed", missed)
		}
	})
}

// A resumed session receives its oldest queued messages up to the limit, and all messages published
// after it reconnected.
func TestQueuedMessagesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.QueuedMessages = 3 })
		device, _ := b.connect(mqtt.V5, "device", keep)
		device.subscribe("t", 1)
		device.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		for i := range 8 {
			pub.send("t", fmt.Sprint(i), 1)
			pub.send("other", "does not count", 1)
		}
		device, _ = b.connect(mqtt.V5, "device", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		pub.send("t", "new", 1)
		for _, want := range []string{"0", "1", "2", "new"} {
			device.accept(device.wantPublish("t", want, 1))
		}
		if n := b.m.stats.Dropped.Count(drop.QueueLimit); n != 5 {
			t.Errorf("%d messages are counted as dropped, want 5", n)
		}
	})
}
