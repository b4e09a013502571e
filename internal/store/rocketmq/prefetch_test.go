package rocketmq

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// For a few seconds, Get needs no request for a prefetched message. It still does for any other.
func TestPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		s := startStore(t, f, Options{})
		at := func(offset int64) store.Position { return store.Position{Queue: s.queue(t, "t/a").Key, Offset: offset} }
		write(f.Brokers[0], "t/0", fromNode("t/a", "0"), fromNode("t/a", "1"), fromNode("t/a", "2"), fromNode("t/a", "3"))
		_, err := s.Get(at(0))
		testutil.Must(t, err)

		s.Prefetch(store.Position{Queue: 12345})
		s.Prefetch(at(1))
		s.Prefetch(at(3))
		synctest.Wait()
		f.Brokers[0].RefusePulls()
		for offset, want := range map[int64]string{1: "1", 3: "3"} {
			if rec, err := s.Get(at(offset)); err != nil || string(rec.Payload) != want || rec.Position != at(offset) {
				t.Errorf("offset %d: got %+v, %v", offset, rec, err)
			}
		}
		if _, err := s.Get(at(2)); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a message that was not prefetched: %v", err)
		}
		time.Sleep(10 * time.Second)
		if _, err := s.Get(at(1)); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("after the cache has expired: %v", err)
		}
	})
}
