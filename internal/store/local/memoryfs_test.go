package local_test

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A store in memory passes on any amount of messages that nobody waits for. When pending messages
// fill it, it refuses more and keeps those that it has accepted.
func TestMemoryIsLimited(t *testing.T) {
	const size, payload = 8 << 20, 64 << 10
	fs := local.NewMemoryFS(size)
	s, err := local.Open(local.Options{Dir: "memory", FS: fs, DiskReserve: size / 4, SegmentSize: 512 << 10, RecentBytes: -1})
	testutil.Must(t, err)
	defer s.Close()
	send := func(name string) error {
		_, err := publish(s, &store.Message{Topic: name, QoS: 1, Payload: make([]byte, payload)})
		if usage, _ := fs.GetDiskUsage("memory"); usage.UsedBytes > size {
			t.Fatalf("the store uses %d bytes", usage.UsedBytes)
		}
		return err
	}
	for range 2 * size / payload {
		testutil.Must(t, send("unwanted"))
	}
	from, accepted := subscribeOffline(t, s, "sleeper", "wanted"), 0
	for err = send("wanted"); err == nil; err = send("wanted") {
		accepted++
	}
	if kept := len(readAll(t, s, from, "wanted")); !errors.Is(err, store.ErrFull) || kept != accepted || accepted < size/payload/4 {
		t.Errorf("accepted %d messages and kept %d, then: %v", accepted, kept, err)
	}
}
