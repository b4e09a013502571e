package session

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A server that stops sends its clients away one after the other, and the rest at once when it must. They are told where to go.
func TestClientsAreSentAwayInTurn(t *testing.T) {
	b := newBroker(t, func(b *broker) { b.elsewhere = "other.example:1883" })
	clients := make([]*client, 100) // ten a second
	for i := range clients {
		clients[i], _ = b.connect(mqtt.V5, fmt.Sprint("c", i), keep)
	}
	told := func() (n int) {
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
	testutil.Eventually(t, "the first client is told", func() bool { return told() > 0 })
	if n := told(); n == len(clients) {
		t.Errorf("all %d clients were sent away at once", n)
	}
	if _, ack := b.tryConnect(mqtt.V5, "new"); ack.Code != mqtt.ServerUnavailable {
		t.Errorf("a new client is answered with %v", ack.Code)
	}
	cancel()
	wait(t, "the rest is sent away", done)
	for _, cl := range clients {
		var d mqtt.Disconnect
		if cl.next(mqtt.DISCONNECT, &d); d.Code != mqtt.UseAnotherServer || d.ServerReference != "other.example:1883" {
			t.Errorf("%+v", d)
		}
	}
}
