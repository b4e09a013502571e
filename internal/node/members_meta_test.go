package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const metaOff = "enableMetaModule=false"

func TestDelayedMessagesKeepRetainBesideANodeWithoutMeta(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics = 40 // enough for all partitions
		c := startUnevenCluster(t)
		on, off := c.start(0), c.start(0, metaOff)
		pump := on.Connect("pump")
		for i := range topics {
			pump.PublishRetained(fmt.Sprintf("$delayed/%d/fleet/%d", 2+i%20, i), "new", 1)
		}
		time.Sleep(30 * time.Second)
		on.expectRetained(topics)

		// If no node can retain the message, it is still delivered, and in order.
		watcher := off.Connect("watcher")
		watcher.Subscribe("fleet/#", 1)
		pump.PublishRetained("$delayed/5/fleet/last", "first", 1)
		pump.Publish("$delayed/6/fleet/last", "second", 1)
		on.Stop()
		time.Sleep(15 * time.Second)
		watcher.ReceiveMessage("fleet/last", "first", 1)
		watcher.ReceiveMessage("fleet/last", "second", 1)
	})
}

func TestNodeWithoutMetaDoesNotDenyRetainedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startUnevenCluster(t)
		on, off := c.start(0), c.start(0, metaOff)
		on.Connect("pump").PublishRetained("fleet/state", "online", 1)
		commands := []string{"retained list", "retained count", "retained clear fleet/state -y"}
		for range 2 { // before and after the nodes have compared their settings
			for _, command := range append(commands, "retained get fleet/state") {
				off.expectOutput(command, metaOff, "!<nil>")
			}
			time.Sleep(10 * time.Second)
		}

		on.Stop()
		time.Sleep(10 * time.Second)
		for _, command := range commands {
			off.expectOutput(command, metaOff, "<nil>")
		}
	})
}

func TestNodeWithoutMetaWithdrawsAnOldWill(t *testing.T) {
	for _, ending := range []string{"crash", "shutdown"} {
		for _, expiry := range []uint32{0, 600} {
			testutil.Simulate(t, fmt.Sprint(ending, expiry), func(t *testing.T) {
				c := startUnevenCluster(t)
				on, off := c.start(0), c.start(0, metaOff)
				watcher := off.Connect("watcher")
				watcher.Subscribe("fleet/#", 1)
				on.Connect("pump", expiresAfter(expiry), withOfflineWill)
				on.Connect("lost", expiresAfter(expiry), withOfflineWill)
				if ending == "crash" {
					on.crash(off)
				} else {
					on.BeginStop()
				}
				expectSilence(t, watcher, 20*time.Second)

				off.Connect("pump", expiresAfter(expiry))
				c.start(0, "willGrace=1s")
				watcher.ReceiveMessage("fleet/state", "offline", 1) // the will of "lost"
				expectSilence(t, watcher, 15*time.Second)
			})
		}
	}
}

func TestNodeWithoutMetaKeepsEventsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = "clientEventTopic=events"
		c := startUnevenCluster(t)
		on, off := c.start(0, events), c.start(0, events, metaOff)
		watcher := off.Connect("watcher")
		on.Connect("pump")
		on.crash(off)

		watcher.Subscribe("events/#", 1)
		off.Connect("pump")
		for _, isDisconnect := range []bool{true, false} {
			if got := strings.ToLower(string(watcher.Receive().Payload)); strings.Contains(got, "disconnect") != isDisconnect {
				t.Errorf("got %s, want a disconnect and then a connect", got)
			}
		}
	})
}
