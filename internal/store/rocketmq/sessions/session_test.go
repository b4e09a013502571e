package sessions_test

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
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
