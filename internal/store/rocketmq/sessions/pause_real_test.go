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

// openPausable opens a node whose monotonic clock the test can advance.
func openPausable(t *testing.T, c *rocketmqtest.Cluster) (*rocketmq.Store, *jumpingClock) {
	t.Helper()
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}, BackoffMax: 100 * time.Millisecond})
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	clock := &jumpingClock{}
	s, err := rocketmq.Open(rocketmq.Options{
		Client: client, Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), MaxFirstTopics: 10_000,
		Monotonic: clock.now,
	})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s, clock
}

// After a pause, a node sends nothing until it has read back a heartbeat that it appended after the
// pause.
func TestPause(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	s, clock := openPausable(t, c)
	s.Pulse().Wait()
	woke := clock.now().Add(2 * sessions.PauseLimit)
	clock.jump(2 * sessions.PauseLimit)
	if s.Pulse().Alive() { // The gate must close even before the next tick.
		t.Fatal("the node keeps serving after a pause")
	}
	a := testkit.NewResults(t)
	s.Append(&store.Message{Topic: "paused/a", Payload: []byte("x"), QoS: 1}, a, 0)
	a.WaitAppended(1)
	for n := range s.CountQueues() {
		if h := s.SessionLog().CaughtUpAt(n); h.Before(woke) {
			t.Errorf("the message was sent although the last heartbeat read in queue %d was appended %v before the pause ended",
				n, woke.Sub(h))
		}
	}
	if s.Stats().Paused.Load() == 0 {
		t.Error("no pause was counted")
	}
}

// After a pause, an unavailable broker delays the node only for a limited time.
func TestPauseWithoutBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	s, clock := openPausable(t, c)
	testutil.Must(t, c.Broker(0).Kill())
	clock.jump(2 * sessions.PauseLimit)
	began := time.Now()
	s.Pulse().Wait()
	if d := time.Since(began); d < sessions.PauseTimeout || s.Stats().Paused.Load() == 0 {
		t.Errorf("the node resumed after %v, want at least %v; %d pauses were counted", d, sessions.PauseTimeout, s.Stats().Paused.Load())
	}
	testutil.Must(t, c.Broker(0).Start())
}
