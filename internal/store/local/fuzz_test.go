package local

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// For any flags, a message body is either rejected or decoded without reading out of bounds. A
// decoded message encodes to the same bytes again.
func FuzzMessage(f *testing.F) {
	for _, m := range []store.Message{
		{Topic: "a/b", Payload: []byte("payload"), QoS: 1},
		{Topic: "t", QoS: 2, Retain: true, Origin: 7, Expires: 9, Forward: []byte{1, 2}, Client: "c", PacketID: 3},
		{Topic: "t", QoS: 1, Origin: store.OriginOf("c"), Publisher: store.Publisher{Client: "c", User: "u"}, Payload: []byte("p")},
		{Topic: "t", QoS: 1, Publisher: store.Publisher{Client: "c"}},
		{},
	} {
		form := layOutMessage(&m)
		rec := make([]byte, form.h.size())
		form.write(rec, &m, 1)
		f.Add(form.h.flags, form.h.hasPublisher, form.h.topicLen, rec[recordHeader:])
	}
	// The fixed-size parts are truncated.
	f.Add(flagOrigin|flagExpires|flagForward|flagClient, false, uint16(1), []byte{1, 2, 3})
	// The length of the properties exceeds the body.
	f.Add(flagForward, false, uint16(0), []byte{0xFF, 0xFF, 0xFF, 0xFF, 'a'})
	// The lengths of the topic and client ID exceed the body.
	f.Add(flagClient, false, uint16(0xFFFF), append([]byte{0xFF, 0xFF, 0, 1}, bytes.Repeat([]byte{0}, 9)...))
	// The length of the user exceeds the body.
	f.Add(byte(0), true, uint16(0), []byte{1, 'c', 9, 'u'})
	f.Fuzz(func(t *testing.T, flags byte, hasPublisher bool, topicLen uint16, body []byte) {
		h := header{kind: kindMessage, flags: flags, hasPublisher: hasPublisher, topicLen: topicLen, length: uint32(len(body))}
		var p messageParts
		var err error
		storetest.CheckAllocs(t, len(body), 1, func() { p, err = parseMessage(&h, body) })
		topic := messageTopic(&h, body)
		if err != nil {
			return
		}
		if len(p.rec.Topic) != int(topicLen) {
			t.Errorf("a body without its topic of %d bytes was accepted", topicLen)
		}
		if p.rec.Topic != topic {
			t.Errorf("messageTopic returned %q, but parseMessage returned %q", topic, p.rec.Topic)
		}
		if got := messageOrigin(&h, body); got != p.rec.Origin {
			t.Errorf("messageOrigin returned %x, but parseMessage returned %x", got, p.rec.Origin)
		}
		m := store.Message{
			Topic: p.rec.Topic, Payload: p.rec.Payload, QoS: p.rec.QoS, Retain: p.rec.Retain, Origin: p.rec.Origin, Expires: p.rec.Expires,
			Forward: p.rec.Forward, Client: p.client, PacketID: p.packetID, Publisher: p.rec.Publisher,
		}
		form := layOutMessage(&m)
		// An optional part is present but empty, or a varint is padded.
		if form.h.flags != flags || form.h.hasPublisher != hasPublisher || (hasPublisher && form.h.length < h.length) {
			return
		}
		rec := make([]byte, form.h.size())
		form.write(rec, &m, 1)
		if !bytes.Equal(rec[recordHeader:], body) || !form.h.bodyOK(body, 1) {
			t.Errorf("%x was re-encoded as %x", body, rec[recordHeader:])
		}
	})
}

// Decoding arbitrary bytes as a value of the view never panics or allocates excessively.
func FuzzView(f *testing.F) {
	f.Add(viewState{next: 1, durable: 2, run: 3, sessions: 4}.appendTo(nil))
	f.Add([]byte{1, 64, 0, 0, 0, 1, 2, 3, 4})
	f.Add((&marks{positions: [16]uint32{64, 900}}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		storetest.CheckAllocs(t, len(b), 100, func() {
			new(viewState).decode(b) //nolint:errcheck,gosec // any result is acceptable
			m := parseMarks(1, b)
			if near, pos := m.nearest(130, 200); near != -1 && (near < 130 || near > 200 || pos < segmentHeader) {
				t.Errorf("the nearest record to offset 200 is %d, at byte %d", near, pos)
			}
		})
	})
}

const fuzzSalt = 7

// segmentOf builds a segment with valid checksums from a script. For each record, the script has
// the kind (1 byte), the flags (1), the topic length (2), the body length (2) and the body.
func segmentOf(script []byte) []byte {
	seg := segment{salt: fuzzSalt, prevBase: -1, version: segmentVersion}
	out := seg.appendHeader(nil)
	for offset := int64(0); len(script) >= 6; offset++ {
		le := binary.LittleEndian
		h := header{kind: script[0], flags: script[1], topicLen: le.Uint16(script[2:]), offset: offset, time: 1_700_000_000_000}
		n := min(int(le.Uint16(script[4:])), len(script)-6)
		body := script[6 : 6+n]
		script = script[6+n:]
		h.length, h.bodyCRC = uint32(n), crc32.Update(fuzzSalt, castagnoli, body)
		rec := make([]byte, recordHeader)
		h.put(rec, fuzzSalt)
		out = append(append(out, rec...), body...)
	}
	return out
}

// script encodes records as input for segmentOf.
func script(kinds []byte, bodies [][]byte) []byte {
	var out []byte
	for i, body := range bodies {
		out = append(out, kinds[i], 0, 0, 0)
		out = binary.LittleEndian.AppendUint16(out, uint16(len(body)))
		out = append(out, body...)
	}
	return out
}

// tryLog opens a log that consists of the given segment, and exercises it. Open may fail, but if it
// succeeds, the store must work.
func tryLog(t *testing.T, file []byte) {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll("data/log", 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Create("data/log/"+segmentName(0), vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(file)
	}
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(Options{Dir: "data", FS: fs, DiskReserve: -1, CheckInterval: time.Hour, RecentBytes: -1, Repair: RepairIfNeeded})
	if errors.Is(err, ErrNeedsRepair) {
		t.Fatalf("the repair did not help: %v", err)
	}
	if err != nil {
		return
	}
	s.Load("c")                     //nolint:errcheck,gosec // any result is acceptable
	s.Groups()                      //nolint:errcheck,gosec // any result is acceptable
	s.Expired(time.UnixMilli(1), 9) //nolint:errcheck,gosec // any result is acceptable
	for from := int64(0); ; {
		recs, next, _, err := s.Read(store.Position{Offset: from}, nil, 1000)
		if err == nil && next <= from {
			break
		}
		if next <= from || len(recs) > len(file) {
			t.Fatalf("read from %d: %d records, next %d, error %v", from, len(recs), next, err)
		}
		from = next
	}
	w := store.NewWaiter()
	s.Append(&store.Message{Topic: "t", QoS: 1}, w, 0)
	if err := w.Wait(); err != nil {
		t.Errorf("the log opened, but refused a message: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Records with valid checksums and arbitrary content are either applied during replay or make Open
// fail.
func FuzzReplay(f *testing.F) {
	var kinds []byte
	var bodies [][]byte
	for _, c := range storetest.Changes() {
		kinds, bodies = append(kinds, kindChange), append(bodies, view.AppendChange(nil, &c))
	}
	f.Add(script(kinds, bodies))
	f.Add(script([]byte{kindStart, kindChange, kindStart}, [][]byte{nil, bodies[0], nil}))
	f.Add(script([]byte{kindMessage, 99}, [][]byte{[]byte("payload"), nil})) // an unknown kind
	f.Add([]byte{kindMessage, flagClient | 2, 1, 0, 6, 0, 1, 0, 5, 0, 't', 'c'})
	f.Fuzz(func(t *testing.T, b []byte) { tryLog(t, segmentOf(b)) })
}

// A segment file with arbitrary content either opens, possibly with its end truncated, or makes
// Open fail.
func FuzzSegment(f *testing.F) {
	whole := segmentOf(script([]byte{kindStart, kindMessage, kindMessage}, [][]byte{nil, []byte("one"), []byte("two")}))
	f.Add(whole)
	f.Add(whole[:len(whole)-1])
	f.Add(whole[:segmentHeader])
	f.Add(append(bytes.Clone(whole), make([]byte, 100)...))
	f.Add(append(bytes.Clone(whole), "unfinished"...))
	torn := bytes.Clone(whole)
	torn[segmentHeader+8] ^= 1
	f.Add(torn)
	f.Add(make([]byte, 200))
	f.Fuzz(func(t *testing.T, b []byte) { tryLog(t, b) })
}
