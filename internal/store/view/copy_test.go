package view

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Copy follows the four bits that version 0.7 reads from the same varint.
func TestInflightCopySample(t *testing.T) {
	const maxIdentifier = 1<<28 - 1
	for sample, sent := range map[string]store.Copy{
		"\x01\x07\x00\x02\x00":                 store.Whole,
		"\x11\x07\x00\x02\x00":                 store.CopyFor(0),
		"\xa1\x01\x07\x00\x02\x00":             store.CopyFrom(5),
		"\xf1\xff\xff\xff\x1f\x07\x00\x02\x00": store.CopyFor(maxIdentifier),
	} {
		want := store.Inflight{PacketID: 7, QoS: 1, Copy: sent, At: store.Position{Offset: 1}}
		d := Decoder{B: []byte(sample)}
		if got := d.message(); d.end() != nil || got != want {
			t.Errorf("decoded %+v, %v; want %+v", got, d.Err, want)
		}
		if got := appendMessage(nil, &want); string(got) != sample {
			t.Errorf("encoded %q, want %q", got, sample)
		}
	}
}
