package retaindb

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// retain returns a database that holds the values, in order, under subtopics of "a".
func retain(t *testing.T, values [][]byte) *pebble.DB {
	t.Helper()
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem()})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, db.Close()) })
	for i, value := range values {
		if err := db.Set(TopicKey('r', fmt.Sprintf("a/%04d", i)), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	return db
}

func isExpired(value []byte) bool { return value[0]%3 == 0 }

func decodePayload(value []byte, rec *store.Record) (bool, error) {
	rec.Payload = value
	return !isExpired(value), nil
}

func TestPagesContainEachValidMessageOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	values := make([][]byte, 500)
	for i := range values {
		values[i] = bytes.Repeat([]byte{byte(r.IntN(256))}, 1+r.IntN(2*pieceBytes>>r.IntN(12)))
	}
	db, want := retain(t, values), slices.DeleteFunc(values, isExpired)
	for _, maxBytes := range []int{0, 1000, 64 << 10, 1 << 30} {
		var got [][]byte
		for after, more := "", true; more; more = after != "" {
			recs, next, err := FindRetained(db, 'r', "a/#", after, maxBytes, decodePayload)
			if err != nil {
				t.Fatal(err)
			}
			size := 0
			for _, rec := range recs {
				got, size = append(got, rec.Payload), size+len(rec.Payload)
			}
			if len(recs) > 1 && size > maxBytes {
				t.Errorf("a page limited to %d bytes has %d", maxBytes, size)
			}
			after = next
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("pages of %d bytes: the %d messages found differ from the %d unexpired ones", maxBytes, len(got), len(want))
		}
	}
}

func TestPageDoesNotAllocatePerMessage(t *testing.T) {
	const messages = 1000
	value := bytes.Repeat([]byte{1}, 128)
	allocations := testing.AllocsPerRun(20, func() {
		p := page{left: 1 << 20, decode: decodePayload}
		for range messages {
			if full, err := p.addMessage(value); full || err != nil {
				t.Fatalf("full: %v, error: %v", full, err)
			}
		}
	})
	if allocations > messages/20 {
		t.Errorf("%v allocations for %d messages", allocations, messages)
	}
}

// A device's SUBSCRIBE must not cost more because a camera keeps replacing a retained picture.
func TestTopicIsFoundWithoutReadingItsNeighbors(t *testing.T) {
	opts := &pebble.Options{FS: vfs.NewMem(), DisableAutomaticCompactions: true}
	opts.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	db, err := pebble.Open("", opts)
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, db.Close()) })
	picture := bytes.Repeat([]byte{1}, 500_000)
	for name, value := range map[string][]byte{"attic": {1}, "camera": picture, "door": {2}} {
		testutil.Must(t, db.Set(TopicKey('r', name), value, pebble.NoSync))
	}
	testutil.Must(t, db.Flush())

	for filter, want := range map[string]int{"bell": 0, "door": 1} {
		recs, next, err := FindRetained(db, 'r', filter, "", 1000, decodePayload)
		if err != nil || len(recs) != want || next != "" {
			t.Errorf("%s: %d messages, next page %q, error %v; want %d messages", filter, len(recs), next, err, want)
		}
	}
	if m := db.Metrics(); m.Filter.Hits == 0 {
		t.Errorf("no Bloom filter has saved a read: %+v", m.Filter)
	}
}

// AllRetained has no wildcard level, so it must not be taken for a topic.
func TestAllRetainedFindsEveryMessage(t *testing.T) {
	recs, _, err := FindRetained(retain(t, [][]byte{{1}, {2}}), 'r', store.AllRetained, "", 1000, decodePayload)
	if err != nil || len(recs) != 2 {
		t.Errorf("found %d of 2 messages; error: %v", len(recs), err)
	}
}
