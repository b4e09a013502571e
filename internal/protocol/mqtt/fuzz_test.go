package mqtt

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
)

// Every decoder is fuzzed against the invariants that checkDecode lists. The corpus in
// testdata/fuzz holds interesting inputs that fuzzing has found. The seeds come from the tables of
// the other tests.

// seed adds all packets of the given types from the test tables to the corpus, plus a random valid
// packet for each type and version.
func seed(f *testing.F, types ...Type) {
	add := func(v Version, b []byte) {
		h, n, err := ParseHeader(b)
		if err != nil || n+h.Length != len(b) {
			return
		}
		for i, t := range types {
			if h.Type == t {
				f.Add(byte(v), byte(i), h.Flags, b[n:])
			}
		}
	}
	for _, rows := range [][]golden{
		connectGolden, connackGolden, publishGolden, ackGolden, subscribeGolden, unsubscribeGolden, subackGolden,
		disconnectGolden, authGolden,
	} {
		for _, row := range rows {
			add(row.v, wire(row.bytes))
		}
	}
	for _, rows := range [][]invalidPacket{
		connectInvalid, connackInvalid, publishInvalid, ackInvalid, subscribeInvalid, unsubscribeInvalid,
		subackInvalid, disconnectInvalid, authInvalid,
	} {
		for _, row := range rows {
			add(row.v, wire(row.bytes))
		}
	}
	for _, t := range types {
		g := gen{rand.New(rand.NewPCG(1, uint64(t)))}
		for _, v := range versions(t) {
			add(v, g.packet(t, v).Append(nil, v))
		}
	}
}

// fuzz fuzzes the decoder that the given packet types share.
func fuzz(f *testing.F, types ...Type) {
	seed(f, types...)
	f.Fuzz(func(t *testing.T, v, which, flags byte, body []byte) {
		checkDecode(t, types[int(which)%len(types)], V31+Version(v)%3, flags&0x0F, body)
	})
}

// checkDecode checks the invariants that must hold for any input:
//
//   - Decode neither panics nor modifies its input.
//   - Any error has a reason code that can be sent to the peer.
//   - Memory use is bounded.
//   - An accepted packet can be encoded, and the result decodes to an equal packet, which encodes
//     to the same bytes.
func checkDecode(t *testing.T, typ Type, v Version, flags byte, body []byte) {
	before := bytes.Clone(body)
	p := packetOf(typ)
	err := p.Decode(v, flags, body)
	if !bytes.Equal(body, before) {
		t.Fatalf("Decode changed the body from %x to %x", before, body)
	}
	if len(body) > 1<<10 { // A smaller packet cannot allocate 64 KiB.
		if cost, _ := decodeCost(typ, v, flags, body); cost > allocLimit(typ, body) {
			t.Fatalf("decoding %d bytes allocated %d", len(body), cost)
		}
	}
	if err != nil {
		var e *Error
		if !errors.As(err, &e) || e.Code < UnspecifiedError || (!e.Code.allowedIn(DISCONNECT) && !e.Code.allowedIn(CONNACK)) ||
			e.Reason == "" {
			t.Fatalf("error cannot be sent to a peer: %#v", err)
		}
		return
	}
	if c, ok := p.(*Connect); ok {
		v = c.Version
	}
	encoded := p.Append(nil, v)
	again := packetOf(typ)
	if err := decodeInto(again, v, encoded); err != nil {
		t.Fatalf("%x was accepted, but its encoding %x is rejected: %v", body, encoded, err)
	}
	checkForward(t, p)
	checkForward(t, again)
	if d := diff(withoutForward(again), withoutForward(p)); d != "" {
		t.Fatalf("%x was encoded as %x, which decodes differently: %s", body, encoded, d)
	}
	if twice := again.Append(nil, v); !bytes.Equal(twice, encoded) {
		t.Fatalf("first encoded as\n%x, then as\n%x", encoded, twice)
	}
	if err := again.Decode(v, flags, body); err != nil {
		t.Fatalf("accepted by a new packet struct, but rejected by a reused one: %v", err)
	}
	if d := diff(again, p); d != "" {
		t.Fatalf("a reused packet struct decodes differently: %s", d)
	}
}

// checkForward checks that the Forward field of a PUBLISH agrees with its individual property
// fields.
func checkForward(t *testing.T, packet codec) {
	p, ok := packet.(*Publish)
	if !ok {
		return
	}
	want := Properties{p.HasPayloadFormat, p.PayloadFormat, p.ContentType, p.ResponseTopic, p.CorrelationData, p.User}
	var got Properties
	if err := got.Decode(p.Forward); err != nil {
		t.Fatalf("forward %x: %v", p.Forward, err)
	}
	if d := diff(got, want); d != "" {
		t.Fatalf("forward %x: %s", p.Forward, d)
	}
}

// withoutForward returns the packet without its Forward field, because Append does not preserve the
// order of properties. checkForward verifies the content of that field.
func withoutForward(packet codec) codec {
	if p, ok := packet.(*Publish); ok {
		other := *p
		other.Forward = nil
		return &other
	}
	return packet
}

func FuzzConnect(f *testing.F)     { fuzz(f, CONNECT) }
func FuzzConnack(f *testing.F)     { fuzz(f, CONNACK) }
func FuzzPublish(f *testing.F)     { fuzz(f, PUBLISH) }
func FuzzAck(f *testing.F)         { fuzz(f, PUBACK, PUBREC, PUBREL, PUBCOMP) }
func FuzzSubscribe(f *testing.F)   { fuzz(f, SUBSCRIBE) }
func FuzzSuback(f *testing.F)      { fuzz(f, SUBACK, UNSUBACK) }
func FuzzUnsubscribe(f *testing.F) { fuzz(f, UNSUBSCRIBE) }
func FuzzDisconnect(f *testing.F)  { fuzz(f, DISCONNECT) }
func FuzzAuth(f *testing.F)        { fuzz(f, AUTH) }

// FuzzProperties decodes arbitrary bytes as Forward, as if they came from a store that was tampered
// with.
func FuzzProperties(f *testing.F) {
	for _, row := range publishGolden {
		if p, ok := row.want.(*Publish); ok {
			f.Add(p.Forward)
		}
	}
	f.Fuzz(func(t *testing.T, forward []byte) {
		var p, again Properties
		if err := p.Decode(forward); err != nil {
			var e *Error
			if !errors.As(err, &e) {
				t.Fatalf("error is not an *Error: %#v", err)
			}
			return
		}
		encoded := p.Append(nil)
		if len(encoded) != len(forward) {
			t.Fatalf("%x was encoded as %x", forward, encoded)
		}
		if err := again.Decode(encoded); err != nil {
			t.Fatalf("%x: %v", encoded, err)
		}
		if d := diff(again, p); d != "" {
			t.Fatalf("%x was encoded as %x, which decodes differently: %s", forward, encoded, d)
		}
	})
}

// packetAt is the header and position of a packet in a stream.
type packetAt struct {
	h    Header
	from int // offset of the body in the stream
}

// parseAtOnce splits a complete stream into packets.
func parseAtOnce(stream []byte) (packets []packetAt, err error) {
	for at := 0; ; {
		h, n, err := ParseHeader(stream[at:])
		if err != nil || n == 0 || at+n+h.Length > len(stream) {
			return packets, err
		}
		packets = append(packets, packetAt{h, at + n})
		at += n + h.Length
	}
}

// parseInPieces splits a stream into packets while it arrives in pieces, whose lengths are taken
// from cuts. It buffers only the current incomplete packet.
func parseInPieces(stream, cuts []byte) (packets []packetAt, err error) {
	var buf []byte
	at := 0 // offset of buf in the stream
	for i := 0; len(stream) > 0; i++ {
		n := 1
		if len(cuts) > 0 {
			n = min(1+int(cuts[i%len(cuts)]), len(stream))
		}
		buf, stream = append(buf, stream[:n]...), stream[n:]
		for {
			h, n, err := ParseHeader(buf)
			if err != nil {
				return packets, err
			}
			if n == 0 || n+h.Length > len(buf) {
				break
			}
			packets = append(packets, packetAt{h, at + n})
			at += n + h.Length
			buf = buf[n+h.Length:]
		}
	}
	return packets, nil
}

// FuzzFraming checks that a stream yields the same packets and the same error, regardless of how it
// is split into reads.
func FuzzFraming(f *testing.F) {
	f.Add(wire("C0 00 30 03 0001't' E0 00"), []byte{0})
	f.Add(wire("30 80 01 00"), []byte{1, 2})
	f.Add(wire("30 FF FF FF 7F"), []byte{3})
	f.Add(wire("30 FF FF FF FF 01"), []byte{})
	f.Add(wire("40 82 00 0001 C0 00 C1"), []byte{5, 1})
	f.Add(wire("10 0C 0004'MQTT' 04 02 0000 0000 6A 02 0001"), []byte{200})
	f.Fuzz(func(t *testing.T, stream, cuts []byte) {
		want, wantErr := parseAtOnce(stream)
		got, gotErr := parseInPieces(stream, cuts)
		if (gotErr == nil) != (wantErr == nil) || (gotErr != nil && gotErr.Error() != wantErr.Error()) {
			t.Fatalf("in pieces: %v, at once: %v", gotErr, wantErr)
		}
		if len(got) != len(want) {
			t.Fatalf("in pieces: %d packets, at once: %d", len(got), len(want))
		}
		for i, p := range got {
			if p != want[i] {
				t.Fatalf("packet %d in pieces: %+v, at once: %+v", i, p, want[i])
			}
			if p.h.Length > MaxLength || p.h.Type == 0 || p.h.Flags > 0x0F {
				t.Fatalf("invalid header %+v", p.h)
			}
			for _, v := range []Version{V31, V311, V5} {
				if q := packetOf(p.h.Type); q != nil {
					_ = q.Decode(v, p.h.Flags, stream[p.from:p.from+p.h.Length])
				}
			}
		}
	})
}
