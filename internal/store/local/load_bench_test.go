package local_test

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Measures the session lookup of a CONNECT among 100,000 sessions, which is more than the memtables
// hold.
func BenchmarkLoad(b *testing.B) {
	const sessions = 100_000
	s, err := local.Open(local.Options{Dir: b.TempDir(), DiskReserve: -1})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = s.Close() })
	w := make(store.Waiter, 2*sessions)
	for i := range sessions {
		client := fmt.Sprint("device-", i*7919%sessions)
		s.Change(&store.Change{Kind: store.Connect, Client: client, Expiry: 3600}, w, 0)
		s.Change(&store.Change{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: client + "/#", QoS: 1}},
			w, 0)
	}
	for range cap(w) {
		testutil.Must(b, w.Wait())
	}
	for name, form := range map[string]string{"stored": "device-%d", "new": "device-%dx"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if found, err := s.Load(fmt.Sprintf(form, i*104729%sessions)); err != nil || (found != nil) != (name == "stored") {
					b.Fatal(found, err)
				}
			}
		})
	}
}
