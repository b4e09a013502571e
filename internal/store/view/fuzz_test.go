package view

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

// ParseChange either rejects its input or returns a change that survives a round trip.
func FuzzChange(f *testing.F) {
	for _, c := range storetest.Changes() {
		f.Add(AppendChange(nil, &c))
	}
	f.Add([]byte{byte(store.Connect), 0, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F}) // a client ID of 32 GiB
	f.Add(bytes.Repeat([]byte{0xFF}, 40))                               // an unterminated varint
	f.Fuzz(func(t *testing.T, body []byte) {
		var c store.Change
		var err error
		// A position takes 2 bytes when encoded and 16 in memory.
		storetest.CheckAllocs(t, len(body), 16, func() { c, err = ParseChange(body) })
		if err != nil {
			return
		}
		again, err := ParseChange(AppendChange(nil, &c))
		if err != nil || !reflect.DeepEqual(c, again) {
			t.Errorf("%+v became %+v, %v", c, again, err)
		}
	})
}

// Decoding arbitrary bytes as a value of the view never panics or allocates excessively.
func FuzzValues(f *testing.F) {
	f.Add((&Head{Principal: "p", Expiry: 1, Connected: true, Run: 1 << 40}).encode(nil))
	f.Add((&groupHead{members: 1, since: 3, cursor: []store.Position{{Offset: 7}}}).encode(nil))
	f.Add((&progress{follows: true, at: 9, inflight: []store.Inflight{{PacketID: 1, QoS: 1}}}).encode(nil))
	f.Add((&outgoingQoS2{step: step{1, 2}, Inflight: store.Inflight{PacketID: 1, QoS: 2}}).encode(nil))
	f.Add(appendIntent(nil, &store.Intent{PacketID: 9, Key: "key", At: store.Position{Queue: 1 << 63, Offset: 4}, Since: 5}))
	f.Add(sessionKey("client", partFilter))
	f.Fuzz(func(t *testing.T, b []byte) {
		// Each of the six decoders may allocate 16 times its input.
		storetest.CheckAllocs(t, len(b), 100, func() {
			for _, read := range []func(*Decoder){
				new(Head).read, new(groupHead).read, new(progress).read, new(checkpoint).read,
				func(d *Decoder) { d.outgoingQoS2() }, func(d *Decoder) { d.intent() },
			} {
				read(&Decoder{B: b})
			}
			splitName(b)
			SplitNumber(b)
			parseStartedPosition(b)
		})
	})
}
