package local_test

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
)

// readAll returns the payloads of the messages published to one topic, starting at the given
// position. It fails the test if any have expired.
func readAll(t *testing.T, s *local.Store, from store.Position, filter string) (payloads []string) {
	t.Helper()
	for {
		q := &store.Query{Filters: []string{filter}, Match: func(name string) bool { return name == filter }}
		recs, next, missed, err := s.Read(from, q, 1000)
		if err != nil || missed != 0 {
			t.Fatalf("read from %d: missed %d, error %v", from.Offset, missed, err)
		}
		for i := range recs {
			payloads = append(payloads, string(recs[i].Payload))
		}
		if next == from.Offset {
			return payloads
		}
		from.Offset = next
	}
}

// smallDisk returns options for a 24 MiB disk with a 4 MiB reserve and 1 MiB segments.
func smallDisk(fs *crashfs.FS) local.Options {
	fs.Limit(24 << 20)
	return local.Options{
		Dir: "data", FS: fs, DiskReserve: 4 << 20, SegmentSize: 1 << 20, RecentBytes: -1, CheckInterval: 10 * time.Millisecond,
	}
}
