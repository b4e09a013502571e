package session

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A shutdown disconnects clients gradually, and disconnects the rest immediately when its context
// is canceled. Clients are redirected to the configured server.
func TestGradualDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.serverReference = "other.example:1883" })
		clients := make([]*client, 100)
		for i := range clients {
			clients[i], _ = b.connect(mqtt.V5, fmt.Sprint("c", i), keep)
		}
		disconnected := func() (n int) {
			for _, cl := range clients {
				select {
				case <-cl.closed:
					n++
				default:
				}
			}
			return n
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan struct{})
		go func() { defer close(done); b.m.Disconnect(ctx, time.Hour) }()
		testutil.Eventually(t, "the first client is disconnected", func() bool { return disconnected() > 0 })
		if n := disconnected(); n == len(clients) {
			t.Errorf("all %d clients were disconnected at once", n)
		}
		if _, ack := b.tryConnect(mqtt.V5, "new"); ack.Code != mqtt.ServerUnavailable {
			t.Errorf("a new client got CONNACK %v", ack.Code)
		}
		cancel()
		wait(t, "the remaining clients are disconnected", done)
		for _, cl := range clients {
			var d mqtt.Disconnect
			cl.next(mqtt.DISCONNECT, &d)
			if d.Code != mqtt.UseAnotherServer || d.ServerReference != "other.example:1883" {
				t.Errorf("%+v", d)
			}
		}
	})
}
