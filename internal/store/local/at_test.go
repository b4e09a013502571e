package local_test

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// At returns the offset of the first record stored at or after the given time, or of one stored up
// to a second earlier. This holds in every segment and after a restart. For a time before the log,
// it returns the start of the log.
func TestAt(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionTime: -1})
	var since []int64
	for range 20 {
		since = append(since, k.clock.Now().UnixMilli())
		k.publish(17)
		k.clock.Advance(time.Minute)
	}
	for range 2 {
		for i, ms := range since {
			if at, err := k.store.At(0, ms); err != nil || at > k.at[17*i] || (i > 0 && at <= k.at[17*i-1]) {
				t.Errorf("at minute %d: offset %d, error %v, want %d", i, at, err, k.at[17*i])
			}
		}
		if at, err := k.store.At(0, 0); err != nil || at > k.at[0] {
			t.Errorf("before the first record: offset %d, error %v", at, err)
		}
		if at, err := k.store.At(0, k.clock.Now().Add(time.Hour).UnixMilli()); err != nil || at != k.store.Next(0) {
			t.Errorf("an hour from now: offset %d, error %v, want the end of the log, %d", at, err, k.store.Next(0))
		}
		k.close()
		k.open()
	}
	k.close()
}
