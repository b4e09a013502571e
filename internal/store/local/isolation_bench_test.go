package local_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Measures the appends of 1,000 users whose back end keeps up, while another session sleeps. The
// small disk is full of deletable history.
func BenchmarkIsolation(b *testing.B) {
	for _, disk := range []string{"roomy", "small"} {
		for _, isolate := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/%v", disk, isolate), func(b *testing.B) {
				o := local.Options{Dir: b.TempDir(), FS: vfs.Default, NoSync: true, Shares: new(fair.Switch)}
				o.Shares.Set(isolate)
				if disk == "small" {
					o.FS = local.NewMemoryFS(64 << 20)
				}
				benchmarkFleet(b, o)
			})
		}
	}
}

func benchmarkFleet(b *testing.B, o local.Options) {
	s, err := local.Open(o)
	testutil.Must(b, err)
	defer s.Close()
	subscribeOffline(b, s, "back end", "devices/#")
	subscribeOffline(b, s, "sleeper", "commands/sleeper")
	messages := make([]store.Message, 1000)
	for i := range messages {
		user := fmt.Sprint("device-", i)
		messages[i] = store.Message{Topic: "devices/" + user, QoS: 1, Payload: noise()[:200], Publisher: store.NewPublisher(user, user)}
	}

	w := make(store.Waiter, len(messages))
	publishAll := func() {
		s.Change(&store.Change{Kind: store.Progress, Client: "back end", Cursor: []store.Position{{Offset: s.Next(0)}}}, nil, 0)
		for i := range messages {
			s.Append(&messages[i], w, 0)
		}
		for range messages {
			if err := w.Wait(); err != nil {
				b.Fatal(err)
			}
		}
	}
	for range 250 { // fills the small disk
		publishAll()
	}
	b.ReportAllocs()
	for b.Loop() {
		publishAll()
	}
}
