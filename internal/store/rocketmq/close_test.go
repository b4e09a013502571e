//go:build long

package rocketmq

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// The store can close even if a QoS 2 message is waiting for the session log and the log's broker
// is down.
func TestCloseWhileSessionLogIsUnavailable(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	s, err := Open(Options{
		Client: client, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 10,
		QueueFailover: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	sendOne(t, s, "close")
	if _, err := s.Connect(&store.Change{Kind: store.Connect, Client: "close", Expiry: 3600}); err != nil {
		t.Fatal(err)
	}
	if err := c.Broker(0).Kill(); err != nil {
		t.Fatal(err)
	}
	done := testkit.NewResults(t)
	s.Append(&store.Message{Topic: "close", Client: "close", PacketID: 1, Payload: []byte("x"), QoS: 2}, done, 0)
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("Close did not return")
	}
	if a := done.Wait(1)[0]; !errors.Is(a.Err, store.ErrClosed) {
		t.Errorf("the publish completed with %+v, want ErrClosed", a)
	}
}
