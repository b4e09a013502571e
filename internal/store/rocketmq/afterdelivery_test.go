package rocketmq

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// AfterDelivery covers the messages of other nodes, and fails for as long as a broker is down.
func TestAfterDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		writer, reader := startStore(t, f, Options{}), startStore(t, f, Options{})
		var delivered atomic.Int64
		reader.Start(store.Events{Records: func(batch []store.Record) { delivered.Add(int64(len(batch))) }})
		filters := []string{"t/#", "absent/#"}
		for _, filter := range filters {
			_, err := reader.Watch(filter)
			testutil.Must(t, err)
		}
		succeeds := func() bool {
			result := make(chan error, 1)
			reader.AfterDelivery(filters, func(err error) { result <- err })
			return testutil.Receive(t, result) == nil
		}
		done := testkit.NewResults(t)
		for n := 1; n <= 5; n++ {
			writer.publish("t/a", "x", done, uint64(n))
			done.WaitAppended(n)
			testutil.Eventually(t, "AfterDelivery succeeds", succeeds)
			if delivered.Load() != int64(n) {
				t.Fatalf("the sink has %d of %d messages", delivered.Load(), n)
			}
		}
		testkit.StopBroker(t, reader.client, f.Brokers[0])
		if succeeds() {
			t.Error("AfterDelivery succeeded without the broker")
		}
		f.Brokers[0].Server.Restart()
		testutil.Eventually(t, "AfterDelivery succeeds again", succeeds)
	})
}
