package sessions_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// After an unclean disconnect, SentUpTo covers the queues of a topic that has no route at the
// moment, even if the session has not recorded any progress in them [MQTT-3.3.1-1].
func TestSentUpToWithoutRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newAgingFleet(t, 1)
		connect := store.Change{Kind: store.Connect, Client: "c", Expiry: 3600}
		var start []store.Position
		f.run(f.dir, func(s *rocketmq.Store) {
			_, err := s.Connect(&connect)
			testutil.Must(t, err)
			start, err = s.Watch("t")
			testutil.Must(t, err)
			sub := store.Subscription{Filter: "t", QoS: 1, Start: start}
			f.change(s, &store.Change{Kind: store.Subscribe, Client: "c", Subscription: sub})
		})

		synctest.Wait()
		delete(f.Broker("a").Topics, "t")
		f.run(t.TempDir(), func(s *rocketmq.Store) {
			old, err := s.Connect(&connect)
			testutil.Must(t, err)
			if !old.UncleanDisconnect || !start[0].Below(old.SentUpTo) {
				t.Errorf("the message at %v may have been sent, but the session is %+v", start[0], old)
			}
		})
	})
}

// One after the other, the requests for the ends of eight slow queues would exceed their timeout.
func TestSentUpToIsQueriedInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		first, second := storekit.Open(t, f, rocketmq.Options{}), storekit.Open(t, f, rocketmq.Options{})
		connect := store.Change{Kind: store.Connect, Client: "c", Expiry: 3600}
		_, err := first.Connect(&connect)
		testutil.Must(t, err)
		sub, subscribed := store.Subscription{Filter: "t", QoS: 1}, testkit.NewResults(t)
		first.Change(&store.Change{Kind: store.Subscribe, Client: "c", Subscription: sub}, subscribed, 0)
		subscribed.WaitAppended(1)
		testutil.Must(t, first.Close())

		f.SlowDownReaders("t", time.Second)
		old, err := second.Connect(&connect)
		testutil.Must(t, err)
		if len(old.SentUpTo) != 8 {
			t.Fatalf("SentUpTo is %v", old.SentUpTo)
		}
		for _, end := range old.SentUpTo {
			if end.Offset == store.UnknownEnd {
				t.Errorf("the end of queue %d is unknown", end.Queue)
			}
		}
	})
}
