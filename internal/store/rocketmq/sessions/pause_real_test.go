//go:build long

package sessions_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// paused is a node whose clock can be moved on.
func paused(t *testing.T, c *rocketmqtest.Cluster) (*rocketmq.Store, *jumping) {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}, BackoffMax: 100 * time.Millisecond})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	clock := &jumping{}
	s, err := rocketmq.Open(rocketmq.Options{
		Client: client, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), MaxFirstTopics: 10_000,
		Monotonic: clock.now,
	})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s, clock
}

// A node whose clock was moved on sends nothing from that moment on, until it has read a beat that it appended since.
func TestPause(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	s, clock := paused(t, c)
	s.Pulse().Wait()
	woke := clock.now().Add(2 * sessions.PauseLimit)
	clock.jump(2 * sessions.PauseLimit)
	if s.Pulse().Alive() { // nobody has ticked since
		t.Fatal("the node serves on")
	}
	a := testkit.NewAnswers(t)
	s.Append(&store.Message{Topic: "paused/a", Payload: []byte("x"), QoS: 1}, a, 0)
	a.WaitAppended(1)
	for n := range s.CountQueues() {
		if h := s.SharedLog().Heard(n); h.Before(woke) {
			t.Errorf("the message was sent when the last beat that was heard in queue %d was appended %v before the stop ended", n, woke.Sub(h))
		}
	}
	if s.Stats().Paused.Load() == 0 {
		t.Error("no stop was counted")
	}
}

// A broker that is away does not keep a node that was stopped from serving for long.
func TestPauseWithoutBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540})
	s, clock := paused(t, c)
	testutil.Must(t, c.Broker(0).Kill())
	clock.jump(2 * sessions.PauseLimit)
	began := time.Now()
	s.Pulse().Wait()
	if d := time.Since(began); d < sessions.PausePatience || s.Stats().Paused.Load() == 0 {
		t.Errorf("it served after %v, want %v; %d stops were counted", d, sessions.PausePatience, s.Stats().Paused.Load())
	}
	testutil.Must(t, c.Broker(0).Start())
}
