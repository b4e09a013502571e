package cursor

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestRetryEndsLiveDeliveryOfTheTopic(t *testing.T) {
	l := List{{Queue: 1, Unavailable: true}, {Queue: 2, Live: true}, {Queue: 3, Live: true}}
	l.Retry(func(store.Queue) []store.Queue { return []store.Queue{1, 2} }, func(store.Queue) int64 { return 7 })
	if want := (List{{Queue: 1}, {Queue: 2, Next: 7}, {Queue: 3, Live: true}}); !slices.Equal(l, want) {
		t.Errorf("cursors %+v, want %+v", l, want)
	}
}
