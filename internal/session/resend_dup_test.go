package session

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message was sent before a crash, and the next connection cannot read its queue, or does not
// know of it. The connection after that still sets DUP [MQTT-3.3.1-1].
func TestDupOutlastsConnectionWithoutTheQueue(t *testing.T) {
	for q := range store.Queue(severalQueues) {
		for _, known := range []bool{false, true} {
			testutil.Simulate(t, fmt.Sprint("queue ", q, " known=", known), func(t *testing.T) {
				useSeveralQueues(t)
				name := topicIn(q)
				o, outage := withOutages()
				l, late := withLateQueue(name)
				b := newBroker(t, noTicks, outage, late)
				l.there.Store(known)
				sub, _ := b.connect(mqtt.V5, "sub", keep)
				sub.subscribe("fair/+", 1)
				b.appendToLog(&store.Message{Topic: name, QoS: 1})
				sub.wantPublish(name, "", 1)
				b.crash()

				o.set(q, true)
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.nothing()
				sub.gone()

				o.set(q, false)
				l.there.Store(true)
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				if !sub.wantPublish(name, "", 1).Dup {
					t.Error("the message was sent again without DUP")
				}
			})
		}
	}
}

// unknownEnds is a store that does not know how far the previous node has sent the messages on t.
type unknownEnds struct {
	store.Store
	searchFails atomic.Bool
}

// Connect implements store.Store.
func (s *unknownEnds) Connect(c *store.Change) (*store.Session, error) {
	old, err := s.Store.Connect(c)
	if old != nil {
		old.SentUpTo = []store.Position{{Queue: queueOf("t"), Offset: store.UnknownEnd}}
	}
	return old, err
}

// At implements store.Store. It assumes that the requested time is in the future.
func (s *unknownEnds) At(q store.Queue, _ int64) (int64, error) {
	if s.searchFails.Load() {
		return 0, store.ErrUnavailable
	}
	return s.Next(q), nil
}

// A failed search for the end of a queue is repeated even if the session has caught up meanwhile.
// Otherwise, all of its new messages would have DUP set [MQTT-3.3.1-3].
func TestDupEndsAfterFailedSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &unknownEnds{}
		b := newBroker(t, noTicks, wrapping(func(inner store.Store) store.Store {
			s.Store = inner
			return s
		}))
		b.sleep("sub", "t", 1)
		s.searchFails.Store(true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		s.searchFails.Store(false)
		testutil.WaitUntil(time.Now().Add(2 * cursor.RetryAfter))

		b.appendToLog(&store.Message{Topic: "t", QoS: 1})
		if sub.wantPublish("t", "", 1).Dup {
			t.Error("a new message has DUP set")
		}
	})
}
