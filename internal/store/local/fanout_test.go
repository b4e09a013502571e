package local_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// broadcast is a store whose sink is stuck in the message "all" until finish is closed.
type broadcast struct {
	*deliveries
	finish chan struct{}
	large  atomic.Bool
}

func duringBroadcast(t *testing.T, o local.Options, test func(*broadcast)) {
	t.Helper()
	withDeliveries(t, o, func(d *deliveries) {
		b := &broadcast{deliveries: d, finish: make(chan struct{})}
		b.large.Store(true)
		d.Start(store.Events{HasLargeFanOut: b.large.Load, Records: func(batch []store.Record) {
			if batch[0].Topic == "all" {
				<-b.finish
			}
			d.record(batch)
		}})
		d.put("server", "all", 1, "all")
		d.expect("")
		test(b)
	})
}

// isAcknowledged publishes a QoS 1 message, and reports whether it completes without the sink.
func (b *broadcast) isAcknowledged(payload string) bool {
	w := store.NewWaiter()
	b.Append(&store.Message{Topic: "t", QoS: 1, Payload: []byte(payload)}, w, 0)
	synctest.Wait()
	return len(w) == 1
}

func TestBroadcastDelaysNoAcknowledgment(t *testing.T) {
	duringBroadcast(t, local.Options{}, func(b *broadcast) {
		want := "all"
		for _, letter := range "abcdefghijkl" {
			if !b.isAcknowledged(string(letter)) {
				b.Errorf("%c waits for the broadcast", letter)
			}
			want += " " + string(letter)
		}

		// The order also holds for QoS 0, and when the subscribers leave during the broadcast.
		b.large.Store(false)
		b.put("gate", "t", 1, "m"+strings.Repeat(" ", store.MaxLentPayload))
		synctest.Wait()
		b.put("gate", "t", 0, "n")
		b.put("sensor", "t", 0, "other")
		delivered := make(chan error, 1)
		b.AfterDelivery(nil, func(err error) { delivered <- err })
		b.expect("other")
		if len(delivered) > 0 {
			b.Error("AfterDelivery did not wait for the queued messages")
		}

		close(b.finish)
		b.expect(want + " m n")
		if len(delivered) == 0 {
			b.Error("AfterDelivery is still waiting")
		}
		b.put("gate", "t", 1, "o")
		b.expect("o")
	})
}

func TestPublishersWaitWhenTheDeliveryQueueIsFull(t *testing.T) {
	duringBroadcast(t, local.Options{BatchBytes: 1 << 20}, func(b *broadcast) {
		// Two fit in the queue, and the third is acknowledged before it waits for room.
		for i, text := range []string{"a", "b", "c", "d"} {
			if got := b.isAcknowledged(text + strings.Repeat(" ", 400<<10)); got != (i < 3) {
				b.Errorf("%s: acknowledged is %v", text, got)
			}
		}
		close(b.finish)
		b.expect("all a b c d")
	})
}

func TestCloseDeliversTheQueue(t *testing.T) {
	duringBroadcast(t, local.Options{}, func(b *broadcast) {
		b.put("gate", "t", 1, "a")
		closed := make(chan error, 1)
		go func() { closed <- b.Close() }()
		b.expect("")
		if len(closed) > 0 {
			b.Error("Close did not wait for the sink")
		}
		close(b.finish)
		b.expect("all a")
	})
}
