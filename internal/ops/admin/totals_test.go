package admin

import (
	"reflect"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// A new reason must not be left out of the totals that the console shows.
func TestTotalsIncludeEveryReason(t *testing.T) {
	var s metrics.Snapshot
	setAll := func(counters any) int64 {
		v := reflect.ValueOf(counters).Elem()
		for i := range v.NumField() {
			v.Field(i).SetInt(1)
		}
		return int64(v.NumField())
	}
	if want := setAll(&s.Rejected); publishesRefused(&s) != want {
		t.Errorf("refused publishes: got %d, want %d", publishesRefused(&s), want)
	}
	// A message that was only not retained has still been delivered, and a denied one was not meant
	// for the client.
	if want := setAll(&s.Dropped) - 2; s.MessagesDropped() != want {
		t.Errorf("dropped messages: got %d, want %d", s.MessagesDropped(), want)
	}
}
