package codec

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// benchMessages returns a plain MQTT 3.1.1 message, the same with a publisher, and a message with
// every property.
func benchMessages() map[string]*store.Message {
	return map[string]*store.Message{
		"plain": {Topic: "sensors/building-7/floor-3/temperature", Payload: make([]byte, 256), QoS: 1, Origin: 0xDEADBEEF0123},
		"named": {
			Topic: "sensors/building-7/floor-3/temperature", Payload: make([]byte, 256), QoS: 1, Origin: 0xDEADBEEF0123,
			Publisher: store.NewPublisher("sensor-0012345", "fleet"),
		},
		"full": fullMessage(),
	}
}

func BenchmarkEncode(b *testing.B) {
	for name, m := range benchMessages() {
		b.Run(name, func(b *testing.B) {
			var e Encoder
			key := []byte(testKey)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := e.Encode(m, testNode, key); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkDecode(b *testing.B) {
	for name, m := range benchMessages() {
		b.Run(name, func(b *testing.B) {
			var e Encoder
			out, err := e.Encode(m, testNode, []byte(testKey))
			if err != nil {
				b.Fatal(err)
			}
			k := storedMessage(out.Body, string(out.Props))
			d := NewDecoder()
			b.ReportAllocs()
			for b.Loop() {
				if _, err := d.Decode(k); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// Encoding allocates nothing, and decoding allocates only the MQTT 5 properties that the record
// keeps.
func TestAllocations(t *testing.T) {
	for name, m := range benchMessages() {
		var e Encoder
		key := []byte(testKey)
		encode := func() { mustEncode(t, &e, m, key) }
		allocates(t, "encode "+name, 0, encode)
		out := mustEncode(t, &e, m, key)
		k := storedMessage(out.Body, string(out.Props))
		d := NewDecoder()
		want := 0.0
		if len(m.Forward) > 0 {
			want = 1
		}
		decode := func() {
			if _, err := d.Decode(k); err != nil {
				t.Fatal(err)
			}
		}
		allocates(t, "decode "+name, want, decode)
	}
}

func mustEncode(t *testing.T, e *Encoder, m *store.Message, key []byte) Encoded {
	t.Helper()
	out, err := e.Encode(m, testNode, key)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
