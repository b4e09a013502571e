package mqtt

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"testing"
)

// decodeCost returns the number of bytes that decoding body allocates. It takes the minimum of a
// few attempts, because other goroutines allocate too.
func decodeCost(t Type, v Version, flags byte, body []byte) (cost uint64, err error) {
	cost = 1 << 62
	for range 3 {
		p := packetOf(t)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err = p.Decode(v, flags, body)
		runtime.ReadMemStats(&after)
		cost = min(cost, after.TotalAlloc-before.TotalAlloc)
		if cost <= allocLimit(t, body) {
			break
		}
	}
	return cost, err
}

// allocLimit returns the number of bytes that decoding body may allocate.
func allocLimit(t Type, body []byte) uint64 {
	limit := 2*len(body) + 64<<10
	if t == SUBSCRIBE || t == UNSUBSCRIBE {
		limit += filterAllowance
	}
	return uint64(limit)
}

// withProperties returns a body that consists of a prefix (before), a property block with n copies
// of prop, and a suffix (after).
func withProperties(before, prop string, n int, after string) []byte {
	b := wire(before)
	at := len(b)
	b = append(b, bytes.Repeat(wire(prop), n)...)
	return append(insertLength(b, at), wire(after)...)
}

// TestDecodeAllocatesInProportion checks that decoding a packet never allocates more than twice its
// size plus 64 KiB, even if it consists of entries that are larger in memory than on the wire. It
// also checks that packets with many entries are accepted unless the entries are absurdly short.
func TestDecodeAllocatesInProportion(t *testing.T) {
	for _, row := range []struct {
		name string
		t    Type
		v    Version
		body func(n int) []byte
		size int // size of one entry on the wire
	}{
		{"empty user properties", PUBLISH, V5, func(n int) []byte { return withProperties("0001't'", "26 0000 0000", n, "") }, 5},
		{"user properties of 24 bytes", PUBLISH, V5, func(n int) []byte {
			return withProperties("0001't'", "26 0008'12345678' 000B'12345678901'", n, "")
		}, 24},
		{"empty user properties, scattered", PUBLISH, V5, func(n int) []byte {
			b := wire("0001't'")
			b = append(b, wire("26 0000 0000 02 00000001")...)
			b = append(b, bytes.Repeat(wire("26 0000 0000"), n)...)
			return insertLength(b, 3)
		}, 5},
		{"user properties of CONNECT", CONNECT, V5, func(n int) []byte {
			return withProperties("0004'MQTT' 05 02 0000", "26 0000 0000", n, "0000")
		}, 5},
		{"user properties of a will", CONNECT, V5, func(n int) []byte {
			return withProperties("0004'MQTT' 05 06 0000 00 0000", "26 0000 0000", n, "0001't' 0000")
		}, 5},
		{"user properties of PUBACK", PUBACK, V5, func(n int) []byte { return withProperties("0001 00", "26 0000 0000", n, "") }, 5},
		{"user properties of DISCONNECT", DISCONNECT, V5, func(n int) []byte { return withProperties("00", "26 0000 0000", n, "") }, 5},
		{"subscription identifiers", PUBLISH, V5, func(n int) []byte { return withProperties("0001't'", "0B 01", n, "") }, 2},
		{
			"shortest filters, 3.1.1", SUBSCRIBE, V311, func(n int) []byte {
				return append(wire("0001"), bytes.Repeat(wire("0001'a' 00"), n)...)
			}, 4,
		},
		{"filters of 16 bytes, 5", SUBSCRIBE, V5, func(n int) []byte {
			return append(wire("0001 00"), bytes.Repeat(wire("000D'0123456789abc' 00"), n)...)
		}, 16},
		{
			"shortest filters of UNSUBSCRIBE", UNSUBSCRIBE, V311, func(n int) []byte {
				return append(wire("0001"), bytes.Repeat(wire("0001'a'"), n)...)
			}, 3,
		},
		{"SUBACK", SUBACK, V5, func(n int) []byte { return append(wire("0001 00"), make([]byte, n)...) }, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			for _, n := range []int{1, 100, 1000, 2000, 5000, 40000} {
				body := row.body(n)
				cost, err := decodeCost(row.t, row.v, wantFlags(row.t), body)
				if cost > allocLimit(row.t, body) {
					t.Errorf("%d entries in %d bytes allocated %d bytes, want at most %d", n, len(body), cost, allocLimit(row.t, body))
				}
				var e *Error
				if err != nil && (!errors.As(err, &e) || e.Code != PacketTooLarge) {
					t.Errorf("%d entries: %v", n, err)
				}
				if err != nil && (n <= 1000 || row.size >= 16) {
					t.Errorf("%d entries of %d bytes each were rejected", n, row.size)
				}
			}
		})
	}
}

// TestClaimedLengths checks that a length field alone, without the data, causes no large
// allocation.
func TestClaimedLengths(t *testing.T) {
	for _, row := range []struct {
		t    Type
		v    Version
		body string
	}{
		{CONNECT, V311, "FFFF'MQTT'"},
		{CONNECT, V5, "0004'MQTT' 05 C6 0000 FFFFFF7F"},
		{CONNECT, V5, "0004'MQTT' 05 C6 0000 00 FFFF'x'"},
		{PUBLISH, V5, "FFFF't'"},
		{PUBLISH, V5, "0001't' FFFFFF7F 26 FFFF'x'"},
		{SUBSCRIBE, V5, "0001 00 FFFF'x'"},
		{UNSUBSCRIBE, V311, "0001 FFFF'x'"},
		{DISCONNECT, V5, "00 FFFFFF7F"},
	} {
		cost, err := decodeCost(row.t, row.v, wantFlags(row.t), wire(row.body))
		wantCode(t, err, MalformedPacket)
		if cost > 8<<10 {
			t.Errorf("%v %s allocated %d bytes", row.t, row.body, cost)
		}
	}
	if n := testing.AllocsPerRun(100, func() { _, _, _ = ParseHeader([]byte{0x30, 0xFF, 0xFF, 0xFF, 0x7F}) }); n != 0 {
		t.Errorf("a header that claims 256 MiB causes %v allocations", n)
	}
}

// TestReusedPacketReleasesMemory checks that a reused packet struct releases memory when it decodes
// the next packet. It must keep neither the capacity that a huge packet needed nor any reference to
// an earlier body.
func TestReusedPacketReleasesMemory(t *testing.T) {
	small := wire("0001't' 00")
	var p Publish
	if err := p.Decode(V5, 0, withProperties("0001't'", "26 0008'12345678' 0009'123456789'", 1000, "")); err != nil {
		t.Fatal(err)
	}
	if err := p.Decode(V5, 0, small); err != nil {
		t.Fatal(err)
	}
	if cap(p.User) > maxRetainedEntries {
		t.Errorf("capacity for %d user properties was retained", cap(p.User))
	}
	if err := p.Decode(V5, 0, withProperties("0001't'", "26 0001'k' 0001'v'", 10, "")); err != nil {
		t.Fatal(err)
	}
	if err := p.Decode(V5, 0, small); err != nil {
		t.Fatal(err)
	}
	if cap(p.User) < 10 {
		t.Error("capacity for ten user properties was not retained")
	}
	for _, u := range p.User[:cap(p.User)] {
		if u.Key != nil || u.Value != nil {
			t.Fatal("a user property of an earlier packet is still referenced")
		}
	}
}

// TestSizes checks that the size charged for each kind of entry covers its actual size.
func TestSizes(t *testing.T) {
	for _, row := range []struct {
		v    any
		size int
	}{
		{UserProperty{}, userSize}, {SubscribeFilter{}, filterSize}, {[]byte{}, sliceSize}, {uint32(0), uint32Size},
	} {
		if got := int(reflect.TypeOf(row.v).Size()); got > row.size {
			t.Errorf("%T takes %d bytes, but only %d are charged", row.v, got, row.size)
		}
	}
}

// hotPathPackets returns examples of the most frequent packets.
func hotPathPackets() []golden {
	return []golden{
		{
			name: "PUBLISH 3.1.1 QoS 1", v: V311, want: &Publish{
				QoS: 1, PacketID: 9, Topic: []byte("devices/4711/temperature"), Payload: make([]byte, 64),
			},
		},
		{
			name: "PUBLISH 5 QoS 1", v: V5, want: &Publish{
				QoS: 1, PacketID: 9, Topic: []byte("devices/4711/temperature"), Payload: make([]byte, 64),
			},
		},
		{name: "PUBLISH 5 with properties", v: V5, want: &Publish{
			QoS: 1, PacketID: 9, Topic: []byte("devices/4711/temperature"), Payload: make([]byte, 64), HasMessageExpiry: true,
			ContentType: []byte("application/json"), ResponseTopic: []byte("answers/4711"), CorrelationData: []byte("12345678"),
			User: users("trace", "0af7651916cd43dd8448eb211c80319c", "tenant", "north"),
		}},
		{name: "PUBACK 3.1.1", v: V311, want: &Ack{Type: PUBACK, PacketID: 9}},
		{name: "PUBACK 5", v: V5, want: &Ack{Type: PUBACK, PacketID: 9}},
		{name: "PUBREL 5", v: V5, want: &Ack{Type: PUBREL, PacketID: 9}},
		{
			name: "SUBSCRIBE 5", v: V5, want: &Subscribe{
				PacketID: 9, SubscriptionID: 3, Filters: []SubscribeFilter{{Filter: []byte("devices/+/state")}},
			},
		},
		{name: "SUBACK 5", v: V5, want: &Suback{Type: SUBACK, PacketID: 9, Codes: []ReasonCode{GrantedQoS1}}},
		{
			name: "CONNACK 5", v: V5, want: &Connack{
				ReceiveMaximum: new(uint16(100)), TopicAliasMaximum: new(uint16(10)), RetainAvailable: new(false),
			},
		},
	}
}

// scattered returns the body of a PUBLISH whose forwarded properties are not contiguous, so that
// Forward must be copied.
func scattered() []byte {
	return wire("0001't' 17 03 0004'json' 02 0000003C 26 0003'key' 0003'val' 'payload'")
}

// TestHotPathDoesNotAllocate checks that frequent packets cause no allocation when they are decoded
// into a reused struct or encoded into a large enough buffer.
func TestHotPathDoesNotAllocate(t *testing.T) {
	dst := make([]byte, 0, 4096)
	for _, row := range hotPathPackets() {
		b := row.want.Append(nil, row.v)
		h, n, _ := ParseHeader(b)
		p := packetOf(h.Type)
		if h.Type != CONNACK { // Only clients decode CONNACK.
			if n := testing.AllocsPerRun(100, func() { _ = p.Decode(row.v, h.Flags, b[n:]) }); n != 0 {
				t.Errorf("%s: decoding allocates %v times", row.name, n)
			}
		}
		if n := testing.AllocsPerRun(100, func() { dst = row.want.Append(dst[:0], row.v) }); n != 0 {
			t.Errorf("%s: encoding allocates %v times", row.name, n)
		}
	}
	var p Publish
	body := scattered()
	if n := testing.AllocsPerRun(100, func() { _ = p.Decode(V5, 0, body) }); n != 0 || len(p.Forward) != 18 {
		t.Errorf("scattered properties: %v allocations, forward %x", n, p.Forward)
	}
	o := outgoing()
	if n := testing.AllocsPerRun(100, func() { dst = o.AppendHeader(dst[:0]) }); n != 0 {
		t.Errorf("AppendHeader allocates %v times", n)
	}
}

func outgoing() Outgoing {
	return Outgoing{
		Version: V5, QoS: 1, PacketID: 9, Topic: "devices/4711/temperature", PayloadLen: 64, HasMessageExpiry: true,
		SubscriptionIDs: []uint32{7}, Forward: wire("03 0004'json' 26 0003'key' 0003'val'"),
	}
}

func BenchmarkDecode(b *testing.B) {
	for _, row := range hotPathPackets() {
		b.Run(row.name, func(b *testing.B) {
			bytes := row.want.Append(nil, row.v)
			h, n, _ := ParseHeader(bytes)
			p := packetOf(h.Type)
			b.SetBytes(int64(len(bytes)))
			b.ReportAllocs()
			for b.Loop() {
				h, _, _ = ParseHeader(bytes)
				_ = p.Decode(row.v, h.Flags, bytes[n:])
			}
		})
	}
	b.Run("PUBLISH 5 with scattered properties", func(b *testing.B) {
		var p Publish
		body := scattered()
		b.ReportAllocs()
		for b.Loop() {
			_ = p.Decode(V5, 0, body)
		}
	})
}

func BenchmarkAppend(b *testing.B) {
	dst := make([]byte, 0, 4096)
	for _, row := range hotPathPackets() {
		b.Run(row.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				dst = row.want.Append(dst[:0], row.v)
			}
		})
	}
	for _, v := range []Version{V311, V5} {
		b.Run(fmt.Sprintf("header of an outgoing PUBLISH %v", v), func(b *testing.B) {
			o := outgoing()
			o.Version = v
			b.ReportAllocs()
			for b.Loop() {
				dst = o.AppendHeader(dst[:0])
			}
		})
	}
}
