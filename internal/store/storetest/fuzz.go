package storetest

import (
	"runtime"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// CheckAllocs fails the test if f allocates more than factor*n bytes plus 64 KiB. Nothing else may
// run concurrently.
func CheckAllocs(t *testing.T, n, factor int, f func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	if got, limit := after.TotalAlloc-before.TotalAlloc, uint64(factor*n+64<<10); got > limit {
		t.Errorf("allocated %d bytes for %d bytes of input, want at most %d", got, n, limit)
	}
}

// Changes returns one change of every kind for the client "c", with every field populated. The
// changes that end the session come last, so that it still exists for the others.
func Changes() []store.Change {
	at := []store.Position{{Queue: 1<<64 - 1, Offset: 1 << 40}, {Offset: -1}}
	var out []store.Change
	for kind := store.Connect; kind <= store.Bookmark; kind++ {
		out = append(out, store.Change{
			Kind: kind, Client: "c", Principal: "p", Clean: true, Expiry: 100, ExpiresAt: 1, Follows: true,
			Subscription: store.Subscription{
				Filter: "$share/g/a/#", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2,
				ID: 1 << 27, Start: at, Since: 5, Replay: true,
			},
			Cursor: at, Outstanding: at, SentUpTo: at,
			Inflight: []store.Inflight{
				{PacketID: 65535, QoS: 2, Released: true, At: at[0], Group: "$share/g/a/#"}, {PacketID: 1, QoS: 1, Retained: true},
			},
			PacketID: 65535,
			Will: &store.Will{
				Topic: "w", Payload: []byte("x"), QoS: 2, Retain: true, Delay: 3, HasExpiry: true, Expiry: 4, Forward: []byte{1},
			},
			WillAt: 7, Stops: true,
			Intent: store.Intent{PacketID: 65535, Key: "key", Sum: 1 << 63, At: at[0], Since: 1 << 41},
			Value:  []byte("value"),
		})
	}
	out[store.Send2-store.Connect].Inflight[1].QoS = 2
	return slices.Concat(out[:1], out[3:], out[1:3]) // move Detach and Remove to the end
}
