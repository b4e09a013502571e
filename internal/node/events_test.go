package node

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Client events cannot be written to a topic that RocketMQ or this broker reserves.
func TestEventTopicIsNotReserved(t *testing.T) {
	for topic, refused := range map[string]bool{"": false, "clients": false, "MQTT_SYS_SESSION": true, "RMQ_SYS_TRACE_TOPIC": true} {
		n := &Node{cfg: &config.Config{Topics: config.Topics{ClientEvents: topic}}}
		err := n.openEvents()
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "clientEventTopic="+topic)) {
			t.Errorf("%q: %v", topic, err)
		}
		if (n.events != nil) != (topic == "clients") {
			t.Errorf("%q: events %v", topic, n.events)
		}
	}
}

// Every node has a name in its events, even if it has no label.
func TestNodeName(t *testing.T) {
	if nodeName("a") != "a" || nodeName("") == "" {
		t.Errorf("%q and %q", nodeName("a"), nodeName(""))
	}
}

// blockingStore is a store whose Append blocks until the store is closed.
type blockingStore struct {
	storage
	closed chan struct{}
}

// Append implements store.Store.
func (s blockingStore) Append(_ *store.Message, done store.Completion, token uint64) {
	<-s.closed
	done.Appended(token, store.Position{}, store.ErrClosed)
}

// Close implements store.Store.
func (s blockingStore) Close() error {
	close(s.closed)
	return nil
}

// An embedded store that does not accept events delays shutdown by at most stopTimeout, and does
// not make the shutdown fail.
func TestStopWithPendingEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(testutil.LogBuffer)
		cfg := &config.Config{Topics: config.Topics{ClientEvents: "clients"}, Shutdown: config.Shutdown{Timeout: 9 * time.Second}}
		n := &Node{cfg: cfg, log: slog.New(slog.NewTextHandler(log, nil)), store: blockingStore{closed: make(chan struct{})}}
		if err := n.openEvents(); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			n.events.Add(&session.Event{Client: "c"})
		}
		synctest.Wait() // the first event is now blocked in Append
		begun := time.Now()
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took != cfg.Shutdown.Timeout {
			t.Errorf("shutdown took %v", took)
		}
		if !strings.Contains(log.String(), "2 client events were not stored") || n.events.Stats().Refused.Load() != 3 {
			t.Errorf("%d lost; log: %s", n.events.Stats().Refused.Load(), log)
		}
	})
}
