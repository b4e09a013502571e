package consume

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// If a queue is truncated during a read, the read fails, so that the offset that it reached is not
// mistaken for an offset among the new messages.
func TestTruncationDuringRead(t *testing.T) {
	q := &queuelog.Log{}
	q.Offsets.Truncate(15)
	for _, from := range []int64{10, 20} {
		r := &reading{q: q, ctx: t.Context(), from: from, recs: make([]store.Record, 20-from)}
		if recs, at, missed, err := r.result(20, nil); !errors.Is(err, store.ErrUnavailable) || at != from || len(recs) > 0 || missed > 0 {
			t.Errorf("from %d: %d messages, next offset %d, %v", from, len(recs), at, err)
		}
	}
}
