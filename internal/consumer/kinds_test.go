package consumer_test

import (
	"bytes"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each kind of store/kinds.go goes through a rewind, retention, the listing and an export.
func TestDisguisedRecords(t *testing.T) {
	simulate(t, "stay hidden", func(t *testing.T, s *site) {
		s.start()
		hidden := []string{store.EventPrefix + "x"}
		s.store.Delay(&store.Delayed{Due: time.Now().Add(time.Hour).UnixMilli(), Message: store.Message{Topic: "a", QoS: 1}}, nil, 0)
		listed := []string{"$bridge/go/app", "$bridge/up", app, "device"}
		subs := []store.Subscription{
			{Filter: "a", QoS: 1},
			store.Fact("known"),
			store.VoidSent2(store.Position{}),
			store.Imported{Topic: carrier.Topic("run", 1)}.Subscription(),
		}
		for _, id := range slices.Concat(hidden, listed) {
			connect := store.Change{Kind: store.Connect, Client: id, Principal: store.ConsumerPrincipal, Expiry: math.MaxUint32}
			_, err := s.store.Connect(&connect)
			testutil.Must(t, err)
			for _, sub := range subs {
				s.store.Change(&store.Change{Kind: store.Subscribe, Client: id, Subscription: sub}, nil, 0)
			}
			s.store.Change(&store.Change{Kind: store.Detach, Client: id, Expiry: math.MaxUint32}, nil, 0)
			time.Sleep(time.Second)
			_, err = s.sessions.RewindSession(t.Context(), id, "beginning")
			if (err == nil) != slices.Contains(listed, id) {
				t.Errorf("the rewind of %q returned %v", id, err)
			}
		}
		s.publish("a", "", 1, 0)
		s.publish("unwanted", "", 200, 100<<10) // more than the disk holds

		found, _, err := s.store.Clients(&store.ClientQuery{Limit: 10, WithFilters: true})
		matches := func(c store.ClientInfo, id string) bool {
			return c.Client == id && slices.Equal(c.Filters, []string{"a"})
		}
		if err != nil || !slices.EqualFunc(found, listed, matches) {
			t.Errorf("listed %+v and %v", found, err)
		}
		var file bytes.Buffer
		err = transfer.New(transfer.Options{
			Store: s.store, Groups: s.sessions.SharedGroups(), Clock: s.sessions.Clock(),
		}).Export(t.Context(), &file)
		testutil.Must(t, err)
		if report, err := transfer.Verify(&file); err != nil || report.Sessions != 4 || report.Subscriptions != 4 || report.Pending != 4 ||
			report.Delayed != 1 {
			t.Errorf("exported %+v and %v", report, err)
		}
		if up, err := s.store.Load("$bridge/up"); err != nil || !slices.Equal(up.Facts(), []string{"known", store.StaleFact}) {
			t.Errorf("the bridge is stored as %+v and %v", up, err)
		}
	})
}
