package local_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A small QoS 0 message is passed to the sink without a copy if LendBytes allows it. Otherwise the
// sink gets a copy, which is unaffected when the publisher reuses its buffer.
func TestLendBytes(t *testing.T) {
	for _, k := range []struct {
		lend, size int
		lent       bool
	}{{0, 100, false}, {0, 0, false}, {1000, 1000, true}, {1000, 1001, false}, {1000, 100_000, false}} {
		s, err := local.Open(local.Options{Dir: "data", FS: vfs.NewMem(), DiskReserve: -1, LendBytes: k.lend})
		if err != nil {
			t.Fatal(err)
		}
		var got []store.Record
		s.Start(store.Events{Records: func(batch []store.Record) { got = append(got, batch...) }})
		payload, forward := bytes.Repeat([]byte{'a'}, k.size), []byte("properties")
		s.Append(&store.Message{Topic: "t", Payload: payload, Forward: forward}, nil, 0)
		if len(got) != 1 || got[0].Topic != "t" || !bytes.Equal(got[0].Payload, payload) || string(got[0].Forward) != "properties" {
			t.Fatalf("lend %d, size %d: the sink received %+v", k.lend, k.size, got)
		}
		clear(forward)
		if lent := got[0].Forward[0] == 0; lent != k.lent {
			t.Errorf("lend %d, size %d: lent %v, want %v", k.lend, k.size, lent, k.lent)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Later batches reuse the memory of a delivered one. They must not change a record that the sink
// may keep without a copy.
func TestLoggedRecordsThatAreNotLent(t *testing.T) {
	onDevice(t, 1<<30, local.Options{LendBytes: 1000}, func(d *device) {
		var kept []store.Record
		d.Start(store.Events{Records: func(batch []store.Record) { kept = append(kept, batch...) }})
		var want [][]byte
		for range 5 {
			for _, k := range []struct{ qos, size int }{{2, 100}, {1, 1001}, {1, 2 * store.MaxLentPayload}} {
				payload := bytes.Repeat([]byte{byte(len(want) + 1)}, k.size)
				_, err := publish(d.Store, &store.Message{Topic: "t", QoS: byte(k.qos), Payload: payload})
				testutil.Must(d.T, err)
				synctest.Wait()
				want = append(want, payload)
			}
		}

		for i := range want {
			if !bytes.Equal(kept[i].Payload, want[i]) {
				d.Errorf("message %d, with QoS %d and %d bytes, has changed", i, kept[i].QoS, len(want[i]))
			}
		}
	})
}
