package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func frameOf(name string) string { return strings.Repeat(name, cursor.PageBytes+1) }

// Unlike a page of small retained messages, one that exceeds a page never overdraws the budget.
func TestOversizedRetainedMessageWaitsInTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, budgetForOneImage)
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, name := range []string{"a", "b", "c"} {
			pub.send("cam/"+name, frameOf(name), 0, retain)
		}
		holder, _ := b.connect(mqtt.V5, "holder")
		holder.subscribe("cam/c", 0)
		holder.wantRetained("cam/c", frameOf("c"), 0)

		all, _ := b.connect(mqtt.V5, "all")
		all.subscribe("cam/#", 0)
		all.nothing()
		holder.makeRoom()
		for _, name := range []string{"a", "b", "c"} {
			all.wantRetained("cam/"+name, frameOf(name), 0)
			all.nothing()
			all.makeRoom()
		}
	})
}

// Devices that have waited for the same firmware image get it together.
func TestWaitingClientsShareAnOversizedPayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, budgetForOneImage)
		holder := b.returnForImage("holder")
		var fleet [3]*client
		for i := range fleet {
			b.sleep(fmt.Sprint("device", i), "firmware", 1)
		}
		b.appendToLog(&store.Message{Topic: "firmware", Payload: []byte(frameOf("f")), QoS: 1})
		for i := range fleet {
			fleet[i], _ = b.connect(mqtt.V5, fmt.Sprint("device", i), keep)
			fleet[i].nothing()
		}

		holder.makeRoom()
		for _, device := range fleet {
			device.next(mqtt.PUBLISH, &mqtt.Publish{})
		}
	})
}

func TestSmallPayloadPassesAnOversizedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, budgetForOneImage, func(b *broker) { b.limits.CatchUpBytes = cursor.PageBytes })
		b.sleep("slow", "firmware", 1)
		b.appendToLog(&store.Message{Topic: "firmware", Payload: []byte(frameOf("f")), QoS: 1})
		b.connect(mqtt.V5, "slow", keep)
		b.returnForImage("other").next(mqtt.PUBLISH, &mqtt.Publish{})
	})
}
