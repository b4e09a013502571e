package will

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A will is never published in the name of a user who has since taken over its client ID.
func TestWillKeepsItsUser(t *testing.T) {
	w := FromConnect(&mqtt.Connect{HasWill: true}, "ann")
	for owner, want := range map[string]string{"ann": "ann", "bob": "", "": ""} {
		got := new(Publisher).willMessage(&store.PendingWill{Client: "c", Principal: owner, Will: w}).Publisher
		if got != store.NewPublisher("c", want) {
			t.Errorf("if %q owns the client ID, the publisher is %q", owner, got)
		}
	}
}
