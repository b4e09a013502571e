package storetest

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// diffMessage describes how rec differs from the published message m. It returns "" if they match.
func diffMessage(rec *store.Record, m *store.Message) string {
	switch {
	case rec.Topic != m.Topic:
		return fmt.Sprintf("topic %.40q, want %.40q", rec.Topic, m.Topic)
	case !bytes.Equal(rec.Payload, m.Payload):
		return fmt.Sprintf("a different payload, of %d bytes, want %d", len(rec.Payload), len(m.Payload))
	case rec.QoS != m.QoS || rec.Retain != m.Retain:
		return fmt.Sprintf("QoS %d, retain %v, want %d, %v", rec.QoS, rec.Retain, m.QoS, m.Retain)
	case rec.Origin != m.Origin || rec.Expires != m.Expires:
		return fmt.Sprintf("origin %x, expires %d, want %x, %d", rec.Origin, rec.Expires, m.Origin, m.Expires)
	case rec.Publisher != m.Publisher:
		return fmt.Sprintf("publisher %.40q, want %.40q", rec.Publisher, m.Publisher)
	case !bytes.Equal(rec.Forward, m.Forward):
		return fmt.Sprintf("properties %x, want %x", rec.Forward, m.Forward)
	}
	return ""
}

// expectMessages compares records with the published messages. Their order must match overall if
// the store has one queue, and otherwise per topic.
func (f *fixture) expectMessages(where string, recs []store.Record, want []store.Message) {
	f.Helper()
	if len(recs) != len(want) {
		f.Fatalf("%s: %d records, want %d", where, len(recs), len(want))
	}
	remaining := map[string][]int{} // per order key, the indexes of the messages still expected
	for i := range want {
		key := f.orderKey(want[i].Topic)
		remaining[key] = append(remaining[key], i)
	}
	for i := range recs {
		key := f.orderKey(recs[i].Topic)
		if len(remaining[key]) == 0 {
			f.Fatalf("%s: record %d is an extra message for topic %.40q", where, i, recs[i].Topic)
		}
		next := remaining[key][0]
		remaining[key] = remaining[key][1:]
		if diff := diffMessage(&recs[i], &want[next]); diff != "" {
			f.Fatalf("%s: record %d, which should be message %d, has %s", where, i, next, diff)
		}
	}
}

// variedMessages returns messages that vary in every field, from the smallest possible to large
// ones.
func (f *fixture) variedMessages() []store.Message {
	longest, deep := 65535, 10_000
	if f.backend.LongestTopic != 0 {
		longest, deep = f.backend.LongestTopic, 100
	}
	if f.backend.Prefix != "" {
		longest -= len(f.backend.Prefix) + 1
	}
	retain := !f.backend.NoRetained
	return []store.Message{
		{Topic: "a", QoS: 1},
		{Topic: "a/b", QoS: 2, Payload: []byte("x")},
		{Topic: "/", QoS: 1, Retain: retain, Payload: make([]byte, 64<<10)},
		{Topic: "ä/日本/🙂", QoS: 1, Origin: 1<<64 - 1, Expires: 1<<62 + 1, Forward: []byte{0x01, 0x01}},
		{Topic: strings.Repeat("level/", deep), QoS: 2, Payload: []byte{0}, Forward: bytes.Repeat([]byte{0x26, 0, 1, 'k', 0, 1, 'v'}, 400)},
		{Topic: "$SYS/x", QoS: 1, Payload: bytes.Repeat([]byte("0123456789"), 100_000)},
		{Topic: strings.Repeat("t", longest), QoS: 1},
		{
			Topic: "q", QoS: 2, Client: "a client", PacketID: 65535, Payload: []byte("with a packet ID"),
			Forward: []byte{0x01, 0x00}, Origin: 7, Expires: 9, Retain: retain, Publisher: store.NewPublisher("a client", "ann"),
		},
		{Topic: "anonymous", QoS: 1, Origin: store.OriginOf("c"), Publisher: store.NewPublisher("c", ""), Payload: []byte{1}},
		{Topic: "no origin", QoS: 1, Publisher: store.NewPublisher("\x02mqttUser\x01root", "ü\x01")},
		{Topic: "long names", QoS: 1, Publisher: store.NewPublisher(strings.Repeat("c", 65535), strings.Repeat("\x01", 65535))},
	}
}

func testMessages(f *fixture) {
	all := f.variedMessages()
	positions := map[string]store.Position{} // by topic
	for _, m := range all {
		positions[m.Topic] = f.append(m)
	}
	check := func(where string, recs []store.Record) {
		f.Helper()
		f.expectMessages(where, recs, all)
		for i := range recs {
			if want := positions[recs[i].Topic]; recs[i].Position != want {
				f.Errorf("%s: %.40q is at %v, want %v", where, recs[i].Topic, recs[i].Position, want)
			}
		}
	}
	check("sink", f.sink.records(f.T, len(all)))
	check("read", f.readAll(everything(), 1<<20, len(all)))
	f.reopen()
	check("read after reopening", f.readAll(everything(), 1<<20, len(all)))
	if n := len(f.sink.records(f.T, 0)); n != 0 {
		f.Errorf("the sink received %d old records after reopening, want none", n)
	}
	for i := range all {
		rec, err := f.store.Get(positions[all[i].Topic])
		if err != nil {
			f.Fatalf("get message %d: %v", i, err)
		}
		if diff := diffMessage(&rec, &all[i]); diff != "" {
			f.Errorf("get: message %d has %s", i, diff)
		}
	}
}

func testCopies(f *fixture) {
	const n = 50
	payload, forward := make([]byte, 100), []byte{0x03, 0, 10, 9: 0, 12: 0} // Content Type
	w := newWaiter()
	for i := range n {
		letter := byte('A' + i)
		fill(payload, letter)
		fill(forward[3:], letter)
		copy(forward, []byte{0x03, 0, 10})
		f.store.Append(&store.Message{Topic: "t", QoS: byte(i % 3), Payload: payload, Forward: forward}, w, 0)
		clear(payload) // the publisher reuses its buffer for the next packet
		clear(forward)
		if _, err := w.wait(f.T); err != nil {
			f.Fatal(err)
		}
		// Wait for each message, because QoS 0 messages may overtake the others.
		f.sink.records(f.T, i+1)
	}
	for i, rec := range f.sink.records(f.T, n) {
		letter := []byte{byte('A' + i)}
		if len(rec.Payload) != 100 || bytes.Count(rec.Payload, letter) != 100 || bytes.Count(rec.Forward, letter) != 10 {
			f.Fatalf("message %d changed after Append returned", i)
		}
	}
}

func fill(b []byte, with byte) {
	for i := range b {
		b[i] = with
	}
}

func testOrder(f *fixture) {
	const n = 2000
	answers := &recorder{}
	all := make([]store.Message, n)
	for i := range all {
		all[i] = store.Message{Topic: fmt.Sprint("t/", i%7), QoS: 1, Payload: []byte(fmt.Sprint(i))}
		f.store.Append(&all[i], answers, uint64(i))
		if i%10 == 0 {
			f.store.Change(&store.Change{Kind: store.Connect, Client: "c"}, nil, 0)
		}
	}
	got := answers.wait(f.T, n)
	recs := f.sink.records(f.T, n)
	f.expectMessages("sink", recs, all)
	f.expectCompletedInOrder(got, all)
	last := map[store.Queue]int64{}
	positions := map[store.Position]string{}
	for i := range recs {
		r := &recs[i]
		if before, seen := last[r.Queue]; seen && r.Offset <= before {
			f.Fatalf("the sink received offset %d after %d", r.Offset, before)
		}
		last[r.Queue] = r.Offset
		positions[r.Position] = string(r.Payload)
	}
	for i := range got {
		if a := got[i]; positions[a.at] != fmt.Sprint(a.token) {
			f.Fatalf("append %d completed with position %v, at which the sink saw %q", a.token, a.at, positions[a.at])
		}
	}
	if len(f.sink.records(f.T, n)) != n || len(answers.wait(f.T, n)) != n {
		f.Errorf("more completions or records than appends")
	}
}

// expectCompletedInOrder checks that each of the given messages completed once, in order and
// without an error. A message's token is its index.
func (f *fixture) expectCompletedInOrder(got []result, all []store.Message) {
	f.Helper()
	next := map[string][]uint64{}
	for i := range all {
		key := f.orderKey(all[i].Topic)
		next[key] = append(next[key], uint64(i))
	}
	for i, a := range got {
		key := f.orderKey(all[a.token].Topic)
		if len(next[key]) == 0 || next[key][0] != a.token || a.err != nil {
			f.Fatalf("completion %d is for append %d, error %v", i, a.token, a.err)
		}
		next[key] = next[key][1:]
	}
}

func testParallel(f *fixture) {
	const publishers, n = 16, 100
	answers := &recorder{}
	var wg sync.WaitGroup
	for p := range publishers {
		wg.Go(func() {
			for i := range n {
				m := store.Message{Topic: fmt.Sprint("p/", p), QoS: 1 + byte(i%2), Payload: []byte(fmt.Sprint(i)), Origin: uint64(p + 1)}
				f.store.Append(&m, answers, uint64(p*n+i))
			}
		})
	}
	wg.Wait()
	got := answers.wait(f.T, publishers*n)
	recs := f.sink.records(f.T, publishers*n)
	tokens := map[uint64]bool{}
	for _, a := range got {
		if a.err != nil || tokens[a.token] {
			f.Fatalf("append %d: error %v, duplicate completion: %v", a.token, a.err, tokens[a.token])
		}
		tokens[a.token] = true
	}
	for _, list := range [][]store.Record{recs, f.readAll(everything(), 4096, publishers*n)} {
		next := map[uint64]int{}
		for i := range list {
			if want := fmt.Sprint(next[list[i].Origin]); string(list[i].Payload) != want {
				f.Fatalf("publisher %d: got message %s, want %s", list[i].Origin, list[i].Payload, want)
			}
			next[list[i].Origin]++
		}
		if len(list) != publishers*n {
			f.Errorf("%d records, want %d", len(list), publishers*n)
		}
	}
}

func testQoS0(f *fixture) {
	m := store.Message{Topic: "t", Payload: []byte("now"), Retain: !f.backend.NoRetained, Origin: 3, Forward: []byte{1, 1}}
	m.Publisher = store.NewPublisher("c", "ann")
	f.append(store.Message{Topic: "t", QoS: 1})
	f.sink.records(f.T, 1)
	at := f.append(m)
	recs := f.sink.records(f.T, 2)
	if diff := diffMessage(&recs[1], &m); diff != "" {
		f.Errorf("the sink received a record with %s", diff)
	}
	if f.backend.QoS0ViaLog && recs[1].Offset < 0 {
		f.Errorf("delivered with position %v, which is not in the log", recs[1].Position)
	}
	if !f.backend.QoS0ViaLog && recs[1].Position != at {
		f.Errorf("delivered with position %v, but completed with %v", recs[1].Position, at)
	}
	big := store.Message{Topic: "t", Payload: make([]byte, 200_000)}
	f.append(big)
	if recs := f.sink.records(f.T, 3); len(recs[2].Payload) != 200_000 {
		f.Errorf("a large payload arrived with %d bytes", len(recs[2].Payload))
	}
	if !f.backend.QoS0ViaLog {
		f.readAll(everything(), 1<<20, 1) // only the QoS 1 message is in the log
	}
}

func testMixedQoS(f *fixture) {
	const n = 1500
	f.change(store.Change{Kind: store.Connect, Client: "c", Expiry: 10})
	answers := &recorder{}
	for i := range n {
		m := store.Message{Topic: "t", Payload: []byte(fmt.Sprint(i)), Origin: store.OriginOf("c"), Publisher: store.NewPublisher("c", "")}
		m.Retain = i%50 == 3 && !f.backend.NoRetained
		if i%100 == 0 {
			m.QoS, m.Client, m.PacketID = 2, "c", uint16(i+1)
		} else if i%7 == 2 {
			m.QoS = 1
		}
		f.store.Append(&m, answers, uint64(i))
	}
	answers.wait(f.T, n)
	for i, rec := range f.sink.records(f.T, n) {
		if string(rec.Payload) != fmt.Sprint(i) {
			f.Fatalf("got message %s with QoS %d, want %d", rec.Payload, rec.QoS, i)
		}
	}
}

func testNext(f *fixture) {
	const n = 100
	f.close()
	f.sink = &recorder{}
	var wrong atomic.Int64
	f.openWith(func(batch []store.Record) {
		for i := range batch {
			if f.store.Next(batch[i].Queue) <= batch[i].Offset {
				wrong.Add(1)
			}
		}
		f.sink.recordBatch(batch)
	})
	for range n {
		f.append(store.Message{Topic: "t", QoS: 1})
	}
	f.sink.records(f.T, n)
	if wrong.Load() != 0 {
		f.Errorf("%d records were delivered before Next had advanced past them", wrong.Load())
	}
}

func testTooLarge(f *fixture) {
	for qos := range byte(3) {
		if _, err := f.try(store.Message{Topic: "t", QoS: qos, Payload: make([]byte, f.backend.TooLarge)}); !errors.Is(err,
			store.ErrTooLarge) {
			f.Errorf("QoS %d: error %v, want ErrTooLarge", qos, err)
		}
	}
	f.append(store.Message{Topic: "t", QoS: 1, Payload: []byte("fits")})
	f.readAll(everything(), 1<<20, 1)
}

// randomTopic returns a topic of one to five levels, each of which has one of four values.
func randomTopic(rng *rand.Rand) string {
	levels := make([]string, 1+rng.IntN(5))
	for i := range levels {
		levels[i] = string(rune('a' + rng.IntN(4)))
	}
	return strings.Join(levels, "/")
}
