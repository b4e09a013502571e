package local_test

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

func TestPublisherWaitsBeyondBatchBytes(t *testing.T) {
	opts := local.Options{BatchBytes: int64(5 * len(noise()) / 2), CommitDelay: time.Second}
	onDevice(t, 1<<30, opts, func(d *device) {
		var stored sync.WaitGroup
		syncs := func() uint64 { return slices.Max(d.Stats().Syncs.Counts) }
		before := syncs()
		for range 10 {
			stored.Add(1)
			d.Append(&store.Message{Topic: "t", QoS: 1, Payload: noise()}, store.ErrorFunc(func(error) { stored.Done() }), 0)
		}
		stored.Wait()
		synctest.Wait()
		if got := syncs() - before; got < 5 {
			d.Errorf("ten messages took %d syncs, although a batch has room for two", got)
		}
	})
}
