package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sharingTopics is a store in which queues 0 and 1 have to stay in order with each other, as after
// a failover. Catch-up does not notice that, because it is meant for tests of resends.
type sharingTopics struct{ store.Store }

// Spread implements store.Store.
func (sharingTopics) Spread(q store.Queue) []store.Queue {
	if q > 1 {
		return nil
	}
	return []store.Queue{0, 1}
}

// A deferred resend delays the resends from the queues that share topics with its own
// [MQTT-4.6.0-1], and no others.
func TestDeferredResendDelaysOnlyRelatedQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		o, outage := withOutages()
		b := newBroker(t, outage, wrapping(func(s store.Store) store.Store { return sharingTopics{s} }))
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("fair/+", 1)
		for q := range queues {
			b.appendToLog(&store.Message{Topic: topicIn(q), QoS: 1})
			sub.wantPublish(topicIn(q), "", 1)
		}
		sub.gone()

		o.failOnce(0)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for _, q := range []store.Queue{2, 0, 1} {
			sub.wantPublish(topicIn(q), "", 1)
		}
	})
}

// After a crash, a late PUBACK may be meant for another message that had the same packet ID. The
// message is resent all the same, because a duplicate is better than a loss.
func TestEarlyPubackDoesNotCancelResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, outage := withOutages()
		b := newBroker(t, outage)
		ids := b.leaveUnacknowledged(1, "x")
		o.failOnce(queueOf("t"))
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.ack(mqtt.PUBACK, ids[0])
		sub.wantPublish("t", "x", 1)
	})
}

// An idle client gives up its buffers during an outage, and still gets its messages afterward.
func TestQuietClientOutlastsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, outage := withOutages()
		b := newBroker(t, outage)
		b.leaveUnacknowledged(1, "resent")
		b.appendToLog(&store.Message{Topic: "t", Payload: []byte("missed"), QoS: 1})
		o.set(queueOf("t"), true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		for range 3 {
			sub.c.Quiet()
			testutil.WaitUntil(time.Now().Add(cursor.RetryAfter))
		}
		o.set(queueOf("t"), false)
		sub.wantPublish("t", "resent", 1)
		sub.wantPublish("t", "missed", 1)
	})
}
