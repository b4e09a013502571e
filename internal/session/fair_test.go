package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// topicIn returns a topic under fair/ that is stored in queue q.
func topicIn(q store.Queue) string {
	for i := 0; ; i++ {
		if topic := fmt.Sprint("fair/", i); queueOf(topic) == q {
			return topic
		}
	}
}

// A busy queue does not starve the other queues, for either an ordinary or a shared subscription.
// In this test, the subscriber's window is always full, and every acknowledgment adds a message to
// the busy queue.
func TestNoQueueStarves(t *testing.T) {
	for _, filter := range []string{"fair/#", "$share/g/fair/#"} {
		for busy := range queues {
			testutil.Simulate(t, fmt.Sprint(filter, " busy ", busy), func(t *testing.T) { testNoQueueStarves(t, filter, topicIn(busy)) })
		}
	}
}

func testNoQueueStarves(t *testing.T, filter, busy string) {
	b := newBroker(t)
	sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
	sub.subscribe(filter, 1)
	sub.gone()
	pub, _ := b.connect(mqtt.V5, "pub")
	waits := map[string]bool{}
	for q := range queues {
		pub.send(topicIn(q), "missed", 1)
		waits[topicIn(q)] = true
	}
	pub.send(busy, "missed too", 1)
	sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
	const turns = 20 // per queue
	for range turns * queues {
		p := new(mqtt.Publish)
		sub.next(mqtt.PUBLISH, p)
		delete(waits, string(p.Topic))
		pub.send(busy, "more", 1)
		sub.ack(mqtt.PUBACK, p.PacketID)
	}
	if len(waits) > 0 {
		t.Errorf("after %d messages, none has arrived from %v", turns*queues, waits)
	}
}

// A client with a full window receives one more message for each acknowledgment, including through
// a shared subscription.
func TestEachAckFreesOneSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, filter := range []string{"fair/#", "$share/g/fair/#"} {
			b := newBroker(t)
			const window, missed = 10, 40
			held := func(p *mqtt.Connect) { p.ReceiveMaximum = window }
			sub, _ := b.connect(mqtt.V5, "sub", keep, held)
			sub.subscribe(filter, 1)
			sub.gone()
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range missed {
				pub.send(topicIn(0), fmt.Sprint(i), 1)
			}
			sub, _ = b.connect(mqtt.V5, "sub", keep, held)
			for i := range missed {
				p := sub.wantPublish(topicIn(0), fmt.Sprint(i), 1)
				if i >= window-1 {
					sub.ack(mqtt.PUBACK, p.PacketID)
				}
			}
		}
	})
}
