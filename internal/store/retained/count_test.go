package retained

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// The counters and the position index match the retained messages after any sequence of records.
func TestCountersMatchEntries(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	w := newWorld(t)
	v := w.node(Options{})
	for range 500 {
		const topics = 20
		topic, nth := rng.IntN(topics), len(w.log)+30-rng.IntN(30)
		// the same position always has the same message
		payload := bytes.Repeat([]byte("x"), nth%4*10)
		rec := w.rec(fmt.Sprintf("t%d/x", topic), string(payload), store.Queue(nth%2), int64(nth*topics+topic))
		if rng.IntN(5) == 0 {
			rec = rewritten(rec)
		}
		w.append(rec)
		if rng.IntN(3) == 0 && len(w.log) > 1 { // append a duplicate
			w.append(w.log[len(w.log)-1-rng.IntN(2)].Data)
		}
		w.read(v)
	}
	var size, messages int64
	positions := map[string]string{}
	check(t, kv.Range(v.db, []byte{keyRetained}, []byte{keyRetained + 1}, func(_, value []byte) error {
		var e entry
		err := e.decode(value)
		messages, size = messages+1, size+int64(len(value))
		positions[string(positionKey(e.rec.Position))] = e.rec.Topic
		return err
	}))
	if s := v.Stats(); messages == 0 || s.Messages.Load() != messages || s.Bytes.Load() != size {
		t.Errorf("Stats reports %d messages and %d bytes, but the view has %d and %d", s.Messages.Load(), s.Bytes.Load(), messages, size)
	}
	n := 0
	check(t, kv.Range(v.db, []byte{keyPosition}, []byte{keyPosition + 1}, func(key, value []byte) error {
		n++
		if positions[string(key)] != string(value) {
			t.Errorf("the index wrongly lists %q at position %x", value, key[1:])
		}
		return nil
	}))
	if n != len(positions) {
		t.Errorf("the index has %d positions for %d messages", n, len(positions))
	}
}
