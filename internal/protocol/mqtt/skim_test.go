package mqtt

import (
	"bytes"
	"slices"
	"testing"
)

func skim(v Version, flags byte, body []byte, pieceSize int) (p *Publish, payloadSize int, err error) {
	s := NewSkimmer(v, Header{Type: PUBLISH, Flags: flags, Length: len(body)})
	for piece := range slices.Chunk(body, pieceSize) {
		p, err = s.Feed(piece)
		if p != nil || err != nil {
			break
		}
	}
	return p, s.PayloadSize(), err
}

// However the body is split, a Skimmer agrees with Decode on every packet that a client may send,
// and reaches a result for any other.
func FuzzSkimmer(f *testing.F) {
	for _, p := range []Publish{
		{Topic: []byte("t"), Payload: []byte("x")},
		{Topic: bytes.Repeat([]byte("t"), 65535), QoS: 2, PacketID: 258, TopicAlias: 300},
		{QoS: 1, PacketID: 1, TopicAlias: 1, HasMessageExpiry: true, Payload: []byte{0x23, 0, 9}},
		{
			Topic: []byte("t"), HasPayloadFormat: true, ContentType: []byte("c"), ResponseTopic: []byte("r"),
			CorrelationData: make([]byte, 20_000), User: users("", "", "key", "value"),
		},
		{Topic: []byte("t"), SubscriptionIDs: []uint32{1}},
	} {
		for _, v := range []Version{V311, V5} {
			b := p.Append(nil, v)
			h, n, _ := ParseHeader(b)
			for _, pieceSize := range []uint8{0, 2, 255} {
				f.Add(v == V5, h.Flags, b[n:], pieceSize)
				f.Add(v == V5, h.Flags, b[n:len(b)-2], pieceSize)
			}
		}
	}
	// the alias comes last
	f.Add(true, byte(0), []byte("\x00\x01t\x0a\x26\x00\x01k\x00\x01v\x23\x00\x07payload"), uint8(0))

	f.Fuzz(func(t *testing.T, v5 bool, flags byte, body []byte, pieceSize uint8) {
		v := map[bool]Version{false: V311, true: V5}[v5]
		got, payloadSize, err := skim(v, flags&15, body, 1+int(pieceSize))
		if got == nil && err == nil && len(body) > 0 {
			t.Fatal("the body has ended without a result")
		}
		var want Publish
		if want.Decode(v, flags&15, body) != nil || len(want.SubscriptionIDs) > 0 {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.Topic, want.Topic) || got.QoS != want.QoS || got.PacketID != want.PacketID ||
			got.TopicAlias != want.TopicAlias || payloadSize != len(want.Payload) {
			t.Errorf("got %+v with a payload of %d bytes, want %+v", got, payloadSize, want)
		}
	})
}
